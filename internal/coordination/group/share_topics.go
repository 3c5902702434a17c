package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/share"
)

// The states of a share group are in other logs than the group, so creating, resetting or deleting them takes three
// steps:
//
//  1. The group records the decision as a pending change.
//  2. When that record is durable, the host applies the change (PendingChanges), as often as necessary.
//  3. The group records the success (ChangesApplied).
//
// A partition is not assigned between steps 1 and 3. So a later decision can replace a pending change without losing
// acknowledgements, provided that it covers the same partitions.

// The approximate sizes in memory of a topic without its name, and of a partition.
const (
	shareTopicBytes     = 128
	sharePartitionBytes = 16
)

// shareTopic lists the partitions of one topic on which the group has states. Its slices and its change are immutable.
type shareTopic struct {
	name    string
	ready   []int32       // partitions that are initialized and not in pending, ascending
	pending *share.Change // may be nil; its partitions are ascending
	copied  []share.Start // ascending; see shareGroup.copiedStarts
}

func (t *shareTopic) isDeleting() bool { return t.pending != nil && t.pending.Delete }

// pendingPartitions returns the partitions of the pending change.
func (t *shareTopic) pendingPartitions() (out []int32) {
	if t.pending != nil {
		for _, p := range t.pending.Partitions {
			out = append(out, p.Partition)
		}
	}
	return out
}

// partitions returns the ready and the pending partitions, ascending.
func (t *shareTopic) partitions() []int32 {
	return slices.Sorted(slices.Values(append(t.pendingPartitions(), t.ready...)))
}

func compareStarts(a, b share.Start) int { return cmp.Compare(a.Partition, b.Partition) }

// decide extends the pending change of a topic, or starts one. Of several starts for a partition, the last one applies.
func (c *shareGroup) decide(stamp share.Stamp, info TopicInfo, starts []share.Start, deletes bool) {
	t := cmp.Or(c.topics[info.ID], &shareTopic{name: info.Name})
	c.topics[info.ID] = t
	decided := slices.SortedFunc(slices.Values(starts), compareStarts)
	t.copied = slices.DeleteFunc(slices.Clone(t.copied), func(s share.Start) bool {
		_, changes := findStart(decided, s.Partition)
		return changes || deletes
	})
	old := cmp.Or(t.pending, &share.Change{})
	all := slices.Concat(old.Partitions, starts)
	slices.Reverse(all) // CompactFunc keeps the first start of each partition, which must be the newest.
	slices.SortStableFunc(all, compareStarts)
	all = slices.CompactFunc(all, func(a, b share.Start) bool { return a.Partition == b.Partition })
	if old.Delete == deletes && slices.Equal(old.Partitions, all) {
		return // Keep the stamp. Otherwise a client's retries could restart a slow change forever.
	}
	t.pending = &share.Change{Topic: info.ID, Stamp: stamp, Delete: deletes, Partitions: slices.Clone(all)}
	t.ready = slices.DeleteFunc(slices.Clone(t.ready), func(p int32) bool {
		_, changes := slices.BinarySearchFunc(all, share.Start{Partition: p}, compareStarts)
		return changes
	})
}

// saveTopics must follow each modification of c.topics or c.deleting.
func (c *shareGroup) saveTopics(out *Output) {
	c.countTopics()
	c.record(out, keyShareTopics, "", c.encodeTopics())
}

func (c *shareGroup) countTopics() {
	c.pending = 0
	c.topicsBytes = 0
	for _, t := range c.topics {
		c.topicsBytes += shareTopicBytes + len(t.name) + sharePartitionBytes*(len(t.ready)+len(t.copied))
		if t.pending != nil {
			c.pending++
			c.topicsBytes += sharePartitionBytes * len(t.pending.Partitions)
		}
	}
}

func (c *shareGroup) topicIDs() []topicID { return slices.SortedFunc(maps.Keys(c.topics), compareIDs) }

// followTopics forgets deleted topics, and initializes the subscribed partitions that have no state. A topic with a
// pending change is skipped until that is applied, and one that does not fit the budget until it does.
//
// As in Kafka, share.auto.offset.reset applies only to a topic that is new to the group. A further partition starts at
// 0, because producers can write to it before the group fetches from it.
func (c *shareGroup) followTopics(s *ShareStep) {
	changed := c.forgetDeleted(s.Topics)
	c.starved = false
	added := 0 // the bytes that topicsBytes lacks until saveTopics
	for name := range c.names {
		info, exists := s.Topics.Topic(name)
		t := cmp.Or(c.topics[info.ID], &shareTopic{})
		if !exists || t.pending != nil || len(t.ready) >= int(info.Partitions) {
			continue
		}
		more := sharePartitionBytes * (int(info.Partitions) - len(t.ready))
		if c.topics[info.ID] == nil {
			more += shareTopicBytes + len(name)
		}
		if !c.g.grow(added + more) {
			c.starved = true
			c.revisionKnown = false // The next heartbeat retries.
			continue
		}
		added += more
		var offset int64 = share.Unresolved
		if len(t.ready) > 0 {
			offset = 0
		}
		var starts []share.Start
		for p := range info.Partitions {
			if _, ready := slices.BinarySearch(t.ready, p); !ready {
				starts = append(starts, share.Start{Partition: p, Offset: offset})
			}
		}
		c.decide(s.Stamp, info, starts, false)
		changed = true
	}
	if changed {
		c.saveTopics(s.Out)
	}
}

// forgetDeleted removes the topics that were deleted along with their states, and reports whether there were any.
func (c *shareGroup) forgetDeleted(topics Topics) bool {
	before := len(c.topics)
	maps.DeleteFunc(c.topics, func(id topicID, t *shareTopic) bool {
		_, exists := topics.TopicByID(id)
		return !exists && t.pending == nil
	})
	return len(c.topics) < before
}

// HasPendingChanges reports whether PendingChanges would return any. It costs O(1).
func (g *Group) HasPendingChanges() bool {
	c, is := g.kind.(*shareGroup)
	return is && c.pending > 0
}

// PendingChanges returns the changes that the host must apply, once the group's records are durable. The caller must
// not modify their slices.
func (g *Group) PendingChanges() (out []share.Change) {
	c, r := g.shareFor(false)
	if r != nil {
		return nil
	}
	name := []byte(g.id)
	for _, id := range c.topicIDs() {
		if pending := c.topics[id].pending; pending != nil {
			out = append(out, *pending)
			out[len(out)-1].Group = name
		}
	}
	return out
}

// ChangesApplied records the success of changes from PendingChanges. It ignores those that were replaced since.
func (g *Group) ChangesApplied(changes []share.Change, out *Output) {
	c, r := g.shareFor(false)
	if r != nil {
		return
	}
	progress := false
	for _, done := range changes {
		switch t := c.topics[done.Topic]; {
		case t == nil || t.pending == nil || t.pending.Stamp != done.Stamp:
			continue
		case t.isDeleting():
			delete(c.topics, done.Topic)
		default:
			t.ready = t.partitions()
			t.pending = nil
		}
		progress = true
	}
	if progress {
		c.revisionKnown = false // The next heartbeat assigns the partitions.
		c.conclude(out)
	}
}

// conclude records the topics or completes the group's deletion. It replies to the calls whose changes are applied.
func (c *shareGroup) conclude(out *Output) {
	if c.deleting && len(c.topics) == 0 {
		c.g.Tombstones(out)
	} else {
		c.saveTopics(out)
	}
	for call, ids := range c.waiting {
		if !slices.ContainsFunc(ids, c.hasPendingChange) {
			delete(c.waiting, call)
			out.Replies = append(out.Replies, Reply{Call: call})
		}
	}
}

// hasPendingChange reports whether a change of a topic's states is not applied yet.
func (c *shareGroup) hasPendingChange(id topicID) bool {
	t := c.topics[id]
	return t != nil && t.pending != nil
}

// emptyShare is like shareFor, but rejects a group that has members.
func (g *Group) emptyShare(creates bool) (*shareGroup, *refusal) {
	c, r := g.shareFor(creates)
	if r == nil && len(c.members) > 0 {
		return nil, &refusal{
			kerr.NonEmptyGroup.Code, fmt.Sprintf("Group %s is not empty. Stop its consumers first.", g.id),
		}
	}
	return c, r
}

func (c *shareGroup) checkNotDeleting(starts map[topicID][]share.Start) *refusal {
	for id := range starts {
		if t := c.topics[id]; t != nil && t.isDeleting() {
			return &refusal{
				kerr.CoordinatorLoadInProgress.Code, fmt.Sprintf("The offsets of topic %s are being deleted.", t.name),
			}
		}
	}
	return nil
}

// ResetShareOffsets sets the start offsets of partitions that exist, by topic id. It creates the group if necessary,
// and skips deleted topics. The reply has no response, and follows when the changes are applied.
func (g *Group) ResetShareOffsets(s *ShareStep, starts map[[16]byte][]share.Start) error {
	c, r := g.emptyShare(true)
	if r == nil {
		r = c.checkNotDeleting(starts)
	}
	if r != nil {
		return r
	}
	var ids []topicID
	for id, partitions := range starts {
		if info, exists := s.Topics.TopicByID(id); exists && len(partitions) > 0 {
			c.decide(s.Stamp, info, partitions, false)
			ids = append(ids, id)
		}
	}
	// If there is nothing to reset, no group is created.
	if len(ids) == 0 {
		s.Out.Replies = append(s.Out.Replies, Reply{Call: s.Call})
		return nil
	}
	g.kind = c
	c.waiting[s.Call] = ids
	c.forgetDeleted(s.Topics)
	c.conclude(s.Out)
	return nil
}

// DeleteShareOffsets deletes the group's states on the given topics, and returns the set of topics that had any. It
// replies like ResetShareOffsets.
func (g *Group) DeleteShareOffsets(s *ShareStep, topics [][16]byte) (map[[16]byte]bool, error) {
	c, r := g.emptyShare(false)
	if r != nil {
		return nil, r
	}
	found := map[topicID]bool{}
	for _, id := range topics {
		if c.topics[id] != nil {
			found[id] = true
		}
	}
	c.deleteStates(s, slices.Collect(maps.Keys(found)))
	return found, nil
}

// DeleteShareGroup deletes the group's states and then the group. Members cannot join in between. It replies like
// ResetShareOffsets.
func (g *Group) DeleteShareGroup(s *ShareStep) error {
	c, r := g.emptyShare(false)
	if r != nil {
		return r
	}
	c.deleting = true
	c.deleteStates(s, c.topicIDs())
	return nil
}

func (c *shareGroup) deleteStates(s *ShareStep, ids []topicID) {
	for _, id := range ids {
		var starts []share.Start
		for _, p := range c.topics[id].ready {
			starts = append(starts, share.Start{Partition: p, Offset: share.Unresolved})
		}
		c.decide(s.Stamp, TopicInfo{ID: id}, starts, true)
	}
	c.waiting[s.Call] = ids
	c.conclude(s.Out)
}

// ShareEpoch returns the epoch of a share group, which each new member raises. It is 0 for other kinds of group.
func (g *Group) ShareEpoch() int32 {
	if c, is := g.kind.(*shareGroup); is {
		return c.epoch
	}
	return 0
}

// SharePartitions returns the partitions on which the group has or is getting a state, ascending, by topic id. It may
// include deleted topics. Other kinds of group have none.
func (g *Group) SharePartitions() map[[16]byte][]int32 {
	c, r := g.shareFor(false)
	if r != nil {
		return nil
	}
	out := map[topicID][]int32{}
	for id, t := range c.topics {
		if !t.isDeleting() {
			out[id] = t.partitions()
		}
	}
	return out
}
