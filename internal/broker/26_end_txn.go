package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/wire"
)

// EndTxn, versions 0 to 5 (KIP-98, KIP-890).
//
// The broker responds once the decision to commit or abort is durable. It writes the transaction markers afterwards,
// and the producer's next request waits for them. From version 5, each transaction bumps the producer's epoch. The
// response contains the new epoch, with a new producer id if the epochs are exhausted. Before version 2,
// PRODUCER_FENCED is reported as INVALID_PRODUCER_EPOCH. Before version 4, TRANSACTION_ABORTABLE is reported as
// UNKNOWN_PRODUCER_ID, which clients that implement KIP-360 treat as abortable.

const (
	endTxnFencedMin    = 2
	endTxnAbortableMin = 4
	endTxnBumpsMin     = 5
)

func (b *Broker) handleEndTxn(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.EndTxnRequest)
	return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ProducerID = noProducerID
		resp.ProducerEpoch = noProducerEpoch
		h, code := b.txnFor(r, opWrite, req.TransactionalID)
		resp.ErrorCode = code
		if code != codeNone {
			return resp, false, nil
		}
		version := int16(0)
		if req.Version >= endTxnBumpsMin {
			version = txn.VersionBumps
		}
		producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
		ended, err := h.Transactions.End(ctx, req.TransactionalID, producer, version, req.Commit)
		resp.ErrorCode = fencedBefore(req.Version, endTxnFencedMin, codeOf(err))
		if resp.ErrorCode == codeTransactionAbortable && req.Version < endTxnAbortableMin {
			resp.ErrorCode = codeUnknownProducerID
		}
		if err == nil {
			resp.ProducerID = ended.Next.ID
			resp.ProducerEpoch = ended.Next.Epoch
		}
		return resp, ended.Recorded, nil
	}}
}
