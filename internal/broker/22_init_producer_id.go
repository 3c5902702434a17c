package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/wire"
)

// InitProducerId, versions 0 to 5.
//
// Without a transactional id every request gets a new producer id with epoch 0, also
// one that names the id it has (TransactionCoordinator.handleInitProducerId: "always
// blindly accept"). An id without an epoch, or an epoch without an id, is
// INVALID_REQUEST (KIP-360). The block that an id comes from is durable before the id is told. Nearly always there
// is one, so that the answer can leave in one packet with its neighbours; else it is waited for, in the second phase.
//
// A transactional id has one producer id, with the next epoch for each producer that begins with it: the one before is
// fenced, and its transaction aborted (transactor.Init). Kafka asks the client to try again while it aborts, here the answer waits.
// Before version 4 PRODUCER_FENCED is INVALID_PRODUCER_EPOCH.
//
// Rights: WRITE on the transactional id; without one WRITE on some topic is enough (KIP-679), or the older IDEMPOTENT_WRITE on the cluster.

const (
	noProducerID    int64 = -1
	noProducerEpoch int16 = -1

	initProducerFencedMin = 4
)

func (b *Broker) handleInitProducerId(ctx context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.InitProducerIDRequest)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = noProducerID, noProducerEpoch
	switch {
	case req.TransactionalID != nil && !b.may(r, opWrite, ofTxn, *req.TransactionalID):
		resp.ErrorCode = codeTransactionalIDAuth
	case req.TransactionalID == nil && !b.mayGetProducerID(r):
		resp.ErrorCode = codeClusterAuth
	case (req.ProducerID == noProducerID) != (req.ProducerEpoch == noProducerEpoch):
		resp.ErrorCode = codeInvalidRequest
	case req.TransactionalID == nil:
		return b.newProducerID(ctx, r, resp)
	case !b.has(needsTransactions):
		resp.ErrorCode = codeInvalidRequest // which clients do not try again
	default:
		source := sourceOf(r)
		return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
			h, code := b.txnHome(r, *req.TransactionalID)
			if resp.ErrorCode = code; code != codeNone {
				return resp, false, nil
			}
			who, err := h.Transactions.Init(ctx, *req.TransactionalID, txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, req.TransactionTimeoutMillis)
			if resp.ErrorCode = fencedBefore(req.Version, initProducerFencedMin, codeOf(err)); err == nil {
				resp.ProducerID, resp.ProducerEpoch = who.ID, who.Epoch
			}
			b.issued(h, source, req.TransactionalID, resp, r.Received)
			return resp, err == nil, nil
		}}
	}
	return wire.Ready(resp)
}

// mayGetProducerID reports whether a client may have an id without a transactional id.
func (b *Broker) mayGetProducerID(r *wire.Request) bool {
	return b.allowedOnCluster(r, opIdempotentWrite) || b.maySomeTopic(r, opWrite)
}

// newProducerID issues an id to a producer without a transactional id.
func (b *Broker) newProducerID(ctx context.Context, r *wire.Request, resp *kmsg.InitProducerIDResponse) wire.Reply {
	h := b.homeOf(r, inVolumeZero)
	if h == nil {
		return b.forwardProducerID(ctx, r, resp)
	}
	source := sourceOf(r)
	if id, ok := h.IDs.TryNext(); ok {
		resp.ProducerID, resp.ProducerEpoch = id, 0
		b.issued(h, source, nil, resp, r.Received)
		return wire.Ready(resp)
	}
	return replyFunc(func(context.Context) (wire.Response, error) {
		id, err := h.IDs.Next()
		if resp.ErrorCode = b.code("issue a producer id", err); err == nil {
			resp.ProducerID, resp.ProducerEpoch = id, 0
		}
		b.issued(h, source, nil, resp, r.Received)
		return resp, nil
	})
}
