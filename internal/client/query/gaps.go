package query

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file handles ranges of offsets without any batch. An accepted loss leaves one of 2^31 offsets.

func hasNoBatches(resp *kmsg.FetchResponse) bool {
	return !slices.ContainsFunc(resp.Topics, func(t kmsg.FetchResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.FetchResponseTopicPartition) bool {
			return len(p.RecordBatches) > 0
		})
	})
}

// Gap is the range of offsets from From up to, but not including, To at the end of a partition for which the broker has
// no batch. Compaction keeps the header of the last batch, so only a loss leaves such a gap.
type Gap struct{ From, To int64 }

// gapSilences is the number of empty responses in a row that prove a gap. One does not: earlier versions of Ottla
// withhold records without a throttle time if a quota is exceeded by less than a millisecond.
const gapSilences = 3

// skipGaps moves cursors for which fetches keep returning no batch to the end of what is readable. A partition that has
// lost its newest records ends in such a gap. It reports whether it moved any cursor.
func skipGaps(cursors []*cursor, isolation int8) (moved bool) {
	for _, c := range cursors {
		c.silences++
		readable := c.highWatermark
		if isolation == readCommitted {
			readable = c.lastStable
		}
		if to := min(readable, c.end); c.fetched && c.next < to && c.silences >= gapSilences {
			c.gap = Gap{From: c.next, To: to}
			c.next = to
			c.silences = 0
			moved = true
		}
	}
	return moved
}

// gapBefore returns the number of offsets just before end that have no batch. It bisects, and trusts each response, so
// the result must not be used to skip offsets unread.
func (r *reader) gapBefore(ctx context.Context, c *cursor, end int64) int64 {
	low := c.start
	high := end
	for at := end - 1; low < high; at = low + (high-low)/2 {
		empty, known := r.probeEmpty(ctx, c, at, end)
		switch {
		case !known: // The next read reports the error.
			return end - high
		case empty:
			high = at
		default:
			low = at + 1
		}
	}
	return end - high
}

// probeEmpty reports whether no batch has an offset in [from, to).
func (r *reader) probeEmpty(ctx context.Context, c *cursor, from, to int64) (empty, known bool) {
	const baseOffsetBytes = 8
	resp, err := r.request(ctx, route{c.leader, readUncommitted}, 1, &cursor{partition: c.partition, next: from})
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return false, false
	}
	p := &resp.Topics[0].Partitions[0]
	if len(p.RecordBatches) < baseOffsetBytes {
		return true, p.ErrorCode == 0 && resp.ThrottleMillis == 0
	}
	return int64(binary.BigEndian.Uint64(p.RecordBatches)) >= to, true
}
