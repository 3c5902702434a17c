package group

import (
	"maps"
	"slices"

	"ottla/internal/coordination/share"
)

// This file has the rules for offsets that are copied from another cluster.

// Follows reports whether the offset of a copy's source replaces a stored offset. Either is negative if there is none.
// copied reports whether the copy wrote the stored offset. Such an offset follows in both directions, and is removed
// with the source's. Otherwise a group would skip records after a rewind on the source. An offset that a client wrote
// never moves backwards.
func Follows(stored int64, copied bool, source int64) bool {
	return copied || source >= max(stored, 0)
}

// StartUnknown is the offset of a ShareStart that only the partition's state has.
const StartUnknown = -2

// ShareStart is the start offset of a share group on one partition.
type ShareStart struct {
	share.Start
	// Copied is set if CopyShareOffsets has set the offset, no admin has changed it, and no member has joined since.
	Copied bool
}

// copiedStarts returns the start offsets of a topic that are still as CopyShareOffsets has set them. The group epoch
// detects a member, even one that has joined on a broker of an earlier version.
func (c *shareGroup) copiedStarts(t *shareTopic) []share.Start {
	if c.epoch != c.copiedEpoch {
		return nil
	}
	return t.copied
}

func findStart(starts []share.Start, partition int32) (offset int64, found bool) {
	if i, found := slices.BinarySearchFunc(starts, share.Start{Partition: partition}, compareStarts); found {
		return starts[i].Offset, true
	}
	return share.Unresolved, false
}

// ShareStarts returns the start offsets on the partitions of SharePartitions, for the topics that are wanted. A pending
// change counts as applied, because no record is delivered before it is.
func (g *Group) ShareStarts(wanted func(topic [16]byte) bool) map[[16]byte][]ShareStart {
	c, r := g.shareFor(false)
	if r != nil {
		return nil
	}
	out := map[topicID][]ShareStart{}
	for id, t := range c.topics {
		if wanted(id) && !t.isDeleting() {
			out[id] = c.starts(t)
		}
	}
	return out
}

func (c *shareGroup) starts(t *shareTopic) (out []ShareStart) {
	for _, p := range t.partitions() {
		offset, copied := findStart(c.copiedStarts(t), p)
		known := copied
		if !known && t.pending != nil {
			offset, known = findStart(t.pending.Partitions, p)
		}
		if !known {
			offset = StartUnknown
		}
		out = append(out, ShareStart{share.Start{Partition: p, Offset: offset}, copied})
	}
	return out
}

// CopyShareOffsets applies the start offsets of a copy's source by the rule of Follows, and replies like
// ResetShareOffsets. Their partitions must exist. A topic without start offsets is removed from the group, and a group
// without topics is deleted.
//
// before is the result of ShareStarts for these topics, without StartUnknown. No member or admin may have changed the
// group since that call.
func (g *Group) CopyShareOffsets(
	s *ShareStep, source map[[16]byte][]share.Start, before map[[16]byte][]ShareStart,
) error {
	c, r := g.emptyShare(true)
	if r == nil {
		r = c.checkNotDeleting(source)
	}
	if r != nil {
		return r
	}
	if c.copiedEpoch != c.epoch {
		for _, t := range c.topics {
			t.copied = nil
		}
		c.copiedEpoch = c.epoch
	}
	var ids []topicID
	for id, starts := range source {
		info, exists := s.Topics.TopicByID(id)
		if !exists {
			continue
		}
		changed := c.copyStarts(s.Stamp, info, starts, before[id])
		// A repeated call also waits for the pending change of the first.
		if changed || c.hasPendingChange(id) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		s.Out.Replies = append(s.Out.Replies, Reply{Call: s.Call})
		return nil
	}
	g.kind = c
	c.waiting[s.Call] = ids
	c.forgetDeleted(s.Topics)
	c.deleting = !slices.ContainsFunc(c.topicIDs(), func(id topicID) bool { return !c.topics[id].isDeleting() })
	c.conclude(s.Out)
	return nil
}

// copyStarts decides the change of one topic, and reports whether there is any.
func (c *shareGroup) copyStarts(stamp share.Stamp, info TopicInfo, source []share.Start, before []ShareStart) bool {
	read := map[int32]int64{}
	now := map[int32]ShareStart{}
	for _, start := range before {
		read[start.Partition] = start.Offset
	}
	if t := c.topics[info.ID]; t != nil {
		for _, start := range c.starts(t) {
			if offset, found := read[start.Partition]; start.Offset == StartUnknown && found {
				start.Offset = offset
			}
			now[start.Partition] = start
		}
	}
	var changes []share.Start
	for _, next := range source {
		old := now[next.Partition] // If there is none, offset 0 yields to the same values.
		if Follows(old.Offset, old.Copied, next.Offset) && (!old.Copied || old.Start != next) {
			changes = append(changes, next)
			now[next.Partition] = ShareStart{next, next.Offset >= 0}
		}
	}
	if len(changes) == 0 {
		return false
	}
	var all, copied []share.Start
	empty := true
	for _, p := range slices.Sorted(maps.Keys(now)) {
		all = append(all, now[p].Start)
		empty = empty && now[p].Offset < 0
		if now[p].Copied {
			copied = append(copied, now[p].Start)
		}
	}
	// The source applies share.auto.offset.reset to its other partitions. Without a state, they would start at 0 here.
	for p := range info.Partitions {
		if _, known := now[p]; !known {
			changes = append(changes, share.Start{Partition: p, Offset: share.Unresolved})
		}
	}
	if empty {
		changes = all
	}
	c.decide(stamp, info, changes, empty)
	c.topics[info.ID].copied = copied
	return true
}
