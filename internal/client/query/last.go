package query

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Not every offset has a visible record, because of markers, aborted transactions and compaction. The last records of a
// partition are therefore found by reading windows of offsets, from the end backwards, until enough were seen.

const (
	// windowMax limits the growth of the offset range that is read in one step of the backward search for a partition's
	// last records. A wider range would waste reads if it reached a part of the log that is dense with records.
	windowMax = 1 << 20
	// skippedMax limits the backward search for a partition's last records. The search stops when the number of skipped
	// transaction markers and uncommitted records reaches skippedMax plus the number of records requested.
	skippedMax = 2_000_000
)

// Last returns the offset from which a consumer must read to get the last n records of each partition. The map ends
// specifies the partitions and their end offsets. For a partition with fewer than n records, reading from the result
// yields all of them. If uncommitted is set, records of open and aborted transactions are counted too.
func (c *Client) Last(
	ctx context.Context, topic string, ends map[int32]int64, n int64, uncommitted bool,
) (map[int32]int64, error) {
	var problem error
	r := &reading{Read: Read{Topic: topic, From: FromNewest, Uncommitted: uncommitted}, counting: true}
	r.reader = reader{
		client:         c,
		ignoreOutcomes: uncommitted,
		bytesEach:      1 << 20,
		record:         r.visit,
		problem:        func(err error) { problem = err },
	}
	if err := r.open(ctx, func(partition int32) bool { _, wanted := ends[partition]; return wanted }); err != nil {
		return nil, err
	}
	out := make(map[int32]int64, len(ends))
	for partition, end := range ends {
		out[partition] = end
	}
	all := r.cursors
	r.cursors = nil
	for _, c := range all {
		c.end = ends[c.partition]
		if n > c.end-c.next {
			out[c.partition] = min(c.next, c.end)
		} else if n > 0 {
			r.cursors = append(r.cursors, c)
		}
	}
	r.track(n, n)
	if err := r.sweep(ctx); err != nil {
		return nil, err
	}
	r.cursors = nil
	for _, c := range r.all {
		switch {
		case c.seen > n: // Too many records were found. Reread the oldest range to locate the first one needed.
			c.next = c.from
			c.seen -= n
			r.cursors = append(r.cursors, c)
		case c.seen < n && c.partial:
			return nil, fmt.Errorf("partition %d: found only %d records after searching back to offset %d; stopped after skipping %d markers and aborted records",
				c.partition, c.seen, c.from, r.skipped)
		case c.seen > 0:
			out[c.partition] = c.from
		}
	}
	r.record = r.skipSurplus(out)
	if err := r.run(ctx); err != nil {
		return nil, err
	}
	return out, problem
}

// Exhausted returns those partitions of ends that have no record from their offset in next up to their end, each
// with the gap in which it ends, or an empty one. If uncommitted is set, records of open and aborted transactions count
// too.
func (c *Client) Exhausted(
	ctx context.Context, topic string, next, ends map[int32]int64, uncommitted bool,
) (map[int32]Gap, error) {
	var problem error
	hasRecord := map[int32]bool{}
	cursors := map[int32]*cursor{}
	r := &reading{Read: Read{Topic: topic, Uncommitted: uncommitted}, counting: true}
	r.reader = reader{
		client:         c,
		ignoreOutcomes: uncommitted,
		bytesEach:      1 << 20,
		problem:        func(err error) { problem = err },
	}
	r.record = func(record *kgo.Record, outcome Outcome) bool {
		if r.shows(outcome) {
			hasRecord[record.Partition] = true
			cursors[record.Partition].end = record.Offset
		}
		return true
	}
	if err := r.open(ctx, func(partition int32) bool { _, wanted := ends[partition]; return wanted }); err != nil {
		return nil, err
	}
	for _, c := range r.cursors {
		c.start = c.next
		c.next = max(next[c.partition], c.start)
		c.end = ends[c.partition]
		cursors[c.partition] = c
	}
	if err := r.run(ctx); err != nil {
		return nil, err
	}
	out := map[int32]Gap{}
	for partition, c := range cursors {
		if hasRecord[partition] {
			continue
		}
		if c.gap.From < c.gap.To { // The read may have started inside it.
			c.gap.From -= r.gapBefore(ctx, c, c.gap.From)
		}
		out[partition] = c.gap
	}
	return out, problem
}

// track prepares a read that needs a fixed number of records from every partition. The first argument is that number. A
// read of the newest records starts near the end of each partition; the second argument is the distance from the end,
// in offsets.
func (r *reading) track(each, window int64) {
	r.each = each
	r.all = make(map[int32]*cursor, len(r.cursors))
	for _, c := range r.cursors {
		c.start = c.next
		c.top = c.end
		if r.Backward() && window < c.end-c.next {
			c.next = c.end - window
			c.partial = true
		}
		c.from = c.next
		r.all[c.partition] = c
	}
}

// sweep reads each cursor's range of offsets, and then continues with earlier ranges until it has found enough records.
func (r *reading) sweep(ctx context.Context) error {
	err := r.run(ctx)
	for err == nil && r.widen(ctx) {
		err = r.run(ctx)
	}
	return err
}

// widen moves each cursor that has found too few records back to the range of offsets before the one that it has just
// read. It reports whether it moved any cursor.
func (r *reading) widen(ctx context.Context) bool {
	r.cursors = nil
	for _, c := range r.all {
		if !r.Backward() || !c.partial || c.seen >= r.each || r.hasSkippedTooMany() {
			continue
		}
		read := c.end - c.from - c.empty
		found := c.seen - c.seenBefore
		missing := r.each - c.seen
		width := 4 * min(read, windowMax/4)
		// Choose how many offsets to read next, assuming that earlier offsets have a similar density of records.
		if found > 0 {
			width = int64(min(float64(width), 2*float64(missing)*float64(read)/float64(found)))
		}
		c.empty = 0
		if c.gap.From == c.from || (found == 0 && width == windowMax) {
			c.empty = r.gapBefore(ctx, c, c.from)
		}
		if c.empty > 0 { // The records before a gap may be dense.
			width = missing
		}
		last := c.from - c.empty
		c.end = c.from
		c.from = last - min(last-c.start, max(width, missing))
		c.next = c.from
		c.partial = c.from > c.start
		c.seenBefore = c.seen
		c.rank = math.MinInt64
		c.rankMax = c.lowestRank
		r.cursors = append(r.cursors, c)
		r.at.Total += c.end - c.from
	}
	return len(r.cursors) > 0
}

// hasSkippedTooMany reports whether a backward search has reached the limit that skippedMax describes.
func (r *reading) hasSkippedTooMany() bool {
	return (r.skipped-skippedMax)/int64(len(r.all)) >= r.each
}

// rewind first scans each partition backwards, without reporting records, to find an offset that has enough records
// after it. It then resets the cursors to read forward from those offsets.
func (r *reading) rewind(ctx context.Context) error {
	r.cursors = nil
	r.counting = true
	for _, c := range r.all {
		if c.partial {
			r.cursors = append(r.cursors, c)
		}
	}
	err := r.sweep(ctx)
	r.cursors = nil
	r.counting = false
	for _, c := range r.all {
		c.next = c.from
		c.end = c.top
		c.seen = 0
		r.cursors = append(r.cursors, c)
	}
	return err
}

// skipSurplus returns a record callback that skips the first cursor.seen records of each partition, and stores the
// offset of the next record in out.
func (r *reading) skipSurplus(out map[int32]int64) func(*kgo.Record, Outcome) bool {
	return func(record *kgo.Record, outcome Outcome) bool {
		c := r.all[record.Partition]
		if r.shows(outcome) {
			c.seen--
			if c.seen < 0 {
				out[c.partition] = record.Offset
				c.end = record.Offset
			}
		}
		return true
	}
}
