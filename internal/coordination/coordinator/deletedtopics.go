package coordinator

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/storage/coldstate"
)

const (
	// DeletedTopicsMax limits the deleted topics that are queued for removal of their committed offsets. The offsets of
	// any further topics remain until they expire.
	DeletedTopicsMax = 100_000
	// sweepRetryInterval is the delay before an incomplete removal of offsets is retried.
	sweepRetryInterval = 5 * time.Second
	// After a scan of the offsets, deleteLoop pauses for sweepPauseFactor times the scan's duration, up to
	// sweepPauseMax. Topics deleted during the pause share the next scan. This holds scans to about a tenth of a core,
	// however often topics are deleted.
	sweepPauseFactor = 10
	sweepPauseMax    = 5 * time.Second
	// seekAfter tunes the scan for committed offsets of deleted topics. After this many consecutive offsets of other
	// topics, the scan seeks to the next deleted topic. It does not seek sooner, because a seek costs as much as
	// reading several keys.
	seekAfter = 16
)

// deletedTopic is a topic whose offsets are to be removed.
type deletedTopic struct {
	id [16]byte
	at time.Time
}

// deletedTopics is the queue of topics that deleteLoop has yet to process.
type deletedTopics struct {
	wake chan struct{}
	mu   struct {
		sync.Mutex
		byName map[string][]deletedTopic
		count  int
	}
}

func newDeletedTopics() *deletedTopics {
	d := &deletedTopics{wake: make(chan struct{}, 1)}
	d.mu.byName = map[string][]deletedTopic{}
	return d
}

// TopicDeleted schedules the background removal of a topic's committed offsets, as Kafka does in
// OffsetMetadataManager.onPartitionsDeleted. Offsets of a newer topic with the same name are kept.
func (c *Coordinator) TopicDeleted(name string, id [16]byte) {
	if name == Topic {
		c.topicChanged()
	}
	d := c.deleted
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.count >= DeletedTopicsMax {
		return
	}
	d.mu.byName[name] = append(d.mu.byName[name], deletedTopic{id, time.Now()})
	d.mu.count++
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// take returns the topics that were deleted since the last call.
func (d *deletedTopics) take() *goneTopics {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := &goneTopics{d.mu.byName, newTopicFilter(maps.Keys(d.mu.byName))}
	d.mu.byName = map[string][]deletedTopic{}
	d.mu.count = 0
	return g
}

// deleteLoop removes the offsets of deleted topics. One scan of the cold store handles all topics deleted since the
// previous scan.
func (c *Coordinator) deleteLoop() {
	for {
		select {
		case <-c.deleted.wake:
		case <-c.ctx.Done():
			return
		}
		gone := c.deleted.take()
		began := time.Now()
		for _, s := range c.host.All() {
			// The scan reads the cold store, and would miss the commits that are still queued.
			s.awaitApplied()
			for s.removeGone(gone) != sweepWhole {
				_, hosted := c.host.At(s.Base().Index)
				if !hosted || c.offline.Load() || !timing.Sleep(c.ctx, sweepRetryInterval) {
					break
				}
			}
		}
		if !timing.Sleep(c.ctx, min(sweepPauseFactor*time.Since(began), sweepPauseMax)) {
			return
		}
	}
}

// awaitApplied waits until all group records appended before the call have been applied to the cold store, or have
// failed. A scan of the cold store would miss records that are still queued.
func (s *shard) awaitApplied() {
	var wait []*Future
	s.mu.Lock()
	for _, l := range s.mu.groups {
		if f := l.appliedLocked(); f != nil {
			wait = append(wait, f)
		}
	}
	s.mu.Unlock()
	for _, f := range wait {
		if _, err := waitCode(s.c.ctx, f); err != nil {
			return // the coordinator is closing
		}
	}
}

// removeGone removes the offsets of deleted topics from a shard. It removes the pending offsets of open transactions
// first, because they can become committed offsets during the scan.
func (s *shard) removeGone(gone *goneTopics) sweepEnd {
	end := s.removeGoneOf(spacePending, gone)
	if end == sweepCut {
		return end
	}
	return max(end, s.removeGoneOf(spaceOffset, gone))
}

// removeGoneOf removes the offsets of deleted topics from one key space, in chunks. After each chunk, it releases the
// shard's lock and waits until the removals are durable.
func (s *shard) removeGoneOf(space byte, gone *goneTopics) sweepEnd {
	end := sweepWhole
	var from []byte
	for more := true; more; {
		chunk := s.removeGoneChunk(space, gone, from)
		if chunk.end == sweepCut || !s.await(chunk.wait) {
			return sweepCut
		}
		s.c.o.Metrics.OffsetsDeleted.Add(float64(len(chunk.removed)))
		end = max(end, chunk.end)
		from = chunk.next
		more = from != nil
	}
	return end
}

func (s *shard) removeGoneChunk(space byte, gone *goneTopics, from []byte) (chunk sweptChunk) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.enterLocked() != 0 {
		return sweptChunk{end: sweepCut}
	}
	num := s.mu.P.Num()
	offsets, next, err := s.c.offsetsFrom(num, []byte{space}, from, gone.skip)
	offsets = slices.DeleteFunc(offsets, func(o coldOffset) bool {
		return !belongsToDeleted(gone.byName[o.topic], o.v)
	})
	if space == spacePending && err == nil {
		offsets, err = s.c.uncommitted(num, offsets)
	}
	if err != nil {
		s.c.warn("failed to read committed offsets", "error", err)
		return sweptChunk{end: sweepCut}
	}
	chunk.next = next
	// The offsets of a group are adjacent, and are removed together.
	for len(offsets) > 0 {
		n := 1
		for n < len(offsets) && offsets[n].group == offsets[0].group {
			n++
		}
		s.sweepGroupLocked(offsets[:n], func(*live, coldOffset) bool { return true }, now, &chunk)
		offsets = offsets[n:]
	}
	return chunk
}

// uncommitted returns the pending transactional offsets whose key (group, topic and partition) has no committed offset,
// at most one per key. Only these are safe to remove. For any other key, the tombstone would also remove the committed
// offset, which may belong to a newer topic with the same name.
func (c *Coordinator) uncommitted(num uint64, pending []coldOffset) (out []coldOffset, err error) {
	for i, o := range pending {
		if i > 0 && bytes.Equal(pending[i-1].key, o.key) {
			continue // this key was already handled for another producer's pending offset
		}
		committed, err := hasEntry(c.o.Store, num, o.key)
		if err != nil {
			return nil, err
		}
		if !committed {
			out = append(out, o)
		}
	}
	return out, nil
}

// belongsToDeleted reports whether an offset belongs to one of the deleted topics. It compares topic ids or, if the
// offset has none, the commit time with the deletion time.
func belongsToDeleted(gone []deletedTopic, v *offsetValue) bool {
	for _, t := range gone {
		if v.topicID == t.id || (v.topicID == [16]byte{} && v.committed <= t.at.UnixMilli()) {
			return true
		}
	}
	return false
}

// goneTopics is the set of deleted topics that one scan searches for. The scan does not load unaffected groups.
type goneTopics struct {
	byName map[string][]deletedTopic
	topicFilter
}

// topicFilter limits a scan of offsets to a set of topics. It seeks past long runs of the offsets of other topics.
type topicFilter struct {
	keys    [][]byte // the topic names, encoded as in offset keys and sorted
	skipped int      // number of consecutive offsets of other topics
}

func newTopicFilter(names iter.Seq[string]) (f topicFilter) {
	for name := range names {
		f.keys = append(f.keys, appendTopic(nil, name))
	}
	slices.SortFunc(f.keys, bytes.Compare)
	return f
}

// skip reports whether key belongs to a topic that is not in the set. If so, seek is the key at which the scan should
// resume, or nil to continue with the next key.
func (g *topicFilter) skip(key []byte) (seek []byte, other bool) {
	topic, ok := topicInKey(key)
	if !ok {
		return nil, false // the caller reports the malformed key when it parses it
	}
	i, found := slices.BinarySearchFunc(g.keys, topic, bytes.Compare)
	if found {
		g.skipped = 0
		return nil, false
	}
	g.skipped++
	if g.skipped < seekAfter {
		return nil, true
	}
	g.skipped = 0
	group := key[:len(key)-partitionBytes-len(topic)]
	if i == len(g.keys) {
		return coldstate.AfterPrefix(group), true
	}
	return slices.Concat(group, g.keys[i]), true
}
