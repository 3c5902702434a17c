package coordinator

import (
	"bytes"
	"time"

	"ottla/internal/base/timing"
)

const (
	// flushInterval is how often the cold store is made durable: it bounds what a start after a crash reads of the logs.
	flushInterval = time.Minute
)

// flushLoop makes the cold store durable now and then.
func (c *Coordinator) flushLoop() {
	timing.Every(c.ctx, flushInterval, func(time.Time) {
		if c.offline.Load() {
			return
		}
		if err := c.o.Store.Flush(); err != nil && c.ctx.Err() == nil {
			c.log.Warn("failed to flush the consumer group store; will retry", "error", err)
		}
	})
}

// expireLoop removes offsets that expired and groups that have nothing left, as GroupCoordinatorShard.cleanupGroupMetadata does.
func (c *Coordinator) expireLoop() {
	interval := time.Duration(c.o.Offsets.RetentionCheckMillis) * time.Millisecond
	timing.Every(c.ctx, interval, func(time.Time) { c.expire() })
}

func (c *Coordinator) expire() {
	var observe ExpiryObserver
	if c.o.NewExpiryObserver != nil {
		observe = c.o.NewExpiryObserver()
	}
	for _, s := range c.host.All() {
		c.expireShard(s, observe)
	}
}

// sweepEnd is how a walk over the offsets of a shard ended.
type sweepEnd int

const (
	sweepWhole   sweepEnd = iota
	sweepSkipped          // some groups could not be looked at, or some offsets were being changed
	sweepCut              // the rest was not looked at
)

// sweptChunk is what came of a chunk.
type sweptChunk struct {
	next    []byte // nil: that was the last
	removed []coldOffset
	wait    []*Future
	end     sweepEnd
	// unreported has the expired offsets that remain until an ExpiryObserver has received them.
	unreported []coldOffset
}

// coldOffset is one offset as the cold store has it.
type coldOffset struct {
	key   []byte // of the committed offset, also for a pending one
	group string
	topicPartition
	v *offsetValue
}

// sweepGroupLocked looks at some offsets of one group. What is being committed just now is not looked at.
func (s *shard) sweepGroupLocked(offsets []coldOffset, remove func(*live, coldOffset) bool, now time.Time, chunk *sweptChunk) {
	l, code := s.groupLocked(offsets[0].group, now)
	if code != 0 {
		chunk.end = sweepSkipped
		return
	}
	defer s.settleLocked(l, now)
	l.g.Simple()
	touched := l.unappliedOffsets()
	var keys []topicPartition
	var removed []coldOffset
	for _, o := range offsets {
		if !remove(l, o) {
			continue
		}
		if _, busy := touched[string(o.key)]; busy {
			chunk.end = sweepSkipped
			continue
		}
		keys = append(keys, o.topicPartition)
		removed = append(removed, o)
	}
	if len(keys) == 0 {
		return
	}
	if err := s.removeOffsetsLocked(l, keys, now); err != nil {
		s.c.warn("failed to remove committed offsets; will retry", "error", err)
		chunk.end = sweepSkipped
		return
	}
	chunk.removed = append(chunk.removed, removed...)
	if f := l.appliedLocked(); f != nil {
		chunk.wait = append(chunk.wait, f)
	}
}

// offsetsFrom returns a chunk of the offsets whose keys begin with prefix, committed or pending; one that cannot be read is passed over, and if pass is not nil
// those of which it says so. It may also say from which key to go on.
func (c *Coordinator) offsetsFrom(num uint64, prefix, from []byte, pass func(key []byte) (seek []byte, over bool)) (out []coldOffset, next []byte, err error) {
	next, more, err := c.o.Store.ScanBytes(num, prefix, from, scanChunk, func(key, val []byte) ([]byte, error) {
		if key[0] == spacePending {
			key = key[:max(len(key)-producerBytes, 1)]
		}
		if pass != nil {
			if seek, over := pass(key); over {
				return seek, nil
			}
		}
		id, rest, err := splitCold(key)
		if err != nil {
			return nil, err
		}
		topic, partition, err := splitOffsetKey(rest)
		if err != nil {
			return nil, err
		}
		v, err := decodeOffset(val)
		if err != nil {
			c.skipRecord(err, "group", id, "topic", topic, "partition", partition)
			return nil, nil
		}
		key = bytes.Clone(key)
		key[0] = spaceOffset
		out = append(out, coldOffset{key, id, topicPartition{topic, partition}, v})
		return nil, nil
	})
	if !more {
		next = nil
	}
	return out, next, err
}

// removeIfEmptyLocked removes a group without members and offsets (GroupMetadataManager.maybeDeleteGroup). Not ok: it could not be
// looked at, or not be removed.
func (s *shard) removeIfEmptyLocked(id string, now time.Time) (f *Future, ok bool) {
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return nil, false
	}
	defer s.settleLocked(l, now)
	return s.removeEmptyLocked(l, now)
}

// removeEmptyLocked is removeIfEmptyLocked for a group in memory, which the caller must settle.
func (s *shard) removeEmptyLocked(l *live, now time.Time) (f *Future, ok bool) {
	if !l.g.StoresOffsets() || l.g.DeleteAllowed() != 0 {
		return nil, true
	}
	if some, err := s.hasOffsetsLocked(l); some || err != nil {
		return nil, err == nil
	}
	f, code := s.removeGroupLocked(l, now)
	return f, code == 0
}
