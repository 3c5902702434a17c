package coordinator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/batch"
)

// This file has the rules for committed offsets that are copied from another cluster, along with their topic.

// ErrGroupInUse reports that a group has members or an undecided transactional commit, or is a share group.
var ErrGroupInUse = errors.New("coordinator: the group is in use")

// advanceBytesMax is the size at which AdvanceOffsets starts another batch. It is far below max.message.bytes.
const advanceBytesMax = 128 << 10

// TopicCopy is the state of a topic's copy. It is zero for a topic that was not copied.
type TopicCopy struct {
	Running bool
	Ended   time.Time
}

// CopiedOffset is an offset that a group has committed on another cluster.
type CopiedOffset struct {
	Topic     string
	Partition int32
	Offset    int64
	Metadata  []byte
}

// AdvanceOffsets durably commits those offsets that are above the group's, and whose partition is being copied. It
// waits for the group's shard to load. The checks and the append of each batch are one step of the shard, so no member
// or commit can come between them. After an error, some of the offsets may be committed.
func (c *Coordinator) AdvanceOffsets(ctx context.Context, id string, offsets []CopiedOffset) error {
	if len(id) > groupIDBytesMax {
		return kerr.InvalidGroupID
	}
	s := c.shard(id)
	if s == nil {
		return kerr.ErrorForCode(c.codeNoTopic())
	}
	if _, err := c.host.Enter(ctx, s); err != nil {
		return err
	}
	for len(offsets) > 0 {
		if code := c.overloaded(); code != 0 {
			return kerr.ErrorForCode(code)
		}
		handled, applied, err := s.advance(id, offsets)
		if err != nil {
			return err
		}
		if offsets = offsets[handled:]; applied != nil {
			if _, err := applied.Wait(ctx); err != nil {
				return err
			}
			if applied.code != 0 {
				return kerr.ErrorForCode(applied.code)
			}
		}
	}
	return nil
}

// advance handles a prefix of the offsets, which may be empty. The caller must wait for applied, unless that is nil.
func (s *shard) advance(id string, offsets []CopiedOffset) (handled int, applied *Future, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return 0, nil, kerr.ErrorForCode(code)
	}
	defer s.settleLocked(l, now)
	if err := s.checkUnusedLocked(l); err != nil {
		return 0, nil, err
	}
	records, handled, err := s.advanceRecordsLocked(l, offsets, now)
	if len(records) > 0 {
		l.g.Simple()
		if _, err = s.appendLocked(l, records, now); isFinal(err) {
			s.c.SetOffline(err)
		}
	}
	return handled, l.appliedLocked(), err
}

// checkUnusedLocked must precede the reads of committed offsets, because the queue may concurrently turn a pending
// offset into a committed one.
func (s *shard) checkUnusedLocked(l *live) error {
	inTransaction := func(p *pending) bool { return p.producer != batch.NoProducerID }
	if l.g.MembersCount() > 0 || l.g.Exists() && !l.g.StoresOffsets() || slices.ContainsFunc(l.unapplied, inTransaction) {
		return ErrGroupInUse
	}
	undecided, err := hasEntry(s.c.o.Store, s.mu.P.Num(), groupPrefix(spacePending, l.g.ID()))
	if undecided {
		return ErrGroupInUse
	}
	return err
}

// advanceRecordsLocked stops at the first offset whose current value is not in the cold store yet.
func (s *shard) advanceRecordsLocked(l *live, offsets []CopiedOffset, now time.Time) (records []group.Record, handled int, err error) {
	topics, unapplied, inBatch, bytes := s.c.o.Topics(), l.unappliedOffsets(), map[string]bool{}, 0
	for _, o := range offsets[:min(len(offsets), scanChunk)] {
		key := offsetColdKey(l.g.ID(), o.Topic, o.Partition)
		if _, busy := unapplied[string(key)]; busy || inBatch[string(key)] || bytes >= advanceBytesMax {
			break
		}
		handled++
		t, found := topics.Topic(o.Topic)
		if !found || o.Partition < 0 || o.Partition >= t.Partitions || !s.c.o.CopyOf(o.Topic).Running {
			continue
		}
		current, err := s.committedLocked(key, t.ID)
		if err != nil {
			return nil, 0, err
		}
		if o.Offset <= max(current, -1) {
			continue
		}
		v := offsetValue{offset: o.Offset, epoch: -1, metadata: string(o.Metadata), committed: now.UnixMilli(), expires: -1, topicID: t.ID}
		r := group.Record{Key: offsetRecordKey(l.g.ID(), o.Topic, o.Partition), Value: v.append(nil)}
		records, inBatch[string(key)] = append(records, r), true
		bytes += len(r.Key) + len(r.Value)
	}
	return records, handled, nil
}

// committedLocked returns the offset that the cold store has for a key, or -1 if it has none for this very topic.
func (s *shard) committedLocked(key []byte, topic [16]byte) (int64, error) {
	stored, found, err := s.c.o.Store.GetBytes(s.mu.P.Num(), key, nil)
	if !found || err != nil {
		return -1, err
	}
	v, err := decodeOffset(stored)
	if err != nil || otherTopic(v.topicID, topic) {
		return -1, err
	}
	return v.offset, nil
}

// retentionStart returns the time from which the retention of an offset runs, or false if it must not expire now. A
// group's members are on the source until the copy of their topic ends, so the retention starts no earlier.
func (c *Coordinator) retentionStart(l *live, topic string, v *offsetValue) (from time.Time, mayExpire bool) {
	from, mayExpire = l.g.OffsetsExpireFrom(topic, time.UnixMilli(v.committed))
	copied := c.o.CopyOf(topic)
	if copied.Ended.After(from) {
		from = copied.Ended
	}
	return from, mayExpire && !copied.Running
}
