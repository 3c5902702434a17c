package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/wire"
)

// TxnOffsetCommit, versions 0 to 6 (KIP-98, KIP-447, KIP-890, KIP-1319).
//
// The offsets take effect when the transaction commits. Up to version 4, the client must first add the group to the
// transaction with AddOffsetsToTxn. From version 5, this request adds it. Offsets for unknown partitions are rejected,
// and the rest are committed. A transaction error is reported on every partition. A fenced producer gets
// INVALID_PRODUCER_EPOCH in all versions. From version 6, topics are specified by id, and GROUP_ID_NOT_FOUND and
// STALE_MEMBER_EPOCH are no longer reported as ILLEGAL_GENERATION.
//
// Permissions: WRITE on the transactional id, READ on the group and on each topic.

const (
	txnCommitAbortableMin = 4
	txnCommitBeginsMin    = 5
	txnCommitTopicIDMin   = 6
)

func (b *Broker) handleTxnOffsetCommit(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.TxnOffsetCommitRequest)
	commit, h := b.txnOffsetCommit(r, req)
	if len(commit.Partitions) == 0 {
		return wire.Ready(commit.Response)
	}
	return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
		written, code := b.beginOffsets(ctx, r, h, &commit)
		if code != codeNone {
			for i := range commit.Partitions {
				*commit.Partitions[i].Code = code
			}
			return commit.Response, false, nil
		}
		future := h.Groups.CommitTxnOffsets(commit)
		// The transaction may complete once its offsets are queued. It need not wait until they are durable.
		written()
		resp, err := future.Wait(ctx)
		if err != nil {
			return nil, false, err
		}
		return resp, future.Recorded(), nil
	}}
}

// beginOffsets ensures that the group's partition of __consumer_offsets is part of the transaction. The transaction
// cannot complete until the caller calls the returned function, or else commit.Since is set.
func (b *Broker) beginOffsets(
	ctx context.Context, r *wire.Request, h *openHome, commit *coordinator.TxnCommit,
) (written func(), code int16) {
	req := commit.Request
	c := h.Transactions
	p, code := b.offsetsPartition(ctx, r, h, req.Group)
	if code != codeNone {
		return nil, code
	}
	producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	var err error
	if c.HasPeers() && !c.Hosts(req.TransactionalID) { // Another volume coordinates the transaction.
		written = func() {}
		commit.Since, err = admitOffsets(ctx, r, h, req, p.Index)
	} else if c, err = b.transactorFor(r, h, req.TransactionalID); err != nil {
		return nil, codeOf(err)
	} else if req.Version >= txnCommitBeginsMin {
		written, err = c.Begin(ctx, req.TransactionalID, producer, txn.VersionBumps, []txn.Partition{p})
	} else {
		written, err = c.Verify(ctx, req.TransactionalID, producer, p)
	}
	code = codeOf(err)
	switch {
	case c.HasPeers() && transactor.IsTemporary(err):
		code = codeCoordinatorLoadInProgress // not all clients retry CONCURRENT_TRANSACTIONS here
	case code == codeProducerFenced:
		code = codeInvalidProducerEpoch
	case code == codeTransactionAbortable && req.Version < txnCommitAbortableMin:
		code = codeInvalidTxnState
	}
	return written, code
}

// txnOffsetCommit prepares the response with error codes for the offsets that cannot be committed, and collects the
// remaining offsets for the coordinator.
func (b *Broker) txnOffsetCommit(r *wire.Request, req *kmsg.TxnOffsetCommitRequest) (coordinator.TxnCommit, *openHome) {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	commit := coordinator.TxnCommit{Request: req, Response: resp}
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
	var h *openHome
	refusal := codeTransactionalIDAuth
	if b.may(r, opWrite, ofTxn, req.TransactionalID) {
		h, refusal = b.groupFor(r, opRead, req.Group)
	}
	for i := range req.Topics {
		rt := &req.Topics[i]
		out := &resp.Topics[i]
		out.Default()
		out.Topic = rt.Topic
		out.TopicID = rt.TopicID
		// The slice has its final size, because the coordinator gets pointers to its codes.
		out.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(rt.Partitions))
		ref := topicRef{code: refusal}
		if refusal == codeNone {
			ref = b.topicFor(r, opRead, req.Version >= txnCommitTopicIDMin, rt.Topic, rt.TopicID)
		}
		for j := range rt.Partitions {
			p := &out.Partitions[j]
			p.Default()
			p.Partition = rt.Partitions[j].Partition
			p.ErrorCode = b.checkStored(r, h, &ref, p.Partition)
			if p.ErrorCode == codeNone {
				commit.Partitions = append(commit.Partitions, coordinator.TxnCommitPartition{
					Topic:   ref.t.Name,
					TopicID: ref.t.ID,
					Request: &rt.Partitions[j],
					Code:    &p.ErrorCode,
				})
			}
		}
	}
	return commit, h
}
