package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
)

// What the answer to OffsetFetch takes in memory, in bytes, beside the strings in it.
const (
	// OffsetAnswerBytes is one partition: its entry, twice while a list grows or an old version's answer is made of it, and its
	// encoded form.
	OffsetAnswerBytes = 160
	// OffsetTopicAnswerBytes is one topic.
	OffsetTopicAnswerBytes = 256

	// answerPartBytes is how much of an answer is built at most before there is known to be memory for it.
	answerPartBytes = 64 << 10
)

// errNoRoom: there is no memory for the rest of an answer.
var errNoRoom = errors.New("coordinator: not enough memory for the response")

// answerRoom asks for the memory of an answer in parts, so that an entry costs no lock.
type answerRoom struct {
	take    func(bytes int64) bool
	pending int64 // not yet asked for
}

// add asks for n bytes more, at once or with later ones.
func (r *answerRoom) add(n int64) error {
	if r.pending += n; r.pending < answerPartBytes {
		return nil
	}
	return r.settle()
}

// settle asks for what has been added.
func (r *answerRoom) settle() error {
	n := r.pending
	r.pending = 0
	if n > 0 && !r.take(n) {
		return errNoRoom
	}
	return nil
}

// metadata asks for a string that stays in memory with its encoded form beside it.
func (r *answerRoom) metadata(v *offsetValue) error {
	if v == nil {
		return nil
	}
	return r.add(2 * int64(len(v.metadata)))
}

// offsetFetch reads the offsets of one group into out.
type offsetFetch struct {
	c    *Coordinator
	ctx  context.Context
	num  uint64 // of the partition in the cold store
	out  *kmsg.OffsetFetchResponseGroup
	room answerRoom
	// pending says that undecided transactions have committed offsets of the group, and that the answer must tell of which partitions.
	pending bool
	// topics say which topic has a name now: what was committed for one that was deleted does not count for the next of that name, also
	// while it is still there.
	topics group.Topics
	val    []byte          // reused
	named  group.TopicInfo // the last topic that was looked up; without an id if there is none

	rule      inheritance
	inherited []inheritedEntry
}

// gone reports whether an offset was committed for a topic that was deleted since. The offset may remain until it
// expires, because a crash empties the queue of deleted topics.
func (f *offsetFetch) gone(topic string, v *offsetValue) bool {
	if f.named.Name != topic {
		f.named = group.TopicInfo{Name: topic}
		if info, found := f.topics.Topic(topic); found {
			f.named.ID = info.ID
		}
	}
	return v.topicID != [16]byte{} && v.topicID != f.named.ID
}

// all reads all offsets of the group.
func (f *offsetFetch) all() error {
	prefix := groupPrefix(spaceOffset, f.out.Group)
	var from []byte
	for more := true; more; {
		if err := f.ctx.Err(); err != nil {
			return err
		}
		var err error
		var keys [][]byte
		from, more, err = f.c.o.Store.ScanBytes(f.num, prefix, from, scanChunk, func(key, val []byte) ([]byte, error) {
			if f.pending {
				keys = append(keys, bytes.Clone(key))
				return nil, nil
			}
			return nil, f.entry(key[len(prefix):], val, false)
		})
		for i := 0; i < len(keys) && err == nil; i++ {
			err = f.look(keys[i], func(val []byte, unstable bool) error {
				if val == nil {
					return nil // removed since
				}
				return f.entry(keys[i][len(prefix):], val, unstable)
			})
		}
		if err == nil {
			err = f.room.settle()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// look calls fn with the value of an offset, nil if there is none, and whether there is a pending one.
func (f *offsetFetch) look(key []byte, fn func(val []byte, unstable bool) error) error {
	unstable := false
	if f.pending {
		// First, so that one which is decided in between is not missed.
		var err error
		if unstable, err = hasEntry(f.c.o.Store, f.num, pendingPrefix(key)); err != nil {
			return err
		}
	}
	val, found, err := f.c.o.Store.GetBytes(f.num, key, f.val[:0])
	if err != nil {
		return err
	}
	if f.val = val; !found {
		val = nil
	}
	return fn(val, unstable)
}

// entry adds an offset of the cold store to the answer; entries come by topic.
func (f *offsetFetch) entry(key, val []byte, unstable bool) error {
	topic, index, err := splitOffsetKey(key)
	if err != nil {
		return err
	}
	v, err := decodeOffset(val)
	if err != nil {
		return f.unreadable(topic, index, err)
	}
	if f.gone(topic, v) {
		return nil
	}
	if n := len(f.out.Topics); n == 0 || f.out.Topics[n-1].Topic != topic {
		if err := f.room.add(OffsetTopicAnswerBytes + 2*int64(len(topic))); err != nil {
			return err
		}
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic = topic
		f.out.Topics = append(f.out.Topics, t)
	}
	if err := f.room.add(OffsetAnswerBytes); err != nil {
		return err
	}
	if err := f.room.metadata(v); err != nil {
		return err
	}
	t := &f.out.Topics[len(f.out.Topics)-1]
	return f.add(t, index, v, unstable)
}

// unreadable returns the error for an offset that cannot be decoded. The fetch must fail: a consumer that receives
// "no offset" resets its position, and skips or repeats records.
func (f *offsetFetch) unreadable(topic string, index int32, err error) error {
	f.c.o.Metrics.BadRecords.Inc()
	return fmt.Errorf("%s-%d: %w", topic, index, err)
}

// some reads the offsets that are asked for.
func (f *offsetFetch) some(req *kmsg.OffsetFetchRequestGroup) error {
	for i := range req.Topics {
		rt := &req.Topics[i]
		if err := f.room.add(OffsetTopicAnswerBytes + int64(len(rt.Topic))); err != nil {
			return err
		}
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic, t.TopicID = rt.Topic, rt.TopicID
		f.out.Topics = append(f.out.Topics, t)
		for indexes := rt.Partitions; len(indexes) > 0; {
			block := indexes[:min(len(indexes), scanChunk)]
			indexes = indexes[len(block):]
			if err := f.block(req.Group, &f.out.Topics[i], block); err != nil {
				return err
			}
		}
	}
	return f.room.settle()
}

// block reads the offsets of some partitions of a topic.
func (f *offsetFetch) block(groupID string, t *kmsg.OffsetFetchResponseGroupTopic, indexes []int32) error {
	if err := f.ctx.Err(); err != nil {
		return err
	}
	if err := f.room.add(int64(len(indexes)) * OffsetAnswerBytes); err != nil {
		return err
	}
	for _, index := range indexes {
		err := f.look(offsetColdKey(groupID, t.Topic, index), func(val []byte, unstable bool) error {
			var v *offsetValue
			if val != nil {
				var err error
				if v, err = decodeOffset(val); err != nil {
					return f.unreadable(t.Topic, index, err)
				}
			}
			if v != nil && (otherTopic(v.topicID, t.TopicID) || f.gone(t.Topic, v)) {
				v = nil
			}
			if err := f.room.metadata(v); err != nil {
				return err
			}
			return f.add(t, index, v, unstable)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// otherTopic says that two ids are both known and not the same (OffsetMetadataManager.isMismatchedTopicId).
func otherTopic(a, b [16]byte) bool {
	none := [16]byte{}
	return a != none && b != none && a != b
}

// noMetadata is what partitions without metadata have in common. Nobody writes to it.
var noMetadata = new(string)

// fetched is the answer for one partition; v is nil when nothing is committed, and unstable says that it may be replaced.
func fetched(index int32, v *offsetValue, unstable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Metadata = index, noMetadata
	if unstable {
		v, p.ErrorCode = nil, kerr.UnstableOffsetCommit.Code
	}
	if v == nil {
		p.Offset, p.LeaderEpoch = -1, -1
		return p
	}
	p.Offset, p.LeaderEpoch = v.offset, v.epoch
	if v.metadata != "" {
		p.Metadata = kmsg.StringPtr(v.metadata) // not a part of v, which would stay with it
	}
	return p
}
