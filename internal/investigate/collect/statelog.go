package collect

import (
	"context"
	"sync"

	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// Limits on reading __transaction_state or __consumer_offsets. They apply to each of a scan's two sampling rounds.
const (
	// stateLogShare is the percentage of the scan's byte budget that is planned for reading __transaction_state or
	// __consumer_offsets. Up to twice as much may be used if batches exceed the fetch size.
	stateLogShare = 5
	// stateLogWindows is the number of fetches per partition. If they cannot cover the whole log, they are spread
	// across it. It must not exceed the number of bits in name.windows.
	stateLogWindows     = 8
	stateWindowBytesMin = 8 << 10
	stateWindowBytesMax = 1 << 20
	// stateRecordsMax limits the number of records that are decoded. This bounds the memory for ids even if the batches
	// are highly compressed.
	stateRecordsMax = 500_000
)

// window is a run of offsets that was read without a gap.
type window struct {
	// round is the scan's sampling round, 0 or 1. index numbers the partition's windows within that round.
	round, index int
	read         int64 // number of offsets read
	// The window's records are extrapolated to the unread offsets around it. The before field counts those that precede
	// it, and the skipped field those that follow it. A gap between two windows is split equally between them.
	before, skipped int64
}

// weight returns the extrapolation factor: how many records of the log each record read in this window represents.
func (w *window) weight() float64 { return 1 + float64(w.before+w.skipped)/float64(max(w.read, 1)) }

// cursor is the read position in one partition of __transaction_state or __consumer_offsets.
type cursor struct {
	shard     *shard
	next, end int64
	left      int // remaining fetches
	window    *window
}

// readLog reads or samples each partition of the coordinators' topic up to its current end. If the scan has read a
// partition before, it continues at the previous end offset.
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
		if now.read = from >= now.end.offset; !now.read && from >= 0 {
			cursors = append(cursors, &cursor{shard: sh, next: from, end: now.end.offset, left: stateLogWindows})
		}
	}
	share := min(s.budget.left()/2, s.o.BytesMax*stateLogShare/100)
	bytes := share / int64(max(len(cursors), 1)) / stateLogWindows
	bytes = min(max(bytes, stateWindowBytesMin), stateWindowBytesMax)
	limit := s.budget.used().Bytes + 2*share
	c.records = 0
	all := cursors
	for len(cursors) > 0 && s.budget.used().Bytes < limit && c.records < stateRecordsMax && ctx.Err() == nil {
		more, stuck := c.readWindows(ctx, s, cursors, int32(bytes), s.fetchRequestBytes())
		// Retry these partitions one at a time. A broker returns a batch that exceeds the fetch size only for the first
		// partition of a response.
		for i := 0; i < len(stuck) && s.budget.used().Bytes < limit; i++ {
			alone, _ := c.readWindows(ctx, s, stuck[i:i+1], int32(bytes), 0)
			more = append(more, alone...)
		}
		cursors = more
	}
	for _, cur := range all {
		if cur.window != nil {
			cur.window.skipped += max(cur.end-cur.next, 0)
			cur.shard.sampled = cur.shard.sampled || cur.window.skipped > 0
			cur.shard.rounds[s.round].read = true
		}
	}
}

// readWindows fetches once at each cursor. It returns the cursors that have more to read, and those that got no whole
// batch.
func (c *census) readWindows(ctx context.Context, s *step, cursors []*cursor, bytes, requestBytes int32) (more, stuck []*cursor) {
	work := make([]stretch, len(cursors))
	byPart := make(map[*evidence.Partition]*cursor, len(cursors))
	for i, cur := range cursors {
		work[i], byPart[cur.shard.part] = stretch{cur.shard.part, cur.next, bytes}, cur
	}
	var mu sync.Mutex
	perBroker(ctx, s, fetchRequests(work, requestBytes), func(ctx context.Context, broker int32, some []stretch) {
		s.fetch(ctx, broker, some, func(f fetched) {
			mu.Lock()
			defer mu.Unlock()
			cur := byPart[f.part]
			w := cur.window
			if w == nil {
				w = &window{round: s.round}
			} else if w.skipped > 0 {
				w = &window{round: s.round, index: w.index + 1}
			}
			to := c.decode(cur, w, f.records)
			if to == cur.next {
				stuck = append(stuck, cur)
			} else if cur.advance(w, to) {
				more = append(more, cur)
			}
		})
	})
	return more, stuck
}

// advance moves the cursor to the given offset, adds the offsets read to w, and reports whether to fetch again. If the
// remaining fetches cannot cover the rest of the log, it also skips ahead to spread them out.
func (cur *cursor) advance(w *window, to int64) bool {
	if last := cur.window; last != nil && last != w {
		w.before = last.skipped / 2
		last.skipped -= w.before
	}
	span := to - cur.next
	cur.window, cur.next, cur.left = w, to, cur.left-1
	w.read += span
	if cur.left == 0 || to >= cur.end {
		return false
	}
	w.skipped = max((cur.end-to)/int64(cur.left)-span, 0)
	if cur.left > 1 {
		// Vary the gaps between 1/8 and 15/8 of their mean, so that the samples of different partitions cover different
		// periods.
		w.skipped = w.skipped / 8 * int64(1+2*((int(cur.shard.part.Index)+3*cur.left)%8))
	}
	if w.skipped > 0 {
		cur.next += w.skipped
		cur.shard.sampled = true
	}
	return true
}

// decode counts the records of the complete batches in a response, and returns the offset after the last of them.
func (c *census) decode(cur *cursor, w *window, records []byte) int64 {
	to := cur.next
	for to < cur.end && c.records < stateRecordsMax {
		b, err := batch.Parse(records)
		if err != nil {
			break
		}
		records = records[b.Size():]
		h := b.Header()
		if !h.Control() {
			unfolded, err := unfold(b.Bytes())
			if err == nil {
				err = unfolded.Records(func(r batch.Record) error {
					c.records++
					if r.Offset >= cur.next && r.Offset < cur.end { // a batch may reach beyond the window
						c.addRecord(cur.shard, w, r.Key, h.MaxTimestamp, r.Value == nil)
					}
					return nil
				})
			}
			if err != nil {
				break
			}
		}
		to = max(to, min(h.LastOffset()+1, cur.end))
	}
	return to
}
