package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// creationFailureRunesMax limits the text that a group keeps of a failure to create its internal topics.
const creationFailureRunesMax = 1000

const stateNotReady = "NotReady"

func (c *streamsGroup) stateName() string {
	switch {
	case len(c.members) == 0:
		return "Empty"
	case c.topology == nil || c.validatedEpoch != c.topology.epoch:
		return stateNotReady
	}
	return c.progress()
}

func (c *streamsGroup) listing() Listing {
	return Listing{c.g.id, streamsType, c.stateName(), streamsType}
}

// endpoints returns the input partitions of each member that has an endpoint for interactive queries.
func (c *streamsGroup) endpoints(topics Topics) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	out := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{} // null would mean that they are unchanged
	for _, id := range c.memberIDs() {
		m := c.members[id]
		if m.streams.endpoint == nil {
			continue
		}
		e := kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{UserEndpoint: *m.streams.endpoint}
		for _, tasks := range m.owned {
			for _, p := range c.topology.of(tasks.id).partitions(tasks.parts, topics) {
				if roleOf(tasks.id) == roleActive {
					e.ActivePartitions = append(e.ActivePartitions, p)
				} else {
					e.StandbyPartitions = append(e.StandbyPartitions,
						kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition(p))
				}
			}
		}
		out = append(out, e)
	}
	return out
}

type endpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition

// partitions returns the partitions that tasks read. A topic may have fewer partitions than s has tasks. s may be nil.
func (s *subtopology) partitions(tasks []int32, topics Topics) (out []endpointPartitions) {
	if s == nil {
		return nil
	}
	for _, name := range s.inputs {
		info, _ := topics.Topic(name)
		if n, _ := slices.BinarySearch(tasks, info.Partitions); n > 0 {
			out = append(out, endpointPartitions{Topic: name, Partitions: tasks[:n]})
		}
	}
	return out
}

// DescribeStreams returns the group's entry in a response to StreamsGroupDescribe, without AuthorizedOperations.
func (g *Group) DescribeStreams(topics Topics) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group = g.id
	c, r := g.streamsFor(false)
	if r != nil {
		d.ErrorCode = r.code
		d.ErrorMessage = &r.message
		return d
	}
	d.State = c.stateName()
	d.Epoch = c.epoch
	d.AssignmentEpoch = c.assignmentEpoch
	d.AssignorName = new(AssignorSticky)
	tagMemory(&d.UnknownTags, c)
	d.Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{
		Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{},
	}
	if c.topology != nil {
		// The layout is a cache, and the topics may have changed since the last heartbeat.
		if c.layout == nil || c.layout.revision != topics.Revision() {
			c.layout = c.topology.layout(topics)
		}
		c.topology.describe(d.Topology, c.layout.problem == nil, topics)
		if d.State == stateNotReady {
			d.UnknownTags.Set(fields.NotReadyTag, []byte(c.notReadyCause()))
		}
	}
	for _, id := range c.memberIDs() {
		d.Members = append(d.Members, c.describeMember(c.members[id]))
	}
	return d
}

// notReadyCause returns the status that the members get with their next heartbeat. The layout must be current.
func (c *streamsGroup) notReadyCause() string {
	problem := c.layout.problem
	switch {
	case problem == nil:
		return "The topics fit the topology now. The group waits for the next heartbeat of a member."
	case problem.StatusCode == StatusMissingInternalTopics:
		return problem.StatusDetail + c.creationFailure
	}
	return problem.StatusDetail
}

// SetCreationFailure records the sentence that the broker has appended to the status StatusMissingInternalTopics, so
// that a description has it too. It has no effect on other types of groups.
func (g *Group) SetCreationFailure(text string) {
	c, refused := g.streamsFor(false)
	if refused == nil {
		c.creationFailure = fmt.Sprintf("%.*s", creationFailureRunesMax, text)
	}
}

// describe fills in d. Internal topics have their actual partition counts if the group is ready, else those specified.
func (t *topology) describe(d *kmsg.StreamsGroupDescribeResponseGroupTopology, ready bool, topics Topics) {
	internal := func(infos []kmsg.TopicInfo) []kmsg.TopicInfo {
		infos = slices.SortedFunc(slices.Values(infos), func(a, b kmsg.TopicInfo) int {
			return cmp.Compare(a.Topic, b.Topic)
		})
		for i := range infos {
			existing, _ := topics.Topic(infos[i].Topic)
			if ready {
				infos[i].NumPartitions = existing.Partitions
			}
		}
		return infos
	}
	d.Epoch = t.epoch
	byID := func(a, b *subtopology) int { return cmp.Compare(a.SubtopologyID, b.SubtopologyID) }
	for _, s := range slices.SortedFunc(maps.Values(t.byID), byID) {
		d.Subtopologies = append(d.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID:           s.SubtopologyID,
			SourceTopics:            slices.Sorted(slices.Values(s.SourceTopics)),
			RepartitionSinkTopics:   slices.Sorted(slices.Values(s.RepartitionSinkTopics)),
			StateChangelogTopics:    internal(s.StateChangelogTopics),
			RepartitionSourceTopics: internal(s.RepartitionSourceTopics),
		})
	}
}

func (c *streamsGroup) describeMember(m *consumerMember) kmsg.StreamsGroupDescribeResponseGroupMember {
	tasks := func(a assignment) kmsg.StreamsAssignment {
		l := c.topology.lists(a)
		return kmsg.StreamsAssignment{
			ActiveTasks:  l[roleActive],
			StandbyTasks: l[roleStandby],
			WarmupTasks:  l[roleWarmup],
		}
	}
	s := m.streams
	d := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID:         m.id,
		MemberEpoch:      m.epoch,
		InstanceID:       m.instance,
		RackID:           m.rack,
		ClientID:         m.clientID,
		ClientHost:       m.clientHost,
		TopologyEpoch:    s.topologyEpoch,
		ProcessID:        s.process,
		TaskOffsets:      s.offsets,
		TaskEndOffsets:   s.endOffsets,
		Assignment:       tasks(m.owned),
		TargetAssignment: tasks(c.target[m.id]),
	}
	if e := s.endpoint; e != nil {
		d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
	}
	for _, tag := range s.tags {
		d.ClientTags = append(d.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag(tag))
	}
	return d
}
