package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/txn"
	"ottla/internal/wire"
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

func (b *Broker) handleInitProducerId(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.InitProducerIDRequest)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = noProducerID, noProducerEpoch
	source := sourceOf(r)
	switch {
	case req.TransactionalID != nil && !b.may(r, opWrite, ofTxn, *req.TransactionalID):
		resp.ErrorCode = codeTransactionalIDAuth
	case req.TransactionalID == nil && !b.allowedOnCluster(r, opIdempotentWrite) && !b.maySomeTopic(r, opWrite):
		resp.ErrorCode = codeClusterAuth
	case (req.ProducerID == noProducerID) != (req.ProducerEpoch == noProducerEpoch):
		resp.ErrorCode = codeInvalidRequest
	case req.TransactionalID == nil:
		if id, ok := b.o.IDs.TryNext(); ok {
			resp.ProducerID, resp.ProducerEpoch = id, 0
			b.issued(source, resp, r.Received)
			break
		}
		return replyFunc(func(context.Context) (wire.Response, error) {
			b.newProducerID(resp)
			b.issued(source, resp, r.Received)
			return resp, nil
		})
	case b.o.Transactions == nil:
		resp.ErrorCode = codeInvalidRequest // which clients do not try again
	default:
		return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
			who, err := b.o.Transactions.Init(ctx, *req.TransactionalID, txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, req.TransactionTimeoutMillis)
			if resp.ErrorCode = fencedBefore(req.Version, initProducerFencedMin, codeOf(err)); err == nil {
				resp.ProducerID, resp.ProducerEpoch = who.ID, who.Epoch
			}
			b.issued(source, resp, r.Received)
			return resp, err == nil, nil
		}}
	}
	return wire.Ready(resp)
}

func (b *Broker) newProducerID(resp *kmsg.InitProducerIDResponse) {
	id, err := b.o.IDs.Next()
	if err != nil {
		resp.ErrorCode = b.code("issue a producer id", err)
		return
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
}
