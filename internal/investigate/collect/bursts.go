package collect

import (
	"context"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// Limits of the bursts.
const (
	burstTopicsMax = fingerprintTopics
	// burstBirths is the number of new producers from which the tails describe a leak well enough.
	burstBirths = 50
	// burstProducersMax limits the listed producers of one topic, so that all bursts take a tenth of a scan's.
	burstProducersMax = evidence.ProducersMax / 10 / burstTopicsMax
	// A burst is read where burstRun of the last burstCandidates samples with new producers are closest together. One
	// dense sample may be the restart of a healthy application, or the very end of a burst.
	burstRun        = 5
	burstCandidates = 16
)

// readBursts fills Scan.Bursts for the suspects whose tails have few new producers.
func (s *step) readBursts(ctx context.Context, maxBytes int64) {
	ctx, cancel := withOldTime(ctx, s.o.Timeout/2)
	defer cancel()
	births := map[string]int64{}
	for i := range s.scan.Tails {
		births[s.scan.Tails[i].Topic] += s.scan.Tails[i].Births()
	}
	silent := slices.DeleteFunc(past.SuspectTopics(s.scan, burstTopicsMax), func(topic string) bool {
		return births[topic] >= burstBirths || s.scan.History(evidence.ProducerEntries, topic) == nil
	})
	for _, topic := range silent {
		if start, ok := burstStart(s.scan.History(evidence.ProducerEntries, topic)); ok {
			s.readBurst(ctx, topic, start, maxBytes/int64(len(silent)))
		}
	}
}

// burstStart returns a recent sample after which many new producers followed.
func burstStart(h *evidence.History) (start evidence.Sample, ok bool) {
	last := curve.Of(h).Shape(0).Last
	hits := slices.DeleteFunc(slices.Clone(h.Samples), func(x evidence.Sample) bool {
		return x.New == 0 || x.From > last.UnixMilli()
	})
	hits = hits[max(len(hits)-burstCandidates, 0):]
	var shortest int64
	for i := 0; i+burstRun <= len(hits); i++ {
		if length := hits[i+burstRun-1].From - hits[i].From; !ok || length < shortest {
			start = hits[i]
			shortest = length
			ok = true
		}
	}
	return start, ok
}

// readBurst reads a topic's partitions from the same moment, which shows to how many of them each producer writes.
func (s *step) readBurst(ctx context.Context, topic string, start evidence.Sample, maxBytes int64) {
	parts := partitionsOf(s.scan, func(p *evidence.Partition) bool { return p.Topic == topic && p.End > p.Start })
	sortByBound(parts)
	// The partition of the sample comes first, so that the limit never drops it.
	slices.SortStableFunc(parts, func(a, b *evidence.Partition) int {
		return order(a.Index == start.Partition, b.Index == start.Partition)
	})
	parts = parts[:min(int64(len(parts)), tailsOfTopicMax, max(maxBytes/tailBytesMin, 1))]
	r := s.newOldReader(maxBytes)
	positions := r.Offsets(ctx, parts, start.From)
	var work []stretch
	for _, p := range parts {
		if at, ok := positions[p]; ok && at.Offset >= 0 {
			bytes := min(maxBytes/int64(len(parts)), tailBytesMax)
			work = append(work, stretch{part: p, from: at.Offset, most: int32(bytes)})
		}
	}
	tails := make([]evidence.Tail, len(work))
	r.read(ctx, work, func(i int, records []byte) bool {
		c := newTailCounter(topic, work[i].part.Index, 0, s.now())
		c.add(records)
		tails[i] = c.take(burstProducersMax / len(work))
		tails[i].At = time.UnixMilli(c.tail.LastTime).UTC()
		tails[i].End = c.tail.To
		return c.tail.To > c.tail.From
	})
	tails = slices.DeleteFunc(tails, func(t evidence.Tail) bool { return t.LastTime == 0 })
	s.write(func(scan *evidence.Scan) { scan.Bursts = append(scan.Bursts, tails...) })
}

// burstsAndTails returns all readings that list producers.
func burstsAndTails(scan *evidence.Scan) []*evidence.Tail {
	all := make([]*evidence.Tail, 0, len(scan.Bursts)+len(scan.Tails))
	for _, tails := range [][]evidence.Tail{scan.Bursts, scan.Tails} {
		for i := range tails {
			all = append(all, &tails[i])
		}
	}
	return all
}
