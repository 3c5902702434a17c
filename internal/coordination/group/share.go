package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareType is both the group type and the protocol type of share groups.
const shareType = "share"

// shareGroup is a share group (KIP-932). Members may have the same partition, so each one moves to its target with its
// next heartbeat, and revokes nothing first.
//
// The group has no committed offsets. Its progress is stored with each partition (see package share), and the group
// tracks only which of these states exist (see share_topics.go).
type shareGroup struct {
	roster
	topics map[topicID]*shareTopic
	// deleting is set when the group's deletion has been decided. The group is removed when its last state is gone.
	deleting bool
	// copiedEpoch is the group epoch in which shareTopic.copied is valid.
	copiedEpoch int32

	// The remaining fields are not stored.
	pending     int                // the number of topics with a pending change
	topicsBytes int                // the approximate size of topics
	waiting     map[Call][]topicID // calls that wait for the changes of these topics; the host limits their number
	changedAt   time.Time          // when the group epoch last increased
	starved     bool               // followTopics has skipped a topic that did not fit the budget
}

func newShareGroup(g *Group) *shareGroup {
	c := &shareGroup{topics: map[topicID]*shareTopic{}, waiting: map[Call][]topicID{}}
	c.roster = newRoster(g, c)
	return c
}

// shareFor returns the share group that serves a request. If creates is set, a group that does not exist yields a new
// one, which the caller must install in g.kind. No other kind is converted to a share group.
func (g *Group) shareFor(creates bool) (*shareGroup, *refusal) {
	if creates && !g.Exists() {
		return newShareGroup(g), nil
	}
	c, r := as[*shareGroup](g, shareType)
	if r == nil && creates && c.deleting {
		return nil, &refusal{kerr.CoordinatorLoadInProgress.Code, "The group is being deleted."}
	}
	return c, r
}

// ShareAssigned returns when the partitions of a share group were last assigned, in milliseconds, or 0.
func (g *Group) ShareAssigned() (millis int64, isShare bool) {
	c, isShare := g.kind.(*shareGroup)
	if !isShare {
		return 0, false
	}
	return max(c.assignmentMillis, 0), true
}

// count adds a member to the derived state (by 1), or subtracts it (by -1).
func (c *shareGroup) count(m *consumerMember, by int) {
	for _, name := range m.names {
		change(c.names, name, by)
	}
	c.bytes += by * (len(m.id) + m.size())
}

func (*shareGroup) memberRecords() [3]int16 {
	return [...]int16{keyShareAssignment, keyShareTargetMember, keyShareMember}
}

func (c *shareGroup) loaded(now time.Time) {
	c.changedAt = now
	for _, id := range c.memberIDs() {
		c.startSession(c.members[id], now, c.g.cfg.ShareSessionTimeout)
	}
}

func (c *shareGroup) tick(now time.Time, topics Topics, out *Output) {
	before := len(c.members)
	for m := c.timers.due(now); m != nil; m = c.timers.due(now) {
		c.evict(m, out)
	}
	if len(c.members) < before {
		c.bump(now, c.metadataHash(topics), out)
	}
}

func (c *shareGroup) stepClassic(
	now time.Time, call Call, req kmsg.Request, client Client, topics Topics, out *Output,
) {
	c.g.rejectClassic(now, call, req, client, topics, out)
}

func (c *shareGroup) toConsumer(Topics) (*consumerGroup, *refusal) {
	return as[*consumerGroup](c.g, "consumer")
}

func (c *shareGroup) drop(call Call) { delete(c.waiting, call) }

func (c *shareGroup) abandon(_ int16, out *Output) {
	for call := range c.waiting {
		out.Replies = append(out.Replies, Reply{Call: call})
	}
	clear(c.waiting)
}

func (c *shareGroup) tombstones(out *Output) {
	for _, kind := range [...]int16{keyShareTargetMetadata, keyShareTopics, keyShareMetadata} {
		c.tombstone(out, kind, "")
	}
}

func (c *shareGroup) idle() bool                   { return len(c.members) == 0 && c.pending == 0 }
func (c *shareGroup) heldBytes() int               { return c.bytes + c.topicsBytes }
func (c *shareGroup) subscribed(topic string) bool { return c.names[topic] > 0 }

// As in Kafka, a fetch of committed offsets finds none, and changes to them are rejected.

func (*shareGroup) storesOffsets() bool                                      { return false }
func (*shareGroup) commitAllowed(CommitCheck, time.Time) int16               { return kerr.GroupIDNotFound.Code }
func (*shareGroup) commitsByPartition() bool                                 { return false }
func (*shareGroup) commitPartitionAllowed(CommitCheck, topicID, int32) int16 { return 0 }
func (*shareGroup) fetchAllowed(string, int32) int16                         { return 0 }
func (*shareGroup) offsetDeleteAllowed(string) int16                         { return kerr.GroupIDNotFound.Code }
func (*shareGroup) offsetsExpireFrom(committed time.Time) (time.Time, bool)  { return committed, true }

func (c *shareGroup) listing() Listing {
	state := stateStable
	if len(c.members) == 0 {
		state = stateEmpty
	}
	return Listing{c.g.id, shareType, state.String(), shareType}
}

// DescribeShare returns the group's entry in a response to ShareGroupDescribe, without AuthorizedOperations.
func (g *Group) DescribeShare(topics Topics) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID = g.id
	c, r := g.shareFor(false)
	if r != nil {
		d.ErrorCode = r.code
		d.ErrorMessage = &r.message
		return d
	}
	d.GroupState = c.listing().State
	d.Assignor = assignorSimple
	d.GroupEpoch = c.epoch
	d.AssignmentEpoch = c.assignmentEpoch
	tagMemory(&d.UnknownTags, c)
	for _, id := range c.memberIDs() {
		m := c.members[id]
		one := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID:             id,
			RackID:               m.rack,
			MemberEpoch:          m.epoch,
			ClientID:             m.clientID,
			ClientHost:           m.clientHost,
			SubscribedTopicNames: m.names,
		}
		for _, t := range m.owned.describe(topics).TopicPartitions {
			one.Assignment.TopicPartitions = append(one.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
		}
		d.Members = append(d.Members, one)
	}
	return d
}
