package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// streamsType is both the group type and the protocol type of streams groups.
	streamsType = "streams"
	// streamsItemBytes is the approximate memory for a tag or a task offset of a member, without its strings.
	streamsItemBytes = 40
	// notValidated is the validated topology epoch of a group whose topics do not fit its topology.
	notValidated = -1
)

// streamsGroup is a group of a Kafka Streams application (KIP-1071). Its members move to their targets like those of a
// consumer group, but own the tasks of a topology instead of partitions (see streams_tasks.go).
//
// The first member sets the topology. As in Kafka, it cannot change until the group is deleted.
type streamsGroup struct {
	roster
	topology *topology
	streamsState

	// The remaining fields are not stored.
	layout *taskLayout          // nil until it is needed
	active map[partitionKey]int // the members that hold each active task, including those that must revoke it
	local  map[localTask]int    // the same for each role and process
	// creationFailure is why the last heartbeat has failed to create the internal topics. It may be empty.
	creationFailure string
	// delayedUntil is the end of the initial rebalance delay.
	delayedUntil time.Time
	// endpointEpoch changes with the partitions of the members that have an endpoint.
	endpointEpoch int32
}

// streamsState is stored with the group epoch.
type streamsState struct {
	validatedEpoch int32    // the topology's epoch, or notValidated
	standbys       int      // the configuration of the group epoch
	tags           []string // likewise
	shutdownBy     string   // the first member that has requested a shutdown since the group was empty
}

type clientTag = kmsg.StreamsGroupHeartbeatRequestClientTag

// streamsMetadata is the additional metadata of a member of a streams group. It is immutable.
type streamsMetadata struct {
	topologyEpoch int32
	process       string
	endpoint      *kmsg.Endpoint // for interactive queries, or nil
	tags          []clientTag    // sorted
	// The sums of each task's changelog offsets are not stored. A member sends them again after a failed heartbeat.
	offsets, endOffsets []kmsg.TaskOffset
}

// equal compares the stored fields.
func (s *streamsMetadata) equal(t *streamsMetadata) bool {
	if s == nil || t == nil {
		return s == t
	}
	return s == t || (s.samePlacement(t) && s.sameEndpoint(t))
}

// samePlacement compares the fields that an assignor may depend on.
func (s *streamsMetadata) samePlacement(t *streamsMetadata) bool {
	return s.topologyEpoch == t.topologyEpoch && s.process == t.process &&
		slices.EqualFunc(s.tags, t.tags, func(a, b clientTag) bool { return a.Key == b.Key && a.Value == b.Value })
}

func (s *streamsMetadata) sameEndpoint(t *streamsMetadata) bool {
	a := s.endpoint
	b := t.endpoint
	if a == nil || b == nil {
		return a == b
	}
	return a.Host == b.Host && a.Port == b.Port
}

func (s *streamsMetadata) size() int {
	if s == nil {
		return 0
	}
	n := len(s.process)
	if s.endpoint != nil {
		n += len(s.endpoint.Host)
	}
	for _, tag := range s.tags {
		n += streamsItemBytes + len(tag.Key) + len(tag.Value)
	}
	for _, list := range [...][]kmsg.TaskOffset{s.offsets, s.endOffsets} {
		for i := range list {
			n += streamsItemBytes + len(list[i].SubtopologyID)
		}
	}
	return n
}

func newStreamsGroup(g *Group) *streamsGroup {
	c := &streamsGroup{
		streamsState: streamsState{validatedEpoch: notValidated},
		active:       map[partitionKey]int{},
		local:        map[localTask]int{},
	}
	c.roster = newRoster(g, c)
	return c
}

func newStreamsMember(id string) *consumerMember {
	return &consumerMember{
		id:         id,
		memberData: memberData{rebalanceMillis: -1, streams: &streamsMetadata{topologyEpoch: -1}},
	}
}

// AcceptsStreams reports whether the group is a streams group, or would become one when a member joins.
func (g *Group) AcceptsStreams() bool {
	_, r := g.streamsFor(true)
	return r == nil
}

// IsStreams reports whether the group is a streams group.
func (g *Group) IsStreams() bool {
	_, is := g.kind.(*streamsGroup)
	return is
}

// streamsFor returns the streams group that serves a request. For a member that joins, an absent group or an empty
// classic one yields a new group, which the caller must install.
func (g *Group) streamsFor(joins bool) (*streamsGroup, *refusal) {
	if old := g.classic(); joins && (!g.Exists() || (old != nil && old.state == stateEmpty)) {
		return newStreamsGroup(g), nil
	}
	return as[*streamsGroup](g, streamsType)
}

// count adds a member to the derived state (by 1), or subtracts it (by -1).
func (c *streamsGroup) count(m *consumerMember, by int) {
	c.bytes += by * (len(m.id) + m.size())
	c.countStatic(m, by)
	c.countTasks(m, by)
}

func (*streamsGroup) memberRecords() [3]int16 {
	return [...]int16{keyStreamsAssignment, keyStreamsTargetMember, keyStreamsMember}
}

// fence evicts members. Their tasks are free immediately, and the next heartbeat computes a target without them.
func (c *streamsGroup) fence(members []*consumerMember, out *Output) {
	if len(members) == 0 {
		return
	}
	for _, m := range members {
		c.evict(m, out)
		c.epoch++
	}
	if len(c.members) == 0 {
		c.assignmentEpoch = c.epoch
		c.assignmentMillis = 0
		c.targetSize = 0
		c.shutdownBy = ""
		c.record(out, keyStreamsTargetMetadata, "", encodeTargetMetadata(c.assignmentEpoch, 0))
	}
	c.recordState(out)
}

func (c *streamsGroup) recordState(out *Output) {
	c.record(out, keyStreamsMetadata, "", c.encodeState())
}

// loaded chooses an endpoint epoch that no member has, so that each one receives the endpoints again.
func (c *streamsGroup) loaded(now time.Time) {
	c.endpointEpoch = int32(now.UnixMilli() % (1 << 30))
	c.measureTarget()
	c.resume(now, c.g.cfg.Streams.SessionTimeout)
}

func (c *streamsGroup) tick(now time.Time, _ Topics, out *Output) { c.fence(c.expired(now), out) }

func (c *streamsGroup) stepClassic(
	now time.Time, call Call, req kmsg.Request, client Client, topics Topics, out *Output,
) {
	if join, joins := req.(*kmsg.JoinGroupRequest); joins && len(c.members) == 0 {
		c.g.joinEmpty(now, call, join, client, out)
		return
	}
	c.g.rejectClassic(now, call, req, client, topics, out)
}

func (c *streamsGroup) toConsumer(Topics) (*consumerGroup, *refusal) {
	return as[*consumerGroup](c.g, "consumer")
}

func (c *streamsGroup) tombstones(out *Output) {
	for _, kind := range [...]int16{keyStreamsTargetMetadata, keyStreamsTopology, keyStreamsMetadata} {
		c.tombstone(out, kind, "")
	}
}

func (c *streamsGroup) assignedBytes() int { return c.reserved * taskBytes }

func (c *streamsGroup) heldBytes() int {
	n := c.bytes + c.assignedBytes()
	if c.topology != nil {
		n += c.topology.bytes
	}
	return n
}

// reader returns the subtopology that reads a topic, or nil.
func (c *streamsGroup) reader(topic string) *subtopology {
	if c.topology == nil {
		return nil
	}
	return c.topology.readers[topic]
}

func (c *streamsGroup) subscribed(topic string) bool {
	return len(c.members) > 0 && c.reader(topic) != nil
}

func (c *streamsGroup) offsetDeleteAllowed(topic string) int16 {
	if c.subscribed(topic) {
		return kerr.GroupSubscribedToTopic.Code
	}
	return 0
}

// commitPartitionAllowed applies the rule of consumer groups to the active task that reads the partition.
func (c *streamsGroup) commitPartitionAllowed(q CommitCheck, _ topicID, partition int32) int16 {
	var tasks topicID // No member has tasks with this id.
	if s := c.reader(q.Topic); s != nil {
		tasks = s.id
	}
	return c.roster.commitPartitionAllowed(q, tasks, partition)
}

func (c *streamsGroup) idle() bool                                            { return len(c.members) == 0 }
func (*streamsGroup) drop(Call)                                               {}
func (*streamsGroup) abandon(int16, *Output)                                  {}
func (*streamsGroup) storesOffsets() bool                                     { return true }
func (*streamsGroup) commitsByPartition() bool                                { return true }
func (*streamsGroup) offsetsExpireFrom(committed time.Time) (time.Time, bool) { return committed, true }
