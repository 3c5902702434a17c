package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/catalog"
	"ottla/internal/coordinator"
	"ottla/internal/txn"
	"ottla/internal/wire"
)

// TxnOffsetCommit, versions 0 to 5 (KIP-98, KIP-447, KIP-890).
//
// The offsets take effect when the transaction commits. Up to version 4, the client must first add the group to the
// transaction with AddOffsetsToTxn. From version 5, this request adds it. Offsets for unknown partitions are rejected,
// and the rest are committed. A transaction error is reported on every partition. A fenced producer gets
// INVALID_PRODUCER_EPOCH in all versions.
//
// Permissions: WRITE on the transactional id, READ on the group and on each topic.

const (
	txnCommitAbortableMin = 4
	txnCommitBeginsMin    = 5
)

func (b *Broker) handleTxnOffsetCommit(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.TxnOffsetCommitRequest)
	commit := b.txnOffsetCommit(r, req)
	if len(commit.Partitions) == 0 {
		return wire.Ready(commit.Response)
	}
	return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
		written, code := b.beginOffsets(ctx, req)
		if code != codeNone {
			for i := range commit.Partitions {
				*commit.Partitions[i].Code = code
			}
			return commit.Response, false, nil
		}
		future := b.o.Groups.CommitTxnOffsets(commit, b.clientOf(r))
		written()
		resp, err := future.Wait(ctx)
		if err != nil {
			return nil, false, err
		}
		return resp, future.Recorded(), nil
	}}
}

// beginOffsets ensures that the group's partition of __consumer_offsets is part of the transaction. The transaction
// cannot complete until the caller calls the returned function.
func (b *Broker) beginOffsets(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) (written func(), code int16) {
	p, code := b.offsetsPartition(req.Group)
	if code != codeNone {
		return nil, code
	}
	producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	var err error
	if req.Version >= txnCommitBeginsMin {
		written, err = b.o.Transactions.Begin(ctx, req.TransactionalID, producer, txn.VersionBumps, []txn.Partition{p})
	} else {
		written, err = b.o.Transactions.Verify(ctx, req.TransactionalID, producer, p)
	}
	switch code = codeOf(err); {
	case code == codeProducerFenced:
		code = codeInvalidProducerEpoch
	case code == codeTransactionAbortable && req.Version < txnCommitAbortableMin:
		code = codeInvalidTxnState
	}
	return written, code
}

// txnOffsetCommit prepares the response with error codes for the offsets that cannot be committed, and collects the
// remaining offsets for the coordinator.
func (b *Broker) txnOffsetCommit(r *wire.Request, req *kmsg.TxnOffsetCommitRequest) coordinator.TxnCommit {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	commit := coordinator.TxnCommit{Request: req, Response: resp}
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
	refusal := codeNone
	switch {
	case !b.may(r, opWrite, ofTxn, req.TransactionalID):
		refusal = codeTransactionalIDAuth
	case !b.may(r, opRead, ofGroup, req.Group):
		refusal = codeGroupAuth
	}
	for i := range req.Topics {
		rt, out := &req.Topics[i], &resp.Topics[i]
		out.Default()
		out.Topic = rt.Topic
		out.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(rt.Partitions))
		t, code := (*catalog.Topic)(nil), refusal
		if refusal == codeNone {
			t, code = b.topicFor(r, opRead, false, rt.Topic, [16]byte{})
		}
		for j := range rt.Partitions {
			p := &out.Partitions[j]
			p.Default()
			p.Partition, p.ErrorCode = rt.Partitions[j].Partition, code
			switch {
			case code != codeNone:
			case partitionOf(t, p.Partition) == nil:
				p.ErrorCode = codeUnknownTopicOrPartition
			default:
				commit.Partitions = append(commit.Partitions, coordinator.TxnCommitPartition{
					Topic: t.Name, TopicID: t.ID, Request: &rt.Partitions[j], Code: &p.ErrorCode})
			}
		}
	}
	return commit
}
