package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// ShareGroupDescribe, version 1 (KIP-932).
//
// Other kinds of group get GROUP_ID_NOT_FOUND. A group that does not fit in the memory for responses gets
// COORDINATOR_LOAD_IN_PROGRESS.
//
// Permissions: DESCRIBE on each group, and on all topics that are assigned to its members.

func (b *Broker) handleShareGroupDescribe(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ShareGroupDescribeRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
		held := newAllowance(r.Session)
		for _, name := range req.GroupIDs {
			if err := context.Cause(ctx); err != nil {
				held.release()
				return nil, err
			}
			g := b.describeShareGroup(r, name, held)
			g.GroupID = name
			g.AuthorizedOperations = operationsNotAsked
			if req.IncludeAuthorizedOperations && g.ErrorCode == codeNone {
				g.AuthorizedOperations = b.operations(r, ofGroup, name)
			}
			resp.Groups = append(resp.Groups, g)
		}
		return accounted{resp, held}, nil
	})
}

func (b *Broker) describeShareGroup(
	r *wire.Request, name string, held *allowance,
) kmsg.ShareGroupDescribeResponseGroup {
	h, code := b.namedGroupFor(r, opDescribe, name)
	if code != codeNone {
		return kmsg.ShareGroupDescribeResponseGroup{ErrorCode: code}
	}
	g := h.Groups.DescribeShare(name)
	bytes := int64(groupAnswerBytes)
	visible := map[string]bool{}
	for i := range g.Members {
		m := &g.Members[i]
		bytes += memberAnswerBytes + int64(len(m.MemberID)+len(m.ClientID)+len(m.ClientHost)) + textBytes(m.RackID)
		for _, topic := range m.SubscribedTopicNames {
			bytes += partitionAnswerBytes + int64(len(topic))
		}
		for _, t := range m.Assignment.TopicPartitions {
			if !visible[t.Topic] && !b.may(r, opDescribe, ofTopic, t.Topic) {
				return kmsg.ShareGroupDescribeResponseGroup{
					ErrorCode:    codeTopicAuthorizationFailed,
					ErrorMessage: new("The group reads a topic that the client is not authorized to describe."),
				}
			}
			visible[t.Topic] = true
			bytes += partitionAnswerBytes + int64(len(t.Topic)+4*len(t.Partitions))
		}
	}
	if !held.take(bytes) {
		return kmsg.ShareGroupDescribeResponseGroup{ErrorCode: codeCoordinatorLoadInProgress}
	}
	return g
}
