package collect

import (
	"context"
	"math"
	"slices"
	"sort"

	"ottla/internal/protocol/batch"
)

// Limits on reading __transaction_state or __consumer_offsets.
const (
	// stateLogShare is the percentage of the scan's byte budget that each round plans for one of the two topics. Up to
	// twice as much may be used if batches exceed the fetch size.
	stateLogShare = 5
	// stateLogWindows is the number of fetches per partition and round.
	stateLogWindows     = 8
	stateWindowBytesMin = 8 << 10
	stateWindowBytesMax = 1 << 20
	// stateRecordsMax limits the records that are decoded in one round, or for the history. This bounds the memory for
	// names even if the batches are highly compressed.
	stateRecordsMax = 500_000
)

// A window is the offsets that one fetch returned. It represents the unread offsets around it too.
type window struct {
	from, to    int64
	represented int64 // offsets, including its own
	records     int64
	millis      int64 // the time of its last record, or 0
}

// weight returns how many records of the log each record of w represents. It is 0 if w is nil.
func (w *window) weight() float64 {
	if w == nil {
		return 0
	}
	return float64(w.represented) / float64(w.to-w.from)
}

// windowAt returns the window that contains an offset, or nil.
func (sh *shard) windowAt(offset int64) *window {
	i := sort.Search(len(sh.windows), func(i int) bool { return sh.windows[i].to > offset })
	if i == len(sh.windows) || sh.windows[i].from > offset {
		return nil
	}
	return &sh.windows[i]
}

// sampled reports whether a part of the log was skipped.
func (sh *shard) sampled() bool {
	return slices.ContainsFunc(sh.windows, func(w window) bool { return w.weight() > 1 })
}

// A cursor divides a range of one partition among its remaining fetches. A range that they can cover is read in full.
type cursor struct {
	shard     *shard
	next, end int64
	left      int
	span      int64 // the offsets that a fetch is expected to return
	// If edges is set, the first and the last fetch read the ends of the range. That finds a young leak, however long
	// the log is, but blurs the times.
	edges   bool
	windows []window
}

// place returns the offset of the next fetch, and the end of the offsets that it represents. phase is its position
// among them, from 0 to 1.
func (cur *cursor) place(phase float64) (offset, end int64) {
	size := (cur.end - cur.next) / int64(cur.left)
	if cur.edges && cur.left == 1 {
		phase = 1
	} else if cur.edges { // The end of the log is not typical, so it represents half as much.
		size = int64(float64(cur.end-cur.next) / (float64(cur.left) - 0.5))
	}
	return cur.next + int64(phase*float64(max(size-cur.span, 0))), cur.next + size
}

// sample advances the cursors to their ends. A cursor whose fetch fails stays behind.
func (c *census) sample(ctx context.Context, r *oldReader, cursors []*cursor, bytes int64) {
	active := slices.DeleteFunc(slices.Clone(cursors), func(cur *cursor) bool { return cur.next >= cur.end })
	for len(active) > 0 && c.records < stateRecordsMax {
		work := make([]stretch, len(active))
		ends := make([]int64, len(active))
		for i, cur := range active {
			// Names are spread evenly over the partitions, so each partition reads at another time. The golden ratio
			// varies the distances, which could otherwise coincide with the rhythm of a leak.
			_, jitter := math.Modf(float64(i+cur.left) * math.Phi)
			work[i] = stretch{part: cur.shard.part, most: int32(bytes)}
			work[i].from, ends[i] = cur.place((float64(i) + jitter) / float64(len(active)))
		}
		var more []*cursor
		r.read(ctx, work, func(i int, data []byte) bool {
			cur := active[i]
			w := c.decode(cur.shard, work[i].from, cur.end, data)
			if w.to == w.from {
				return c.records >= stateRecordsMax
			}
			w.represented = max(ends[i], w.to) - cur.next
			cur.windows = append(cur.windows, w)
			cur.next += w.represented
			cur.left--
			if cur.edges {
				cur.span = w.to - w.from
			}
			if cur.next < cur.end {
				more = append(more, cur)
			}
			return true
		})
		active = slices.DeleteFunc(active, func(cur *cursor) bool { return !slices.Contains(more, cur) })
	}
}

// readLog samples each partition up to its current end. In the second round it continues at the end of the first.
//
// The sample decides whether it is safe to request lists from the coordinators. It works for groups and transactional
// ids on every version of Kafka, costs the broker almost no heap, and reveals a list that ACLs have shortened. Without
// READ on the topic, only a short log gets a count: offsets alone are a poor bound, because they grow with every
// commit. ListTransactions with a sample of producer ids would not cover groups, and a producer leak would dilute that
// sample.
func (c *census) readLog(ctx context.Context, s *step) {
	var cursors []*cursor
	for _, sh := range c.shards {
		now := &sh.rounds[s.round]
		if now.end.at.IsZero() {
			continue
		}
		from := sh.part.Start
		if before := &sh.rounds[0]; s.round > 0 && before.read {
			from = max(from, before.end.offset)
		}
		now.read = from >= now.end.offset
		if !now.read && from >= 0 {
			cursors = append(cursors, &cursor{
				shard: sh,
				next:  from,
				end:   now.end.offset,
				left:  stateLogWindows,
				span:  math.MaxInt64,
				edges: true,
			})
		}
	}
	share := min(s.budget.left()/2, s.o.BytesMax*stateLogShare/100)
	c.records = 0
	c.sample(ctx, s.newOldReader(2*share), cursors, windowBytes(share, len(cursors)*stateLogWindows))
	for _, cur := range cursors {
		if n := len(cur.windows); n > 0 {
			// If a cursor has stayed behind, its last window also represents the rest of the range.
			cur.windows[n-1].represented += cur.end - cur.next
			cur.shard.windows = append(cur.shard.windows, cur.windows...)
			cur.shard.rounds[s.round].read = true
		}
	}
}

func windowBytes(budget int64, windows int) int64 {
	share := budget / int64(max(windows, 1))
	return min(max(share, stateWindowBytesMin), stateWindowBytesMax)
}

// decode counts the records of a response from one offset to another, and returns the window of its complete batches.
func (c *census) decode(sh *shard, from, end int64, data []byte) window {
	w := window{from: from, to: from}
	if from != sh.readTo {
		sh.run++
	}
	for w.to < end && c.records < stateRecordsMax {
		b, err := batch.Parse(data)
		if err != nil {
			break
		}
		data = data[b.Size():]
		h := b.Header()
		if h.Control() {
			w.records++
		} else if b, err = unfold(b.Bytes()); err == nil {
			err = b.Records(func(r batch.Record) error {
				c.records++
				if r.Offset >= from && r.Offset < end { // A batch may reach beyond the window.
					afterGap := w.records < r.Offset-from
					c.addRecord(sh, r, h.MaxTimestamp, afterGap)
					w.records++
					w.millis = h.MaxTimestamp
				}
				return nil
			})
		}
		if err != nil {
			break
		}
		w.to = max(w.to, min(h.LastOffset()+1, end))
		sh.recordBytes = h.Size() / int64(max(h.RecordCount, 1))
	}
	sh.readTo = w.to
	c.compacted = c.compacted || w.records < w.to-w.from
	return w
}
