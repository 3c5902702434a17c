package collect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	// lifeUnknown is looked back where nothing tells how long entries live: the longest default that Kafka ever had.
	lifeUnknown = 7 * 24 * time.Hour
	// firstTimesMax bounds how many topics are asked for the time of their oldest record.
	firstTimesMax = 5_000
	// firstTimePartitions is the number of partitions of each topic that are asked for it.
	firstTimePartitions = 3
)

var sourceOffsets = source{
	name:        evidence.SourceOffsets,
	what:        "the offsets of each partition (for an upper bound on its producers), and the time of each topic's oldest record",
	permissions: permissionTopic,
	run:         askOffsets,
	most: func(s *step) (int64, int64) {
		p, t, b := int64(len(s.scan.Partitions)), int64(len(s.scan.Topics)), int64(len(s.scan.Brokers))
		t = min(p, min(t, firstTimesMax)*firstTimePartitions)
		return 2*p/offsetsAtOnce + (p+t)/timesAtOnce + 4*b, offsetBytes*(3*p+t) + 4*topicBytes*min(p, t*b)
	},
}

// entryStay returns the longest time for which a broker keeps an idle producer's entry. An assumed expiration
// may be too short, and the offsets would then not bound the number of entries.
func (s *step) entryStay() time.Duration {
	life := setup.LifeOf(&s.scan.Cluster, s.scan.Brokers, s.o.Given)
	if life.Assumed || life.Expiration() <= 0 {
		life.Seconds = max(life.Seconds, lifeUnknown.Seconds())
	}
	return life.Stay()
}

// askOffsets asks leaders only: others refuse.
func askOffsets(ctx context.Context, s *step) error {
	since := max(0, s.now().Add(-s.entryStay()).UnixMilli())
	var led []*evidence.Partition
	for i := range s.scan.Partitions {
		if p := &s.scan.Partitions[i]; p.Leader >= 0 {
			led = append(led, p)
		}
	}
	s.endsAt = s.now()
	s.askAt(ctx, led, latest, func(p *evidence.Partition, offset, _ int64) { p.End = max(offset, -1) })
	s.askAt(ctx, led, earliest, func(p *evidence.Partition, offset, _ int64) {
		if p.Start = max(offset, -1); p.End >= 0 {
			p.Start = min(p.Start, p.End) // all that was there when the end was asked may be gone by now
		}
	})
	var full []*evidence.Partition
	for _, p := range led { // an empty partition has no time to look up
		switch {
		case p.End == 0, p.End > 0 && p.Start == p.End:
			p.Since = p.End
		case p.End > 0:
			full = append(full, p)
		}
	}
	s.askAt(ctx, full, since, func(p *evidence.Partition, offset, _ int64) {
		if offset < 0 || offset > p.End {
			offset = p.End // no record is that young, or none was when the end was asked
		}
		p.Since = offset
	})
	s.askFirstTimes(ctx, full)
	return nil
}

// askFirstTimes finds the time of each topic's oldest record. It asks the partitions with the lowest indexes, because
// those that were added later have only younger records.
func (s *step) askFirstTimes(ctx context.Context, full []*evidence.Partition) {
	topics := make(map[string]*evidence.Topic, len(s.scan.Topics))
	for i := range s.scan.Topics {
		if t := &s.scan.Topics[i]; !t.Internal {
			topics[t.Name] = t
		}
	}
	slices.SortStableFunc(full, func(a, b *evidence.Partition) int { return cmp.Compare(a.Index, b.Index) })
	chosen := map[string]int{}
	var work []*evidence.Partition
	leftOut := map[string]bool{}
	for _, p := range full {
		switch {
		case topics[p.Topic] == nil || chosen[p.Topic] == firstTimePartitions:
		case chosen[p.Topic] == 0 && len(chosen) >= firstTimesMax:
			leftOut[p.Topic] = true
		default:
			chosen[p.Topic]++
			work = append(work, p)
		}
	}
	if len(leftOut) > 0 {
		s.leftOut(fmt.Sprintf("the oldest record of %d topics was not looked up", len(leftOut)))
	}
	s.askAt(ctx, work, 1, func(p *evidence.Partition, offset, timestamp int64) {
		if t := topics[p.Topic]; offset >= 0 && timestamp > 0 && (t.FirstTime == 0 || timestamp < t.FirstTime) {
			t.FirstTime = timestamp
		}
	})
}

// askAt asks for one offset of each partition and gives it to keep, under the scan's lock.
func (s *step) askAt(ctx context.Context, parts []*evidence.Partition, at int64, keep func(p *evidence.Partition, offset, timestamp int64)) {
	s.lookups(ctx, parts, at, func(f found) {
		s.write(func(*evidence.Scan) {
			if f.err != nil {
				f.part.Error = f.err.Error()
				return
			}
			keep(f.part, f.offset, f.time)
		})
	})
}
