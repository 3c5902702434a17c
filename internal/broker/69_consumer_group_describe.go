package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// ConsumerGroupDescribe, versions 0 and 1 (KIP-848, KIP-1099).
//
// Groups of the consumer protocol; others are answered GROUP_ID_NOT_FOUND, with words that say
// what they are, the empty name INVALID_GROUP_ID. Version 1 tells of each member which protocol
// it speaks.
//
// An answer takes no more memory than there is for answers: a group that does not fit is
// answered COORDINATOR_LOAD_IN_PROGRESS.
//
// Rights: DESCRIBE on each group, and on all topics whose partitions its members have or will get.

func (b *Broker) handleConsumerGroupDescribe(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		held := newAllowance(r.Session)
		for i, name := range req.Groups {
			if err := context.Cause(ctx); err != nil {
				held.release()
				return nil, err
			}
			h, code := b.namedGroupFor(r, opDescribe, name)
			if code != codeNone {
				resp.Groups = append(resp.Groups, consumerGroupRefused(name, code))
				continue
			}
			for _, g := range h.Groups.DescribeConsumer(ctx, req.Groups[i:i+1]) {
				if !held.take(consumerGroupBytes(&g)) {
					g = consumerGroupRefused(g.Group, codeCoordinatorLoadInProgress)
				}
				if !b.seesAssigned(r, &g) {
					g = consumerGroupRefused(g.Group, codeTopicAuthorizationFailed)
					g.ErrorMessage = kmsg.StringPtr("The group has described topic(s) that the client is not authorized to describe.")
				}
				g.AuthorizedOperations = operationsNotAsked
				if req.IncludeAuthorizedOperations && g.ErrorCode == codeNone {
					g.AuthorizedOperations = b.operations(r, ofGroup, g.Group)
				}
				resp.Groups = append(resp.Groups, g)
			}
		}
		return accounted{resp, held}, nil
	})
}

// seesAssigned says whether somebody may know of all topics that the members of a group are assigned.
func (b *Broker) seesAssigned(r *wire.Request, g *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	if b.o.Rules == nil {
		return true
	}
	seen := map[string]bool{}
	for i := range g.Members {
		for _, a := range [][]kmsg.AssignmentTopicPartition{g.Members[i].Assignment.TopicPartitions, g.Members[i].TargetAssignment.TopicPartitions} {
			for j := range a {
				if !seen[a[j].Topic] && !b.may(r, opDescribe, ofTopic, a[j].Topic) {
					return false
				}
				seen[a[j].Topic] = true
			}
		}
	}
	return true
}

func consumerGroupRefused(name string, code int16) kmsg.ConsumerGroupDescribeResponseGroup {
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	g.Group, g.ErrorCode = name, code
	return g
}

// consumerGroupBytes is about what the description of a group takes in memory.
func consumerGroupBytes(g *kmsg.ConsumerGroupDescribeResponseGroup) int64 {
	n := int64(groupAnswerBytes)
	for i := range g.Members {
		m := &g.Members[i]
		n += memberAnswerBytes + int64(len(m.MemberID)+len(m.ClientID)+len(m.ClientHost)) + textBytes(m.SubscribedTopicRegex)
		for _, name := range m.SubscribedTopics {
			n += int64(len(name)) + partitionAnswerBytes
		}
		for _, a := range [][]kmsg.AssignmentTopicPartition{m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions} {
			for j := range a {
				n += partitionAnswerBytes + int64(len(a[j].Topic)) + 4*int64(len(a[j].Partitions))
			}
		}
	}
	return n
}
