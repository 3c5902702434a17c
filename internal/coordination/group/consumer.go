package group

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// memberState is how far a member is on the way from its assignment to its target (Kafka's MemberState; the values are those of the
// records).
type memberState uint8

const (
	stateReconciled memberState = 0 // STABLE: it has its target, or all of it that there was at its epoch
	stateUnrevoked  memberState = 1 // UNREVOKED_PARTITIONS: it has yet to give up partitions, and keeps its epoch until it did
	stateUnreleased memberState = 2 // UNRELEASED_PARTITIONS: it is at the new epoch and waits for partitions that others hold
)

// firstGroupEpoch is what Kafka's ModernGroup begins with, group and target; the first member that subscribes to a topic bumps it.
const firstGroupEpoch = 1

// Epochs with a meaning of their own, in requests and (the second) in records.
const (
	epochJoin        = 0
	epochLeave       = -1
	epochLeaveStatic = -2 // a static member that will be back within its session
)

// memberData is what the records of a member say. Strings and slices in it are never changed in place, so that a copy of the struct
// is a copy of the member.
type memberData struct {
	instance, rack       *string
	clientID, clientHost string
	names                []string // subscribed topics, sorted
	regex                string   // empty: none
	rebalanceMillis      int32
	assignor             *string          // the assignor it asked for
	classic              *classicMetadata // not nil: it speaks the classic protocol (online migration)
	streams              *streamsMetadata // set for the members of streams groups

	// epoch is what the member must send; previous is accepted too, while a bump may not have reached it.
	epoch, previous int32
	state           memberState
	owned           assignment // with epochs
	revoking        assignment // with epochs; still its own until it says that they are gone
}

// classicMetadata is what the group has to know of a member that speaks the classic protocol.
type classicMetadata struct {
	sessionMillis int32
	protocols     []classicProtocol // in the member's order of preference
}

type classicProtocol struct {
	name     string
	metadata []byte // a ConsumerProtocolSubscription
}

// first is the protocol the member is answered with; members have at least one, unless a record is damaged.
func (c *classicMetadata) first() classicProtocol {
	if len(c.protocols) == 0 {
		return classicProtocol{}
	}
	return c.protocols[0]
}

func (c *classicMetadata) name() *string {
	name := c.first().name
	return &name
}

func sameString(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }

func (c *classicMetadata) equal(d *classicMetadata) bool {
	if c == nil || d == nil {
		return c == d
	}
	return c.sessionMillis == d.sessionMillis && slices.EqualFunc(c.protocols, d.protocols, func(p, q classicProtocol) bool {
		return p.name == q.name && bytes.Equal(p.metadata, q.metadata)
	})
}

// sameMetadata compares what goes into the MemberMetadata record.
func (m *memberData) sameMetadata(n *memberData) bool {
	return m.clientID == n.clientID && m.clientHost == n.clientHost && m.regex == n.regex && m.rebalanceMillis == n.rebalanceMillis &&
		sameString(m.instance, n.instance) && sameString(m.rack, n.rack) && sameString(m.assignor, n.assignor) &&
		slices.Equal(m.names, n.names) && m.classic.equal(n.classic) && m.streams.equal(n.streams)
}

// size is what the member makes the group hold, in bytes, without its partitions: each of those is held for one member only.
func (m *memberData) size() int {
	n := len(m.clientID) + len(m.clientHost) + len(m.regex) + m.streams.size()
	for _, name := range m.names {
		n += len(name)
	}
	for _, s := range [...]*string{m.instance, m.rack, m.assignor} {
		if s != nil {
			n += len(*s)
		}
	}
	if m.classic != nil {
		for _, p := range m.classic.protocols {
			n += len(p.name) + len(p.metadata)
		}
	}
	return n
}

// sameAssignment compares what goes into the CurrentMemberAssignment record.
func (m *memberData) sameAssignment(n *memberData) bool {
	return m.epoch == n.epoch && m.previous == n.previous && m.state == n.state && m.owned.equal(n.owned) && m.revoking.equal(n.revoking)
}

func (m *memberData) reconciledTo(epoch int32) bool {
	return m.state == stateReconciled && m.epoch == epoch
}

// consumerMember is a member of a consumer, share or streams group, with its deadlines.
type consumerMember struct {
	id string
	memberData
	deadlines
	// Which of its records were seen by Replay; a member is gone when both are. Not used after a load.
	hasMetadata, hasAssignment bool
}

type partitionKey struct {
	id        topicID
	partition int32
}

// consumerGroup is a group of the consumer protocol (KIP-848): Kafka's ConsumerGroup with the parts of GroupMetadataManager that work
// on it.
//
// A member's epoch may lag while it revokes partitions. A partition has one owner at any time, which is in owners until
// that member omits the partition from a heartbeat, or is removed.
type consumerGroup struct {
	roster
	regexes map[string]*regexSubscription
	// oldPartitionMetadata: a record of Kafka before 4.1 is there; the next heartbeat writes its tombstone.
	oldPartitionMetadata bool

	// Derived from members by put and remove.
	owners         map[partitionKey]string
	assignors      map[string]int // members that ask for an assignor
	classicMembers int
	protocols      map[string]int // classic members that support a protocol
	subscriptions  uint64         // changes when the set of subscribed topics may have
	memo           hashMemo
	underived      bool // replayed records are not derived from yet

	// Not in records.
	regexesChecked time.Time
	regexesStale   bool
	pass           *regexPass // nil: no look at all topics is under way
	regexWindow    time.Time  // since when regexWork is counted
	regexWork      int        // see regexWorkMax
}

// regexSubscription is a regular expression, who subscribes with it, and what it stands for.
type regexSubscription struct {
	members  int
	resolved bool     // there is a record of it
	topics   []string // sorted
	version  int64    // revision of the topics it was resolved against
	millis   int64
	compiled *topicRegex // nil until it is needed
	starved  bool        // its last matches did not fit the budget
}

func newConsumerGroup(g *Group) *consumerGroup {
	c := &consumerGroup{regexes: map[string]*regexSubscription{}}
	c.roster = newRoster(g, c)
	c.clearDerived()
	return c
}

func (c *consumerGroup) clearDerived() {
	c.statics, c.owners = map[string]string{}, map[partitionKey]string{}
	c.names, c.assignors, c.protocols = map[string]int{}, map[string]int{}, map[string]int{}
	c.classicMembers, c.bytes = 0, 0
	c.subscriptions++
	for _, r := range c.regexes {
		r.members = 0
	}
}

// derive makes the derived state again after a replay. Records come in any order that compaction leaves, so for a moment two members
// may seem to own a partition; by the end of the load at most one does, unless a log is damaged: then the greater epoch wins.
func (c *consumerGroup) derive() {
	if !c.underived {
		return
	}
	c.underived = false
	c.clearDerived()
	ids := slices.SortedFunc(maps.Keys(c.members), func(a, b string) int {
		return int(c.members[a].epoch) - int(c.members[b].epoch)
	})
	for _, id := range ids {
		c.count(c.members[id], 1)
	}
	for id := range c.target {
		if c.members[id] == nil {
			delete(c.target, id)
		}
	}
	c.measureTarget()
}

func change[K comparable](counts map[K]int, key K, by int) {
	if counts[key] += by; counts[key] <= 0 {
		delete(counts, key)
	}
}

// count adds a member to the derived state (by 1) or takes it out (by -1).
func (c *consumerGroup) count(m *consumerMember, by int) {
	topics := len(c.names)
	for _, name := range m.names {
		change(c.names, name, by)
	}
	if len(c.names) != topics || m.regex != "" {
		c.subscriptions++
	}
	c.bytes += by * (len(m.id) + m.size())
	if m.regex != "" {
		if c.regexes[m.regex] == nil {
			c.regexes[m.regex] = &regexSubscription{}
		}
		c.regexes[m.regex].members += by
	}
	if m.assignor != nil {
		change(c.assignors, *m.assignor, by)
	}
	if m.classic != nil {
		c.classicMembers += by
		for _, p := range m.classic.protocols {
			change(c.protocols, p.name, by)
		}
	}
	c.countOwned(m, by)
	c.countStatic(m, by)
}

func (c *consumerGroup) countOwned(m *consumerMember, by int) {
	mark := func(id topicID, partition int32) {
		key := partitionKey{id, partition}
		if by > 0 {
			c.owners[key] = m.id
		} else if c.owners[key] == m.id {
			delete(c.owners, key)
		}
	}
	m.owned.each(mark)
	m.revoking.each(mark)
}

func (*consumerGroup) memberRecords() [3]int16 {
	return [...]int16{keyCurrentAssignment, keyTargetMember, keyMemberMetadata}
}

// subscribed says whether a member subscribes to topic, by name or by a regular expression.
func (c *consumerGroup) subscribed(topic string) bool {
	c.derive()
	if c.names[topic] > 0 {
		return true
	}
	for _, r := range c.regexes {
		if _, ok := slices.BinarySearch(r.topics, topic); ok && r.members > 0 {
			return true
		}
	}
	return false
}

func (c *consumerGroup) abandon(int16, *Output) {} // no call of a consumer group is ever parked

func (c *consumerGroup) drop(Call) {}

func (c *consumerGroup) heldBytes() int {
	c.derive()
	return c.bytes + c.assignedBytes()
}

func (c *consumerGroup) assignedBytes() int {
	n := c.reserved * partitionBytes
	for _, r := range c.regexes {
		n += len(r.topics) * regexTopicBytes
	}
	return n
}

func (c *consumerGroup) idle() bool { return len(c.members) == 0 }

// refusal is an answer that changes nothing: a Kafka error code and words for people.
type refusal struct {
	code    int16
	message string
}

// Error returns the message.
func (r *refusal) Error() string { return r.message }

// Unwrap returns the *kerr.Error of the code.
func (r *refusal) Unwrap() error { return kerr.ErrorForCode(r.code) }
