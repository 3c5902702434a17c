package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"ottla/internal/coordination/share"
)

// The record types of share groups. They are framed like those of consumer groups, and the targets have the same
// values. docs/internals/formats/groups.md has the layouts.
const (
	keyShareMember         = 10 // ShareGroupMemberMetadata
	keyShareMetadata       = 11 // ShareGroupMetadata
	keyShareTargetMetadata = 12 // ShareGroupTargetAssignmentMetadata
	keyShareTargetMember   = 13 // ShareGroupTargetAssignmentMember
	keyShareAssignment     = 14 // ShareGroupCurrentMemberAssignment
	keyShareTopics         = 15 // ShareGroupStatePartitionMetadata

	// Ottla adds these tagged fields to ShareGroupStatePartitionMetadata.
	tagPendingChange = 10000 // in an initializing or deleting topic
	tagDeletingGroup = 10000 // in the value itself
	tagCopiedStarts  = 10001 // in the value itself
)

// The lists of ShareGroupStatePartitionMetadata, in order.
const (
	listInitializing = iota
	listInitialized
	listDeleting
	listsCount
)

func encodeShareMember(m *memberData) []byte {
	b := kbin.AppendCompactNullableString(valueStart(), m.rack)
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, m.clientID), m.clientHost)
	return noTags(appendStrings(b, m.names))
}

func encodeShareMetadata(epoch int32, hash int64) []byte {
	return noTags(kbin.AppendInt64(kbin.AppendInt32(valueStart(), epoch), hash))
}

func encodeShareAssignment(m *memberData) []byte {
	b := kbin.AppendInt32(kbin.AppendInt32(valueStart(), m.epoch), m.previous)
	return noTags(appendAssignment(kbin.AppendInt8(b, int8(stateReconciled)), m.owned))
}

func (c *shareGroup) encodeTopics() []byte {
	var lists [listsCount][]byte
	var counts [listsCount]int
	var copied []byte
	for _, id := range c.topicIDs() {
		t := c.topics[id]
		if starts := c.copiedStarts(t); len(starts) > 0 {
			copied = appendStarts(kbin.AppendUuid(copied, id), starts)
		}
		entry := func(list int) []byte {
			counts[list]++
			return kbin.AppendCompactString(kbin.AppendUuid(lists[list], id), t.name)
		}
		if len(t.ready) > 0 {
			lists[listInitialized] = noTags(appendPartitions(entry(listInitialized), t.ready))
		}
		if t.isDeleting() {
			lists[listDeleting] = appendChange(entry(listDeleting), t.pending)
		} else if t.pending != nil {
			initializing := appendPartitions(entry(listInitializing), t.pendingPartitions())
			lists[listInitializing] = appendChange(initializing, t.pending)
		}
	}
	b := valueStart()
	for i, list := range lists {
		b = append(kbin.AppendCompactArrayLen(b, counts[i]), list...)
	}
	if c.deleting {
		return appendTag(b, tagDeletingGroup, kbin.AppendBool(nil, true))
	}
	if copied != nil {
		return appendTag(b, tagCopiedStarts, append(kbin.AppendInt32(nil, c.copiedEpoch), copied...))
	}
	return noTags(b)
}

func appendChange(dst []byte, c *share.Change) []byte {
	b := kbin.AppendInt64(kbin.AppendInt64(nil, int64(c.Stamp.Log)), c.Stamp.Offset)
	return appendTag(dst, tagPendingChange, appendStarts(b, c.Partitions))
}

func appendStarts(b []byte, starts []share.Start) []byte {
	b = kbin.AppendCompactArrayLen(b, len(starts))
	for _, p := range starts {
		b = kbin.AppendVarlong(kbin.AppendVarint(b, p.Partition), p.Offset)
	}
	return b
}

// shareValue is a decoded value of any of the six types, which determines the fields that are set.
type shareValue struct {
	memberData   // epoch and owned also hold the epochs of the group and a member's target
	hash, millis int64
	topics       map[topicID]*shareTopic
	deleting     bool
	copiedEpoch  int32
}

func decodeShareValue(kind int16, value []byte) (*shareValue, error) {
	b, err := openValue(kind, value)
	if err != nil {
		return nil, err
	}
	v := &shareValue{}
	var tag uint32
	var readTag func(*valueReader)
	switch kind {
	case keyShareMember:
		v.rack = b.CompactNullableString()
		v.clientID = b.CompactString()
		v.clientHost = b.CompactString()
		v.names = sortedNames(b.strings())
	case keyShareMetadata:
		v.epoch = b.Int32()
		v.hash = b.Int64()
	case keyShareTargetMetadata:
		v.epoch = b.Int32()
		tag = tagAssignmentMillis
		readTag = func(f *valueReader) { v.millis = f.Int64() }
	case keyShareTargetMember:
		v.owned = b.assignment()
	case keyShareAssignment:
		v.epoch = b.Int32()
		v.previous = b.Int32()
		b.Int8() // The state is always STABLE.
		v.owned = b.assignment()
	case keyShareTopics:
		v.topics = b.shareTopics()
		again := *b // tags reads only one field.
		again.tags(tagCopiedStarts, v.readCopied)
		if !again.Ok() {
			b.Fail()
		}
		tag = tagDeletingGroup
		readTag = func(f *valueReader) { v.deleting = f.Bool() }
	}
	if readTag != nil {
		b.tags(tag, readTag)
	} else {
		b.SkipTags()
	}
	return v, b.done(kind)
}

func (v *shareValue) readCopied(f *valueReader) {
	for v.copiedEpoch = f.Int32(); len(f.Src) > 0 && f.Ok(); {
		t := v.topics[f.Uuid()]
		starts := f.starts()
		if t != nil {
			t.copied = starts
		}
	}
}

func (b *valueReader) shareTopics() map[topicID]*shareTopic {
	topics := map[topicID]*shareTopic{}
	for list := range listsCount {
		for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
			id := b.Uuid()
			name := b.CompactString()
			t := cmp.Or(topics[id], &shareTopic{name: name})
			switch list {
			case listInitializing:
				b.partitions() // The tagged field repeats them.
			case listInitialized:
				t.ready = slices.Compact(slices.Sorted(slices.Values(b.partitions())))
			}
			b.tags(tagPendingChange, func(f *valueReader) { t.pending = f.change(id, list == listDeleting) })
			if len(t.ready) > 0 || t.pending != nil {
				topics[id] = t
			}
		}
	}
	return topics
}

func (b *valueReader) change(id topicID, deletes bool) *share.Change {
	c := &share.Change{Topic: id, Stamp: share.Stamp{Log: uint64(b.Int64()), Offset: b.Int64()}, Delete: deletes}
	c.Partitions = b.starts()
	return c
}

func (b *valueReader) starts() (out []share.Start) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		out = append(out, share.Start{Partition: b.Varint(), Offset: b.Varlong()})
	}
	return out
}

// replayShare applies a record of a share group. Records of different keys may arrive in any order.
func (g *Group) replayShare(kind int16, r Record) error {
	member, err := splitConsumerKey(kind, r.Key)
	if err != nil {
		return err
	}
	c, is := g.kind.(*shareGroup)
	if r.Value == nil {
		if is {
			c.replayTombstone(kind, member)
		}
		return nil
	}
	v, err := decodeShareValue(kind, r.Value)
	if err != nil {
		return err
	}
	if !is {
		c = newShareGroup(g)
		g.kind = c
	}
	m := cmp.Or(c.members[member], &consumerMember{id: member})
	switch kind {
	case keyShareMember:
		// These fields are in the record of the assignment, which may have been replayed first.
		v.epoch = m.epoch
		v.previous = m.previous
		v.owned = m.owned
		c.put(m, v.memberData)
	case keyShareAssignment:
		m.epoch = v.epoch
		m.previous = v.previous
		m.owned = v.owned
		c.put(m, m.memberData)
	case keyShareMetadata:
		c.epoch = v.epoch
		c.hash = v.hash
	case keyShareTargetMetadata:
		c.assignmentEpoch = v.epoch
		c.assignmentMillis = v.millis
	case keyShareTargetMember:
		c.target[member] = v.owned
	case keyShareTopics:
		c.topics = v.topics
		c.deleting = v.deleting
		c.copiedEpoch = v.copiedEpoch
		c.countTopics()
	}
	return nil
}

// replayTombstone ignores the types whose tombstones always share a batch with one of those below.
func (c *shareGroup) replayTombstone(kind int16, member string) {
	switch m := c.members[member]; {
	case kind == keyShareMember && m != nil:
		c.removeKeepingTarget(m)
	case kind == keyShareTargetMember:
		delete(c.target, member)
	case kind == keyShareMetadata:
		c.g.kind = absentGroup{c.g}
	}
}
