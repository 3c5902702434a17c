package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// ShareGroupHeartbeat, version 1 (KIP-932).
//
// A member joins, changes its subscription, receives its assignment, or leaves. The client chooses the member id.
//
// Permissions: READ on the group, and DESCRIBE on each subscribed topic.

func (b *Broker) handleShareGroupHeartbeat(ctx context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ShareGroupHeartbeatRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	isHidden := func(topic string) bool { return !b.may(r, opDescribe, ofTopic, topic) }
	switch {
	case !b.may(r, opRead, ofGroup, req.GroupID):
		resp.ErrorCode = codeGroupAuth
	case !validShareMemberID(req.MemberID):
		resp.ErrorCode = codeInvalidRequest
		resp.ErrorMessage = new("MemberId is empty or longer than a UUID.")
	case slices.ContainsFunc(req.SubscribedTopicNames, isHidden):
		resp.ErrorCode = codeTopicAuthorizationFailed
	case req.GroupID == "": // Every broker reports this, not only the coordinator.
		resp.ErrorCode = codeInvalidRequest
		resp.ErrorMessage = new("GroupId can't be empty.")
	default:
		var h *openHome
		h, resp.ErrorCode = b.groupHome(r, req.GroupID)
		if resp.ErrorCode != codeNone {
			break
		}
		if req.SubscribedTopicNames != nil {
			b.awaitCatalog(r, h) // If the home still lags, a later heartbeat finds the new topics.
		}
		return coordinated{h.Groups.ShareHeartbeat(ctx, req, b.clientOf(r))}
	}
	return wire.Ready(resp)
}
