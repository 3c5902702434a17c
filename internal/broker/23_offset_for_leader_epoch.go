package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// OffsetForLeaderEpoch, versions 2 to 4.
//
// Answers where an epoch ended (KIP-101, KIP-320): consumers use it to see that a log was
// cut behind their position. Every epoch up to the one in force has an answer, for clients
// are told of it before anything is written under it, and take no answer for a log that
// was cut. Above it there is none: -1 and -1, without an error (Partition.lastOffsetForLeaderEpoch).
//
// Rights: DESCRIBE on each topic; CLUSTER_ACTION on the cluster stands for all.

func (b *Broker) handleOffsetForLeaderEpoch(_ context.Context, r *wire.Request) wire.Reply {
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		return b.offsetForLeaderEpoch(ctx, r, r.Body.(*kmsg.OffsetForLeaderEpochRequest)), nil
	})
}

func (b *Broker) offsetForLeaderEpoch(ctx context.Context, r *wire.Request, req *kmsg.OffsetForLeaderEpochRequest) *kmsg.OffsetForLeaderEpochResponse {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	load := loadBound{parent: ctx}
	defer load.end()
	all := b.allowedOnCluster(r, opClusterAction)
	for i := range req.Topics {
		rt := &req.Topics[i]
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic = rt.Topic
		may := all || b.may(r, opDescribe, ofTopic, rt.Topic)
		for j := range rt.Partitions {
			rp := &rt.Partitions[j]
			out := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			out.Partition = rp.Partition
			if may {
				b.endOfEpoch(&load, r, rt.Topic, rp, &out)
			} else {
				out.ErrorCode = codeTopicAuthorizationFailed
			}
			t.Partitions = append(t.Partitions, out)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (b *Broker) endOfEpoch(load *loadBound, r *wire.Request, topic string, rp *kmsg.OffsetForLeaderEpochRequestTopicPartition, out *kmsg.OffsetForLeaderEpochResponseTopicPartition) {
	p, _, code := b.partitionByName(r, topic, rp.Partition)
	if p == nil {
		out.ErrorCode = code
		return
	}
	if out.ErrorCode = checkLeaderEpoch(p, rp.CurrentLeaderEpoch); out.ErrorCode != codeNone {
		return
	}
	epoch, end, err := epochEnd(load.of(p), p, rp.LeaderEpoch)
	if err != nil {
		out.ErrorCode = b.code("read the epochs of "+p.Dir(), err)
		return
	}
	out.LeaderEpoch, out.EndOffset = epoch, end
}
