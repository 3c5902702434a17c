package fleet

import (
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	// lookBack is the age of the oldest saved reading that a run needs. In a single week, a leak that pauses at
	// weekends can look like one that started on Monday.
	lookBack = 2 * week
	// runLength is the longest time between two probes that are taken to belong to the same run.
	runLength = 10 * time.Minute
	// A leak pauses if its rate falls below pauseShare of an earlier one.
	pauseShare = 0.25
	// accountedShare is the share of the counted ids that the sampled curves of a full scan must show.
	accountedShare = 0.5
)

// counts are the producer ids that a cluster handed out between consecutive readings of its counter, the oldest first.
type counts []evidence.Sample

// countsUntil returns the counts from the saved readings up to that of s. They start after the last restart.
func (e *earlier) countsUntil(s *evidence.Scan) (out counts) {
	interval := evidence.Scan{Cluster: s.Cluster}
	if s.Cluster.IDs == evidence.IDsUnknown && e.probe != nil {
		interval.Cluster.IDs = e.probe.IDs
	}
	for _, probes := range append(slices.Clone(e.readings), s.Counter) {
		probes = firstAndLast(probes)
		if len(probes) == 0 {
			continue
		}
		interval.Counter = append(interval.Counter, probes...)
		b := past.BirthsByCounter(&interval)
		if b.Restarted {
			out = nil
		}
		if !b.Known || b.Span < sweepLeast {
			continue // These probes become a part of the next interval.
		}
		to := probes[len(probes)-1].At.UnixMilli()
		span := b.Span.Milliseconds()
		out = append(out, evidence.Sample{
			From:      to - span,
			To:        to,
			New:       int64(b.Count),
			Weight:    1,
			Span:      span,
			Partition: -1,
		})
		interval.Counter = lastRun(probes)
	}
	return out
}

// lastRun returns each broker's last probe, if it belongs to the latest run. probes must be in order, and not empty.
func lastRun(probes []evidence.CounterProbe) (out []evidence.CounterProbe) {
	seen := map[int32]bool{}
	for _, p := range slices.Backward(probes) {
		if !seen[p.Broker] && probes[len(probes)-1].At.Sub(p.At) <= runLength {
			out = append(out, p)
			seen[p.Broker] = true
		}
	}
	return out
}

// countsIn returns the counts that were added to a full scan.
func countsIn(s *evidence.Scan) counts {
	if h := s.History(evidence.ProducerIDs, ""); h != nil {
		return h.Samples
	}
	return nil
}

// lastWeek returns the newest count, and the others that lie mostly in the week before its end.
func (c counts) lastWeek() counts {
	for len(c) > 1 && evidence.Between((c[0].From+c[0].To)/2, c[len(c)-1].To) > week {
		c = c[1:]
	}
	return c
}

func (c counts) span() (sum time.Duration) {
	for _, x := range c {
		sum += evidence.Between(x.From, x.To)
	}
	return sum
}

// mean returns the ids per second.
func (c counts) mean() float64 {
	ids := 0.0
	for _, x := range c {
		ids += float64(x.New)
	}
	return ids / max(c.span(), time.Second).Seconds()
}

// busiestDay returns the most ids in a day. It does not extrapolate a shorter interval.
func (c counts) busiestDay() (ids float64) {
	for _, x := range c {
		ids = max(ids, float64(x.New)*day.Seconds()/max(evidence.Between(x.From, x.To), day).Seconds())
	}
	return ids
}

// pauses reports whether a day with more than limit ids was followed by a much quieter interval.
func (c counts) pauses(limit float64) bool {
	for i := range c {
		if before := c[:i].busiestDay(); before > limit && c[i:i+1].mean()*day.Seconds() < pauseShare*before {
			return true
		}
	}
	return false
}

// accountedFor reports whether the curves of a full scan show where the counted ids went.
func (c counts) accountedFor(s *evidence.Scan) bool {
	if len(c) == 0 {
		return false
	}
	rate := 0.0
	for i := range s.Histories {
		if h := &s.Histories[i]; h.Kind == evidence.ProducerEntries || h.Kind == evidence.TransactionalIDs {
			shown := curve.Of(h)
			from := time.UnixMilli(c[0].From)
			if !shown.Complete && shown.From.After(from) {
				from = shown.From
			}
			rate += shown.Rate(from, shown.To)
		}
	}
	return rate >= accountedShare*c.mean()
}
