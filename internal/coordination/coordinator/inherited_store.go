package coordinator

import (
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/coordination/group"
)

// This file stores the offsets that the rule of inherited.go raises. OffsetFetch needs them only for a partition that
// remains unavailable.

const (
	// raisePauseMin is the shortest time between two sweeps.
	raisePauseMin = 5 * time.Second
	// Each offset and each lookup of starts lengthens the pause, which keeps the sweeps below 1% of a core.
	raisePausePerOffset = 200 * time.Microsecond
	raisePausePerLookup = 200 * time.Millisecond
)

// raiseSweep is one scan of all offsets.
type raiseSweep struct {
	inheritance
	pause     time.Duration // until the next sweep
	isLastOne bool          // it has read all offsets, and none of them is inherited
}

// raiseLoop sweeps while inherited offsets may exist. Only a change of the topics can add some.
func (c *Coordinator) raiseLoop() {
	var settled uint64 // the revision of the topics at which there were none
	pause := raisePauseMin
	for timing.Sleep(c.ctx, pause) {
		topics := c.o.Topics()
		if topics.Revision() == settled {
			continue
		}
		sweep := raiseSweep{inheritance: inheritance{coordinator: c}, pause: raisePauseMin, isLastOne: true}
		if sweep.hasEvent(topics) {
			for _, s := range c.host.All() {
				sweep.raiseShard(s, topics)
			}
		}
		pause = sweep.pause
		if sweep.isLastOne {
			settled = topics.Revision()
		}
	}
}

// hasEvent reports whether any topic has had a restore, an import or the end of a copy.
func (w *raiseSweep) hasEvent(topics group.Topics) (found bool) {
	topics.Names(func(name string) bool {
		found = w.since(name) > 0
		return !found
	})
	return found
}

// raiseShard leaves to the next sweep all that fails. The cold store and the log report their own errors.
func (w *raiseSweep) raiseShard(s *shard, topics group.Topics) {
	c := w.coordinator
	num, loaded := s.loadedNum()
	var from []byte
	for loaded && c.ctx.Err() == nil && c.overloaded() == 0 {
		offsets, next, err := c.offsetsFrom(num, []byte{spaceOffset}, from, nil)
		if err != nil {
			break
		}
		w.raiseChunk(s, topics, offsets)
		if next == nil {
			return
		}
		from = next
	}
	w.isLastOne = false
}

// inheritedOffset is a stored offset with its partition.
type inheritedOffset struct {
	coldOffset
	id PartitionID
}

func (w *raiseSweep) raiseChunk(s *shard, topics group.Topics, offsets []coldOffset) {
	var inherited []inheritedOffset
	for _, o := range offsets {
		w.pause += raisePausePerOffset
		if w.copyOf(o.topic).Running { // The copy compares its stored offsets with those of the source.
			continue
		}
		if id, isInherited := w.want(topics, o.topicPartition, o.v); isInherited {
			inherited = append(inherited, inheritedOffset{o, id})
			w.isLastOne = false
		}
	}
	if len(w.wanted) > 0 {
		w.pause += raisePausePerLookup
	}
	w.readStarts(s.c.ctx)
	outdated := map[string][]inheritedOffset{}
	for _, o := range inherited {
		if o.v.offset < w.starts[o.id] {
			outdated[o.group] = append(outdated[o.group], o)
		}
	}
	var applied []*Future
	for id, list := range outdated {
		if f := s.storeRaised(id, list, w.starts); f != nil {
			applied = append(applied, f)
		}
	}
	s.await(applied)
}

// storeRaised raises those offsets of a group that no client has changed since they were read. It returns nil if it
// has appended nothing.
func (s *shard) storeRaised(id string, offsets []inheritedOffset, starts map[PartitionID]int64) *Future {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return nil
	}
	defer s.settleLocked(l, now)
	unapplied := l.unappliedOffsets()
	var records []group.Record
	bytes := 0
	for _, o := range offsets {
		_, busy := unapplied[string(o.key)]
		if busy || bytes >= followBytesMax || !s.isUnchangedLocked(o) {
			continue
		}
		r := group.Record{Key: offsetRecordKey(id, o.topic, o.partition), Value: o.v.raisedTo(starts[o.id]).encode()}
		records = append(records, r)
		bytes += len(r.Key) + len(r.Value)
	}
	if len(records) == 0 {
		return nil
	}
	l.g.Simple()
	if _, err := s.appendLocked(l, records, now); isFinal(err) {
		s.c.SetOffline(err)
	}
	return l.appliedLocked()
}

// isUnchangedLocked reports whether the cold store still has an offset, and no transaction has committed another. The
// later record wins, so a raised offset would undo that commit. The order of the reads is as for checkUnusedLocked.
func (s *shard) isUnchangedLocked(o inheritedOffset) bool {
	undecided, err := hasEntry(s.c.o.Store, s.mu.P.Num(), pendingPrefix(o.key))
	if undecided || err != nil {
		return false
	}
	current, err := s.committedLocked(o.key, o.id.Topic)
	return err == nil && current == *o.v
}
