package query

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A page holds all matching records of one range of offsets from each partition, and its neighbors start where these
// ranges end. So pages neither skip nor repeat a record, whatever the timestamps are. Timestamps only decide how the
// partitions are interleaved, through a rank that never decreases within a partition.

// lateMax is how many offsets after the end of a time range one page checks, across all partitions, for records that
// were written late. Brokers can find the first record after a time, but not the last one before it.
const lateMax = 20_000

// Boundary separates two pages. For each partition of the read, in ascending order, it has the first offset on the
// newer side, or Unknown if the partition has been unavailable since the first page.
type Boundary []int64

// extent is the part of a partition that a read and its neighboring pages cover.
type extent struct {
	partition  int32
	start, end int64 // both are Unknown if the partition is unavailable
	origin     int64 // the offset at which this page starts, in its direction
	horizon    int64 // the end of the offsets that this page may read; before end only because of lateMax
}

// Backward reports whether the read looks for the last records of its range instead of the first.
func (q *Read) Backward() bool { return q.Before != nil || (q.After == nil && q.From == FromNewest) }

// inRange reports whether the record's timestamp is within the time range of the read.
func (q *Read) inRange(r *kgo.Record) bool {
	return (q.From != FromTime || !r.Timestamp.Before(q.Time)) && (q.Until.IsZero() || r.Timestamp.Before(q.Until))
}

// open creates a cursor for each wanted partition that has something to read.
func (r *reading) open(ctx context.Context, wanted func(partition int32) bool) (err error) {
	if r.topic, err = r.client.Topic(ctx, r.Topic); err != nil {
		return err
	}
	r.at.Partitions = len(r.topic.Partitions)
	partitions := slices.DeleteFunc(partitionsOf(r.topic), func(p TopicPartition) bool { return !wanted(p.Partition) })
	if len(partitions) == 0 {
		return fmt.Errorf("the topic has no partition %d: %w",
			max(r.Partition, r.FirstPartition), kerr.UnknownTopicOrPartition)
	}
	times := []int64{atStart, atEnd}
	if r.From == FromTime {
		times[0] = max(r.Time.UnixMilli(), 0)
	}
	if !r.Until.IsZero() && r.Sorts() {
		times = append(times, max(r.Until.UnixMilli(), 0))
	}
	var offsets [3]map[TopicPartition]int64
	for i, at := range times {
		var errs []error
		if offsets[i], errs, err = r.client.offsets(ctx, partitions, at, readUncommitted); err != nil {
			return err
		}
		for _, err := range errs {
			r.problem(err)
		}
	}
	for i, p := range partitions {
		e := extent{p.Partition, Unknown, Unknown, r.requestedOrigin(i), Unknown}
		if start, listed := offsets[0][p]; listed && known(offsets[1], p) >= 0 {
			e.start = start
			e.end = offsets[1][p]
			if start < 0 { // All records are older than the range.
				e.start = e.end
			}
			r.place(&e, known(offsets[2], p), int64(lateMax/len(partitions)+1))
		}
		r.extents = append(r.extents, e)
	}
	return nil
}

// requestedOrigin returns the offset that the read's boundary has for its i-th partition, or Unknown.
func (q *Read) requestedOrigin(i int) int64 {
	boundary := q.Before
	if boundary == nil {
		boundary = q.After
	}
	if boundary == nil {
		return Unknown
	} else if i >= len(boundary) { // The partition was added later, so all its records are newer.
		return 0
	}
	return boundary[i]
}

// place completes an extent, and creates its cursor. until is the offset of the first record after the time range, or
// Unknown. late is the partition's share of lateMax.
func (r *reading) place(e *extent, until, late int64) {
	first := e.start
	if r.From == FromOffset {
		first = min(max(first, r.Offset), e.end)
	}
	if r.Match != nil { // The pages of a search cover the same records as its download.
		e.start = first
	}
	e.horizon = e.end
	if until >= 0 {
		e.horizon = min(e.end, add(max(until, first, e.origin), late))
	}
	if e.origin < 0 {
		e.origin = first
		if r.From == FromNewest {
			e.origin = e.horizon
		}
	}
	e.origin = min(max(e.origin, e.start), e.end)
	c := &cursor{
		partition:  e.partition,
		leader:     r.topic.Partitions[e.partition].Leader,
		next:       e.origin,
		end:        e.horizon,
		rank:       math.MinInt64,
		lowestRank: math.MaxInt64,
		rankMax:    math.MaxInt64,
	}
	if r.From == FromLive {
		c.next = e.end
		c.end = math.MaxInt64
	} else if r.Backward() {
		c.next = e.start
		c.end = e.origin
	}
	if c.next < c.end {
		r.cursors = append(r.cursors, c)
	}
}

// sortKey orders the records of a page.
type sortKey struct {
	rank      int64
	partition int32
	offset    int64
}

func (a sortKey) compare(b sortKey) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
}

// advance returns the key of the cursor's next record. Its rank is the latest timestamp so far.
func (c *cursor) advance(r *kgo.Record) sortKey {
	c.rank = min(max(c.rank, r.Timestamp.UnixMilli()), c.rankMax)
	c.lowestRank = min(c.lowestRank, c.rank)
	return sortKey{c.rank, r.Partition, r.Offset}
}

// keep inserts a record into the page, and evicts the farthest one if the page is full.
func (r *reading) keep(record *kgo.Record, outcome Outcome) {
	key := r.all[record.Partition].advance(record)
	at, _ := slices.BinarySearchFunc(r.kept, key, func(a *Record, b sortKey) int {
		if r.Backward() {
			return b.compare(a.key)
		}
		return a.key.compare(b)
	})
	if at == r.Limit {
		r.exclude(key)
		return
	}
	if len(r.kept) == r.Limit {
		r.exclude(r.kept[r.Limit-1].key)
		r.kept = r.kept[:r.Limit-1]
	}
	r.kept = slices.Insert(r.kept, at, clip(record))
	r.kept[at].Outcome = outcome
	r.kept[at].key = key
}

// exclude leaves a record, and the rest of its partition in the direction of the read, to the next page.
func (r *reading) exclude(key sortKey) {
	c := r.all[key.partition]
	if r.Backward() {
		c.excluded = max(c.excluded, key.offset+1)
	} else {
		c.end = min(c.end, key.offset)
	}
}

// settled returns how many of the kept records have their final place, so that a search can report them early.
func (r *reading) settled() int {
	if r.Backward() || r.From == FromNewest || r.InLogOrder {
		return 0
	}
	n := len(r.kept)
	for _, c := range r.cursors {
		for n > 0 && c.next < c.end && r.kept[n-1].key.compare(sortKey{c.rank, c.partition, c.next}) > 0 {
			n--
		}
	}
	return n
}

// findNeighbors sets the boundaries to the older and the newer page, after a complete read.
func (r *reading) findNeighbors() {
	older := make(Boundary, len(r.extents))
	newer := make(Boundary, len(r.extents))
	for i, e := range r.extents {
		older[i] = e.origin
		newer[i] = e.origin
		if c := r.all[e.partition]; c != nil && r.Backward() {
			older[i] = max(c.from, c.excluded)
		} else if c != nil {
			newer[i] = c.end
		}
		// Both are shared with r.at, and are complete only after the last partition.
		if older[i] > e.start {
			r.at.Older = older
		}
		if newer[i] < e.end {
			r.at.Newer = newer
			r.at.LateUnchecked = r.at.LateUnchecked || newer[i] == e.horizon
		}
	}
}
