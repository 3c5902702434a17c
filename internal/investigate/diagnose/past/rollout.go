package past

import (
	"slices"

	"ottla/internal/investigate/evidence"
)

// This file accounts for the ids of a rolling restart during the scan. The second reading has only the newest records,
// so in a busy topic it lacks the first batches of the restarted producers, and they do not count as new.

// countRolloutIDs returns how many of the ids that were handed out during the scan belong to producers that wrote
// between the readings, and again in the second one. A leak whose producers outlive the scan has the same records, so
// neither the past of the counter nor that of the topic may show more new producers than a restart creates.
func (f *Facts) countRolloutIDs() float64 {
	if !f.counterRateIsNew() {
		return 0
	}
	// Backdated records would make the ids of a leak look old to counterRateIsNew.
	recent := f.Scan.Started.Add(-youngAge).UnixMilli()
	ids := map[int64]bool{}
	for _, t := range f.Topics {
		if t.curve.Sum(f.Scan.Ended.Add(-RestartSpan), t.curve.To)/t.FanOut >= YoungBirths {
			continue
		}
		for i := range t.Producers {
			p := &t.Producers[i]
			if !p.Born && p.last > recent && f.Counter.handedOut(p.PID) {
				ids[p.PID] = true
			}
		}
	}
	return float64(len(ids))
}

// counterRateIsNew reports whether the past shows that the counter has had its rate for no more ids than a restart
// takes. It looks back far enough for that rate to give twice as many.
func (f *Facts) counterRateIsNew() bool {
	if !f.Counter.Known || f.Counter.PerSecond < BirthsPerSecondMin {
		return false
	}
	limit := YoungBirths + f.IDs.Off
	span := max(evidence.Duration(2*limit/f.Counter.PerSecond), RestartSpan)
	since := f.Scan.Ended.Add(-span)
	// One new producer with old timestamps misleads the bound. The curve omits such producers, but may be empty.
	return max(f.mostIDsSince(since), f.IDs.Curve.Sum(since, f.IDs.Curve.To)) < limit
}

// handedOut reports whether a producer id was handed out between the probes. It misses the ids of a block that one
// broker had fetched ahead, if another broker was already using a higher block.
func (b *CounterBirths) handedOut(pid int64) bool {
	precedesInBlock := func(first int64) bool { return first < pid && first/blockSize == pid/blockSize }
	return pid < b.most && (pid > slices.Max(b.firstIDs) || slices.ContainsFunc(b.firstIDs, precedesInBlock))
}

// firstIDsOf returns the id of each broker's first probe. The probes must be in the order of their times.
func firstIDsOf(probes []evidence.CounterProbe) (ids []int64) {
	seen := map[int32]bool{}
	for _, p := range probes {
		if !seen[p.Broker] {
			seen[p.Broker] = true
			ids = append(ids, p.PID)
		}
	}
	return ids
}
