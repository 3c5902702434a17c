package history

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// This file dates long-lived producers. Their ids show what the counter was when they were created, which may be long
// before the oldest record.

const (
	// followedMax limits the pairs of producer and partition that are followed in one topic.
	followedMax = 4096
	// followedSpanMin is the shortest time between two batches that shows the pace of a producer.
	followedSpanMin = 10 * time.Minute
	// A producer's age is off by the share paceError if its pace was seen for a day, and by up to paceErrorFactorMax
	// times as much if it was seen for less.
	paceError          = 0.15
	paceErrorFactorMax = 4
)

// A writer is a producer in one partition. Each has its own sequence.
type writer struct {
	pid       int64
	partition int32
}

// progress has the earliest and the latest batch that was seen of a writer.
type progress struct{ first, last Batch }

// follow extends the progress of a writer by a batch. It ignores early batches, and those without a sequence.
func (s *subject) follow(w writer, b Batch) {
	if b.Sequence <= 0 || b.Early {
		return
	}
	switch p := s.writers[w]; {
	case p == nil && len(s.writers) < followedMax:
		s.writers[w] = &progress{first: b, last: b}
	case p != nil && b.Offset < p.first.Offset:
		p.first = b
	case p != nil && b.Offset > p.last.Offset:
		p.last = b
	}
}

// births returns History.IDs. It extends each writer's pace back to sequence 0.
func (s *subject) births() []evidence.ClockPoint {
	best := map[int64]evidence.ClockPoint{}
	for w, p := range s.writers {
		span := evidence.Between(p.first.Time, p.last.Time)
		records := float64(p.last.Sequence) - float64(p.first.Sequence)
		if span < followedSpanMin || records <= 0 {
			continue
		}
		age := evidence.Duration(float64(p.first.Sequence) / records * span.Seconds())
		age = min(age, evidence.Between(0, p.first.Time))
		factor := min(max(day.Seconds()/span.Seconds(), 1), paceErrorFactorMax)
		off := evidence.Duration(paceError * age.Seconds() * factor)
		point := evidence.ClockPoint{
			Time:      p.first.Time - age.Milliseconds(),
			PID:       w.pid,
			Error:     off.Milliseconds() + 1,
			Topic:     s.Name,
			Partition: w.partition,
		}
		old, found := best[w.pid]
		if !found || cmp.Or(cmp.Compare(point.Error, old.Error), cmp.Compare(point.Partition, old.Partition)) < 0 {
			best[w.pid] = point
		}
	}
	all := slices.SortedFunc(maps.Values(best), func(a, b evidence.ClockPoint) int { return cmp.Compare(a.PID, b.PID) })
	// Keep the most precise of each group of neighbours, so that the points stay spread over the whole period.
	var points []evidence.ClockPoint
	for group := range slices.Chunk(all, len(all)/evidence.HistoryIDsMax+1) {
		mostExact := slices.MinFunc(group, func(a, b evidence.ClockPoint) int { return cmp.Compare(a.Error, b.Error) })
		points = append(points, mostExact)
	}
	return points
}
