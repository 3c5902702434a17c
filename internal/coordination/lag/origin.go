package lag

import (
	"context"
	"time"

	"ottla/internal/storage/partition"
)

// A group may have no commit in a partition because it has started at the end, and has received nothing: librdkafka
// then commits nothing. So the lag there counts from an origin, the first offset that arrived after the group began.
// Whether the group has read the offsets before it is unknown.
//
// The origin is looked up by time at the first measurement, and is then kept. So later records count whatever their
// timestamps are, and later commits do not move it.

// findOrigin sets Position to the first offset with a timestamp from Since on, or to the end. It reports whether it has
// succeeded, and otherwise the outcome of the probe.
func (p *Probe) findOrigin(ctx context.Context, log *partition.Partition) (failure Outcome, found bool) {
	b, err := log.Backlog(ctx, 0, partition.Search{}, false) // only for Start and End; it reads no log
	if err != nil || p.KeepClosed || ctx.Err() != nil {
		return Unavailable, false
	}
	if b.Start == b.End {
		p.Position = b.End
		return Measured, true
	}
	began := time.Now()
	first, hit, err := log.OffsetForTimestamp(ctx, p.Since)
	if err != nil {
		if outcomeOf(ctx, err, time.Since(began) >= slowRead) == Unreadable {
			return Unreadable, false
		}
		return Unavailable, false
	}
	p.Position = b.End
	if hit && first.Timestamp <= time.Now().UnixMilli() { // A time in the future is no evidence of a late arrival.
		p.Position = min(first.Offset, b.End)
	}
	return Measured, true
}

// measureUncommitted is like measure, for a partition in which a consumer group has no offset. began is the result
// of coordinator.Positions.Began.
func (s *partitionState) measureUncommitted(now int64, p *Probe, began int64) figures {
	none := figures{lag: unknown, age: unknown, deadlineUnknown: true}
	switch {
	case p.Outcome == Unavailable:
		return none
	case p.Outcome == Unreadable && p.Position < 0 && p.Since > 0:
		s.postponeRead(now)
		return none
	case p.Position < 0, p.Position > p.End: // No time is known, the home runs version 0.7, or the log was truncated.
		p.Position = p.End
		p.Next = partition.Search{From: p.End, Offset: p.End}
	}
	s.isOrigin = true
	f := s.measure(now, p, began, false)
	f.origin = new(p.Position)
	f.uncounted = max(p.Position-p.Start, 0)
	f.deleted = 0
	return f
}
