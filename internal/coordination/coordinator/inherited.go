package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
)

// An offset is inherited if its group has not committed it since a restore, an import or the end of its topic's copy.
// The group may have been further ahead in the history that was lost, so the start of the log can pass such an offset
// although the group has never lagged. By default, a consumer would then reset to the end, and skip all records.
//
// So OffsetFetch never returns an inherited offset below the start of its log. Lag and lost records still count from
// the original offset. inherited_store.go also stores the raised offsets, for versions that lack this rule.

var errStartUnknown = errors.New("the partition is unavailable, so the start of its log is unknown")

// PartitionID identifies a partition.
type PartitionID struct {
	Topic [16]byte
	Index int32
}

// LogStarts returns the start offsets of distinct partitions in any volume. It omits those that are unavailable.
type LogStarts func(ctx context.Context, partitions []PartitionID) map[PartitionID]int64

const (
	// startWaitMax is how long OffsetFetch fails for an unknown start. It outlasts a takeover, and is shorter than the
	// minute after which a Java client gives up.
	startWaitMax = 30 * time.Second
	// startWaitRetention is how long a wait is remembered after its last request. Its topic may have been deleted.
	startWaitRetention = time.Hour
)

// startWait has the times of the first and the last request that found a partition unavailable.
type startWait struct{ first, last time.Time }

// startWaits limits the waits for unavailable partitions. All groups share the wait for a partition.
type startWaits struct {
	mu    sync.Mutex
	waits map[PartitionID]startWait
}

// isOver begins or continues the wait for a partition, and reports whether it has lasted startWaitMax.
func (s *startWaits) isOver(id PartitionID, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waits == nil {
		s.waits = map[PartitionID]startWait{}
	}
	w, found := s.waits[id]
	if !found {
		w.first = now
	}
	w.last = now
	s.waits[id] = w
	return now.Sub(w.first) >= startWaitMax
}

// end forgets the waits for the given starts, and those that are past their retention.
func (s *startWaits) end(starts map[PartitionID]int64) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.waits, func(id PartitionID, w startWait) bool {
		_, isKnown := starts[id]
		return isKnown || now.Sub(w.last) > startWaitRetention
	})
}

// inheritance applies the rule during one request or scan. It looks up each topic and each start only once.
type inheritance struct {
	coordinator *Coordinator
	mayLoad     bool // see Options.NewLogStarts
	copies      map[string]TopicCopy
	logStarts   LogStarts
	wanted      []PartitionID
	starts      map[PartitionID]int64 // negative if unknown
}

func (h *inheritance) copyOf(topic string) TopicCopy {
	copied, found := h.copies[topic]
	if !found {
		if h.copies == nil {
			h.copies = map[string]TopicCopy{}
		}
		copied = h.coordinator.o.CopyOf(topic)
		h.copies[topic] = copied
	}
	return copied
}

// since returns the time of the last event that has left inherited offsets in a topic, in milliseconds, or 0.
func (h *inheritance) since(topic string) int64 {
	return max(h.coordinator.o.Offsets.Restored.UnixMilli(), h.copyOf(topic).Ended.UnixMilli(), 0)
}

// want reports whether an offset is inherited. If so, the next call of readStarts reads the start of its partition.
func (h *inheritance) want(topics group.Topics, at topicPartition, v *offsetValue) (PartitionID, bool) {
	isInherited := v.copied || v.committed < h.since(at.topic)
	if !isInherited || v.offset < 0 {
		return PartitionID{}, false
	}
	t, found := topics.Topic(at.topic)
	if !found || otherTopic(v.topicID, t.ID) || at.partition < 0 || at.partition >= t.Partitions {
		return PartitionID{}, false
	}
	if h.starts == nil {
		h.starts = map[PartitionID]int64{}
		h.logStarts = h.coordinator.o.NewLogStarts(h.mayLoad)
	}
	id := PartitionID{t.ID, at.partition}
	if _, known := h.starts[id]; !known {
		h.starts[id] = -1
		h.wanted = append(h.wanted, id)
	}
	return id, true
}

// readStarts may call other brokers, so the caller must hold no lock.
func (h *inheritance) readStarts(ctx context.Context) {
	if len(h.wanted) > 0 {
		starts := h.logStarts(ctx, h.wanted)
		h.coordinator.startWaits.end(starts)
		maps.Copy(h.starts, starts)
		h.wanted = nil
	}
}

// raisedTo returns the value of an inherited offset in a log with the given start. The time of the commit is
// unchanged, so the offset remains inherited, and expires no later.
func (v offsetValue) raisedTo(start int64) *offsetValue {
	original := v.original()
	v.offset = max(original, start)
	v.raisedBy = v.offset - original
	v.end = 0
	if v.raisedBy > 0 { // The epoch and the metadata describe another offset.
		v.epoch = -1
		v.metadata = ""
	}
	return &v
}

// inheritedEntry is an inherited offset in a response to OffsetFetch.
type inheritedEntry struct {
	topic, partition int // indexes into the response
	id               PartitionID
	value            *offsetValue
}

// add adds a partition to t, which must be the last topic of the response. The other arguments are those of fetched.
func (f *offsetFetch) add(t *kmsg.OffsetFetchResponseGroupTopic, index int32, v *offsetValue, unstable bool) error {
	t.Partitions = append(t.Partitions, fetched(index, v, unstable))
	if v == nil || unstable {
		return nil
	}
	id, isInherited := f.rule.want(f.topics, topicPartition{t.Topic, index}, v)
	if !isInherited {
		return nil
	}
	f.inherited = append(f.inherited, inheritedEntry{len(f.out.Topics) - 1, len(t.Partitions) - 1, id, v})
	return f.room.add(inheritedEntryBytes)
}

// inheritedEntryBytes is the memory of an inheritedEntry, with its value and the request for its start.
const inheritedEntryBytes = 384

// raiseInherited applies the rule to a complete response. It fails if a start is unknown, so that the client retries.
// That also stalls the consumer's healthy partitions, so after startWaitMax the response keeps the stored offset.
func (f *offsetFetch) raiseInherited() (err error) {
	f.rule.readStarts(f.ctx)
	for _, e := range f.inherited {
		t := &f.out.Topics[e.topic]
		start := f.rule.starts[e.id]
		switch {
		case start >= 0:
			t.Partitions[e.partition] = fetched(e.id.Index, e.value.raisedTo(start), false)
		case f.c.startWaits.isOver(e.id, time.Now()):
			f.c.warn("returning a committed offset that may be below the start of its unavailable partition",
				"group", f.out.Group, "topic", t.Topic, "partition", e.id.Index)
		default: // The loop continues, so that all waits begin together.
			err = fmt.Errorf("%s-%d: %w", t.Topic, e.id.Index, errStartUnknown)
		}
	}
	return err
}

// removeRestoredMembersLocked removes the members of a loaded group if they were assigned their partitions before the
// last restore. They may still run, at positions in the lost history. Their commits now fail, so they join again and
// fetch their offsets. Any later member has a later assignment, so this needs no mark to happen only once.
func (s *shard) removeRestoredMembersLocked(l *live, now time.Time) {
	assigned := l.g.AssignedAt()
	if assigned > 0 && assigned < s.c.o.Offsets.Restored.UnixMilli() {
		l.g.RemoveMembers(now, s.c.o.Topics(), &s.mu.out)
		s.settleLocked(l, now)
	}
}
