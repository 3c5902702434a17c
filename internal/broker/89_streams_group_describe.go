package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// StreamsGroupDescribe, versions 0 and 1 (KIP-1071).
//
// Groups of other types get GROUP_ID_NOT_FOUND. A group that does not fit the memory for responses gets
// COORDINATOR_LOAD_IN_PROGRESS. The description of a topology's processors (KIP-1331) is always reported as not stored,
// as by a Kafka without a plugin for it. The tagged field fields.NotReadyTag has the reason for the state NotReady.
//
// Permissions: DESCRIBE on each group, and on all topics of its topology.

// descriptionNotStored is a value of TopologyDescriptionStatus.
const descriptionNotStored = 1

func (b *Broker) handleStreamsGroupDescribe(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.StreamsGroupDescribeRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
		held := newAllowance(r.Session)
		for _, name := range req.Groups {
			if err := context.Cause(ctx); err != nil {
				held.release()
				return nil, err
			}
			g := b.describeStreamsGroup(r, name, held)
			if g.ErrorCode == codeNone && req.IncludeAuthorizedOperations {
				g.AuthorizedOperations = b.operations(r, ofGroup, name)
			}
			if g.ErrorCode == codeNone && req.IncludeTopologyDescription {
				g.TopologyDescriptionStatus = descriptionNotStored
			}
			resp.Groups = append(resp.Groups, g)
		}
		return accounted{resp, held}, nil
	})
}

func (b *Broker) describeStreamsGroup(
	r *wire.Request, name string, held *allowance,
) kmsg.StreamsGroupDescribeResponseGroup {
	rejected := kmsg.NewStreamsGroupDescribeResponseGroup()
	h, code := b.namedGroupFor(r, opDescribe, name)
	rejected.Group = name
	rejected.ErrorCode = code
	if code != codeNone {
		return rejected
	}
	g := h.Groups.DescribeStreams(name)
	if g.ErrorCode != codeNone {
		return g
	}
	topics, bytes := streamsGroupContent(&g)
	for _, topic := range topics {
		if !b.may(r, opDescribe, ofTopic, topic) {
			rejected.ErrorCode = codeTopicAuthorizationFailed
			rejected.ErrorMessage = new("The client may not describe all topics of the group's topology.")
			return rejected
		}
	}
	if !held.take(bytes) {
		rejected.ErrorCode = codeCoordinatorLoadInProgress
		return rejected
	}
	return g
}

// streamsGroupContent returns the topics in the description of a group, and its approximate size in bytes.
func streamsGroupContent(g *kmsg.StreamsGroupDescribeResponseGroup) (topics []string, bytes int64) {
	n := groupAnswerBytes
	item := func(texts ...string) {
		n += partitionAnswerBytes
		for _, text := range texts {
			n += len(text)
		}
	}
	g.UnknownTags.Each(func(_ uint32, value []byte) { n += len(value) })
	for _, s := range g.Topology.Subtopologies {
		item(s.SubtopologyID)
		topics = append(topics, s.SourceTopics...)
		topics = append(topics, s.RepartitionSinkTopics...)
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			topics = append(topics, t.Topic)
			for _, c := range t.Configs {
				item(c.Key, c.Value)
			}
		}
	}
	for _, topic := range topics {
		item(topic)
	}
	for i := range g.Members {
		m := &g.Members[i]
		n += memberAnswerBytes + int(textBytes(m.InstanceID)+textBytes(m.RackID))
		item(m.MemberID, m.ClientID, m.ClientHost, m.ProcessID)
		if m.UserEndpoint != nil {
			item(m.UserEndpoint.Host)
		}
		for _, tag := range m.ClientTags {
			item(tag.Key, tag.Value)
		}
		for _, o := range slices.Concat(m.TaskOffsets, m.TaskEndOffsets) {
			item(o.SubtopologyID)
		}
		owned := &m.Assignment
		target := &m.TargetAssignment
		tasks := slices.Concat(owned.ActiveTasks, owned.StandbyTasks, target.ActiveTasks, target.StandbyTasks)
		for _, t := range tasks {
			item(t.SubtopologyID)
			n += 4 * len(t.Partitions)
		}
	}
	return topics, int64(n)
}
