package group

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// roster is the common part of consumer, share and streams groups, in which the broker computes the assignments.
//
// Three epochs order everything. The group epoch increases when members, subscriptions or topics change. The assignment
// epoch is the group epoch for which the target was computed. A member's epoch is the assignment epoch that it has
// reached.
type roster struct {
	g    *Group
	kind rosterKind // the group that embeds the roster

	epoch            int32
	hash             int64 // of the subscribed topics (KIP-1101)
	assignmentEpoch  int32
	assignmentMillis int64 // when the target was computed
	members          map[string]*consumerMember
	target           map[string]assignment // by member

	// The remaining fields are not stored.
	names         map[string]int    // the number of members that subscribe to each topic by name
	statics       map[string]string // member ids by instance id
	bytes         int               // the members' metadata; see groupBytesMax
	targetSize    int               // the number of partitions in the last target
	revision      uint64            // of the topics from which hash was computed
	revisionKnown bool
	timers        timerHeap
	reservation
}

// rosterKind is the part of adding and removing a member that depends on the type of the group.
type rosterKind interface {
	// count adds a member to the derived state (by 1), or subtracts it (by -1).
	count(m *consumerMember, by int)
	// memberRecords returns the types of a member's records, in the order in which their tombstones are written.
	memberRecords() [3]int16
}

func newRoster(g *Group, kind rosterKind) roster {
	return roster{
		g:               g,
		kind:            kind,
		epoch:           firstGroupEpoch,
		assignmentEpoch: firstGroupEpoch,
		members:         map[string]*consumerMember{},
		target:          map[string]assignment{},
		names:           map[string]int{},
		statics:         map[string]string{},
	}
}

// put replaces the data of a member, and adds the member if it is new. A new member displaces one with the same id.
func (c *roster) put(m *consumerMember, data memberData) {
	if old := c.members[m.id]; old == m {
		c.kind.count(m, -1)
	} else if old != nil {
		c.remove(old)
	}
	m.memberData = data
	c.members[m.id] = m
	c.kind.count(m, 1)
}

// evict removes a member with its target and its records. The caller must increase the group epoch if necessary.
func (c *roster) evict(m *consumerMember, out *Output) {
	for _, kind := range c.kind.memberRecords() {
		c.tombstone(out, kind, m.id)
	}
	c.remove(m)
}

// remove removes a member with its target, and writes no records.
func (c *roster) remove(m *consumerMember) {
	c.removeKeepingTarget(m)
	delete(c.target, m.id)
}

// removeKeepingTarget removes only the member. In a replay, its target is removed by a separate tombstone.
func (c *roster) removeKeepingTarget(m *consumerMember) {
	c.kind.count(m, -1)
	c.timers.remove(m)
	delete(c.members, m.id)
}

// full rejects a member above the configured number or membersMax, and metadata above groupBytesMax. adds is the size
// of the metadata in the request, and kind names the type of group in messages.
func (c *roster) full(kind string, configured int, id string, adds int) *refusal {
	limit := membersMax
	if configured > 0 {
		limit = min(limit, configured)
	}
	m := c.members[id]
	switch {
	case m == nil:
		adds += len(id)
	case adds > 0:
		// The request's metadata replaces the member's, so only the growth counts.
		adds -= m.size()
	}
	switch {
	case m == nil && len(c.members) >= limit:
		return &refusal{
			kerr.GroupMaxSizeReached.Code,
			fmt.Sprintf("The %s group has reached its maximum of %d members.", kind, limit),
		}
	case adds > 0 && c.bytes+adds > groupBytesMax:
		return &refusal{kerr.GroupMaxSizeReached.Code, fmt.Sprintf("The members of the %s group already use %d bytes; this request would exceed the limit of %d.", kind, c.bytes, groupBytesMax)}
	}
	return nil
}

// record adds a record of the group to out. second is the member or the regular expression, if the key has one.
func (c *roster) record(out *Output, kind int16, second string, value []byte) {
	parts := []string{c.g.id, second}
	if !hasSecondString(kind) {
		parts = parts[:1]
	}
	out.Records = append(out.Records, Record{Key: consumerKey(kind, parts...), Value: value})
}

// targetRecords specifies how a type of group stores its target.
type targetRecords struct {
	ofMember, ofEpoch int16 // the record types of a member's target and of the assignment epoch
	encode            func(assignment) []byte
}

// setTargets installs the targets for the group epoch, and records those that have changed.
func (c *roster) setTargets(now time.Time, members []assigned, targets []assignment, out *Output, as targetRecords) {
	c.targetSize = 0
	for i, target := range targets {
		id := members[i].id
		c.targetSize += target.size()
		if old, ok := c.target[id]; ok && old.equal(target) {
			continue
		}
		c.target[id] = target
		c.record(out, as.ofMember, id, as.encode(target))
	}
	c.assignmentEpoch = c.epoch
	c.assignmentMillis = now.UnixMilli()
	c.record(out, as.ofEpoch, "", encodeTargetMetadata(c.assignmentEpoch, c.assignmentMillis))
}

// memberIDs returns the ids of the members, sorted.
func (c *roster) memberIDs() []string { return slices.Sorted(maps.Keys(c.members)) }

func (c *roster) tombstone(out *Output, kind int16, second string) {
	c.record(out, kind, second, nil)
}

func (c *roster) membersCount() int { return len(c.members) }

func (c *roster) unknownMember(id string) *refusal {
	return &refusal{kerr.UnknownMemberID.Code, fmt.Sprintf("Member %s is not a member of group %s.", id, c.g.id)}
}

func (c *roster) deleteAllowed() int16 {
	if len(c.members) > 0 {
		return kerr.NonEmptyGroup.Code
	}
	return 0
}

func (c *roster) emptySince() (time.Time, bool) { return time.Time{}, false }

// countStatic adds a member to statics (by 1), or removes it (by -1).
func (c *roster) countStatic(m *consumerMember, by int) {
	if m.instance == nil {
		return // a dynamic member
	}
	switch {
	case by > 0:
		c.statics[*m.instance] = m.id
	case c.statics[*m.instance] == m.id: // Otherwise the entry belongs to another member with the same instance id.
		delete(c.statics, *m.instance)
	}
}

func (c *roster) static(instance string) *consumerMember {
	if id, ok := c.statics[instance]; ok {
		return c.members[id]
	}
	return nil
}

// fencedStatic rejects a sender other than m, the member that an instance id belongs to.
func (c *roster) fencedStatic(m *consumerMember, instance, id string) *refusal {
	if m == nil {
		return &refusal{kerr.UnknownMemberID.Code, fmt.Sprintf("Instance id %s is unknown.", instance)}
	}
	if m.id != id {
		return &refusal{
			kerr.FencedInstanceID.Code,
			fmt.Sprintf("Member %s with instance id %s was fenced by member %s.", id, instance, m.id),
		}
	}
	return nil
}

// findSender returns the member that sent a heartbeat with an epoch of 0 or more, or else the static member whose place
// the sender takes. Both are nil for a new member.
func (c *roster) findSender(
	id string, instance *string, epoch int32, owned ownedTopics,
) (m, replaces *consumerMember, r *refusal) {
	if epoch != epochJoin {
		m, r = c.findMember(id, instance)
		if r != nil {
			return nil, nil, r
		}
		return m, nil, m.checkEpoch(epoch, owned)
	}
	if instance != nil {
		replaces = c.static(*instance)
	}
	// A static member's place can be taken only after it has left, or if it uses the classic protocol.
	switch {
	case replaces == nil:
		return c.members[id], nil, nil
	case replaces.classic == nil && replaces.epoch != epochLeaveStatic:
		return nil, nil, &refusal{
			kerr.UnreleasedInstanceID.Code,
			fmt.Sprintf("Instance id %s is still in use by member %s.", *instance, replaces.id),
		}
	}
	return nil, replaces, nil
}

// findMember returns the existing member that a request identifies.
func (c *roster) findMember(id string, instance *string) (*consumerMember, *refusal) {
	if instance != nil {
		m := c.static(*instance)
		return m, c.fencedStatic(m, *instance, id)
	}
	if m := c.members[id]; m != nil {
		return m, nil
	}
	return nil, c.unknownMember(id)
}

// allMembers returns the members in the order of their ids.
func (c *roster) allMembers() (members []*consumerMember) {
	for _, id := range c.memberIDs() {
		members = append(members, c.members[id])
	}
	return members
}
