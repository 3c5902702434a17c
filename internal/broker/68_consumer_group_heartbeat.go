package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// ConsumerGroupHeartbeat, versions 0 and 1 (KIP-848, KIP-1082).
//
// All of the consumer protocol: joining, what is subscribed to, what is owned, leaving. The
// client may choose its member id, and has to from version 1.
//
// Rights: READ on the group, DESCRIBE on each topic that is subscribed to by its name. A regular expression stands for the topics that the
// client whose heartbeat has it looked up may DESCRIBE, as in Kafka (TopicRegexResolver).

func (b *Broker) handleConsumerGroupHeartbeat(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	var code int16
	var why *string
	switch {
	case !b.may(r, opRead, ofGroup, req.Group):
		code = codeGroupAuth
	case slices.ContainsFunc(req.SubscribedTopicNames, func(name string) bool { return !b.may(r, opDescribe, ofTopic, name) }):
		code = codeTopicAuthorizationFailed
	case req.Group == "": // the coordinator's first check
		code, why = codeInvalidRequest, kmsg.StringPtr("GroupId can't be empty.")
	default:
		var h *openHome
		if h, code = b.groupHome(r, req.Group); code == codeNone {
			if req.MemberEpoch == 0 {
				b.recordJoin(r, req.Group)
			}
			return coordinated{h.Groups.Group(req, req.Group, b.clientOf(r))}
		}
	}
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.ErrorCode, resp.ErrorMessage = code, why
	return wire.Ready(resp)
}
