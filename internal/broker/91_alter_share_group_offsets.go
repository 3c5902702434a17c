package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
)

// AlterShareGroupOffsets, version 0 (KIP-932).
//
// Sets start offsets of a share group without members, and discards the delivery counts of these partitions. It creates
// the group if necessary. As in Kafka, the offsets are not compared with the log. A successful response means that the
// new states are durable.
//
// Permissions: READ on the group and on each topic.

func (b *Broker) handleAlterShareGroupOffsets(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
		if err := b.alterShareOffsets(ctx, r, req, resp); err != nil {
			resp.Topics = nil
			resp.ErrorCode = codeOf(err)
			resp.ErrorMessage = new(err.Error())
		}
		return resp, nil
	})
}

func (b *Broker) alterShareOffsets(ctx context.Context, r *wire.Request, req *kmsg.AlterShareGroupOffsetsRequest,
	resp *kmsg.AlterShareGroupOffsetsResponse) error {
	h, code := b.namedGroupFor(r, opRead, req.GroupID)
	if code != codeNone {
		return kerr.ErrorForCode(code)
	}
	var reset changed
	starts := map[[16]byte][]share.Start{}
	to := newOffsets{}
	for _, t := range req.Topics {
		ref := b.topicFor(r, opRead, false, t.Topic, [16]byte{})
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			code := codeInvalidRequest
			if ref.t == nil || p.Partition >= 0 {
				code = b.checkStored(r, h, &ref, p.Partition)
			}
			if code == codeNone {
				starts[ref.t.ID] = append(starts[ref.t.ID], share.Start{Partition: p.Partition, Offset: p.StartOffset})
				to.add(t.Topic, p.Partition, p.StartOffset)
			}
			reset.addOffset(code, req.GroupID, t.Topic, p.Partition, p.StartOffset)
			out.Partitions = append(out.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition:    p.Partition,
				ErrorCode:    code,
				ErrorMessage: codeDescription(code),
			})
		}
		if ref.t != nil {
			out.TopicID = ref.t.ID
		}
		resp.Topics = append(resp.Topics, out)
	}
	if visitOf(r).isUncertain() { // Clients retry only after an error of the whole group.
		return kerr.CoordinatorLoadInProgress
	}
	former := b.newFormerReader(r).starts(ctx, h, req.GroupID, to.selection())
	err := h.Groups.ResetShareOffsets(ctx, req.GroupID, starts)
	if mayHaveChanged(codeOf(err)) {
		b.logFormer(r, former, to)
	}
	if err == nil {
		b.logDone(audit.ShareOffsetsReset, groupResource(req.GroupID), &reset, r)
	}
	return err
}
