package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// DeleteShareGroupOffsets, version 0 (KIP-932).
//
// Deletes the states that a share group without members has on whole topics. A topic without any gets
// UNKNOWN_TOPIC_OR_PARTITION. A successful response means that the deletion is durable.
//
// Permissions: DELETE on the group, and READ on each topic.

func (b *Broker) handleDeleteShareGroupOffsets(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
		var err error
		if resp.Topics, err = b.deleteShareOffsets(ctx, r, req); err != nil {
			resp.ErrorCode = codeOf(err)
			resp.ErrorMessage = new(err.Error())
		}
		return resp, nil
	})
}

func (b *Broker) deleteShareOffsets(ctx context.Context, r *wire.Request,
	req *kmsg.DeleteShareGroupOffsetsRequest) ([]kmsg.DeleteShareGroupOffsetsResponseTopic, error) {
	h, code := b.namedGroupFor(r, opDelete, req.GroupID)
	if code != codeNone {
		return nil, kerr.ErrorForCode(code)
	}
	out := make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(req.Topics))
	ids := make([][16]byte, len(req.Topics))
	topics := selection{}
	for i, t := range req.Topics {
		ref := b.topicFor(r, opRead, false, t.Topic, [16]byte{})
		code := b.checkStored(r, h, &ref, 0)
		out[i].Topic = t.Topic
		out[i].ErrorCode = code
		out[i].ErrorMessage = codeDescription(code)
		if code == codeNone {
			ids[i] = ref.t.ID
			topics[t.Topic] = nil
		}
	}
	if visitOf(r).isUncertain() { // Clients retry only after an error of the whole group.
		return nil, kerr.CoordinatorLoadInProgress
	}
	former := b.newFormerReader(r).starts(ctx, h, req.GroupID, topics)
	found, err := h.Groups.DeleteShareOffsets(ctx, req.GroupID, ids)
	if mayHaveChanged(codeOf(err)) {
		b.logFormer(r, former, nil)
	}
	if err != nil {
		return nil, err
	}
	for i, id := range ids {
		if found[id] {
			out[i].TopicID = id
		} else if out[i].ErrorCode == codeNone {
			out[i].ErrorCode = codeUnknownTopicOrPartition
			out[i].ErrorMessage = new("The group has no offsets for this topic.")
		}
	}
	return out, nil
}
