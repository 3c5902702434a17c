package diagnose

import (
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// This file infers a rough trend for a topic without a history, as in an earlier recording or if old records could not
// be read.

const (
	// A leak counts as bursty if the rate in its newest records is more than burstFactor times its long-term mean.
	burstFactor = 4
	// idleClass is the first class of evidence.AgeLimits whose producers count as no longer in use.
	idleClass = 2
)

// inferTrend returns the trend that the number and the ages of a topic's entries imply, or nil if its newest records
// describe it well enough.
func (f *findings) inferTrend(t *topicFacts, now present) *trend {
	if f.scan.Remains {
		return nil
	}
	end := f.at()
	out := &trend{curve: &curve.Curve{To: end}, basis: evidence.Unchecked}
	count, seconds := 0.0, 0.0
	if t.churns() {
		count, seconds = f.accumulated(t)
		if count < youngBirths || seconds <= youngAge || t.quiet() >= min(longQuiet, seconds/2) ||
			t.fastest() <= burstFactor*count/(seconds-t.quiet()) {
			return nil
		}
		out.Last, out.Pause = float64(t.lastBirth)/1000, longQuiet/2
		if now.pace.Activity == Running && now.rate < count/seconds {
			now.pace.Activity = ""
		}
	} else {
		// The topic is silent, so only many idle entries show its leak. Nothing shows how long it pauses.
		ages := f.agesOf(t)
		youngest, oldest := ages.populated()
		if count = ages.from(0); ages.from(idleClass) < 0.75*count || youngest < 0 || f.peakShare(f.topicLoads(t)) < shareAbsent {
			return nil
		}
		seconds = min(ageLimit(oldest), t.stay)
		out.Last, out.Pause = end-ageLimit(youngest-1), day.Seconds()
	}
	out.Onset, out.End, out.Mean, out.Bursts = end-seconds, out.Last, count/seconds, true
	out.curve.Add(out.Onset, out.End, count)
	out.settle(now)
	return out
}

// ages counts the entries that brokers have listed, in the classes of evidence.AgeLimits.
type ages [len(evidence.AgeLimits) + 1]float64

func (f *findings) agesOf(t *topicFacts) (a ages) {
	for _, p := range f.partitions[t.name] {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil {
			for class, n := range set.Ages {
				a[class] += float64(max(n, 0))
			}
		}
	}
	return a
}

// ageLimit returns the highest age of a class in seconds.
func ageLimit(class int) float64 {
	switch {
	case class < 0:
		return 0
	case class >= len(evidence.AgeLimits):
		return lifeMax.Seconds()
	}
	return evidence.AgeLimits[class].Seconds()
}

// from returns the number of entries in a class and all older ones.
func (a ages) from(class int) (count float64) {
	for _, n := range a[class:] {
		count += n
	}
	return count
}

// populated returns the youngest and the oldest class with too many entries for healthy applications, or -1.
func (a ages) populated() (youngest, oldest int) {
	youngest, oldest = -1, -1
	for class, n := range a {
		if n >= max(youngBirths, curve.StrayShare*a.from(0)) {
			if oldest = class; youngest < 0 {
				youngest = class
			}
		}
	}
	return youngest, oldest
}

// leastAge returns an age in seconds that a topic's leak has reached, since most of its entries are older.
func (f *findings) leastAge(t *topicFacts) (seconds float64) {
	a := f.agesOf(t)
	for class := range a {
		if a.from(class) >= max(youngBirths, a.from(0)/2) && !f.scan.Remains {
			seconds = ageLimit(class - 1)
		}
	}
	return seconds
}

// accumulated returns how many producer entries a topic's leak has built up, and over how many seconds. It uses the
// longest period for which the topic's records, or the ages of its entries, show the leak.
func (f *findings) accumulated(t *topicFacts) (count, seconds float64) {
	live := f.live(t)
	if o := f.pastOf(t); o != nil {
		count, seconds = live.count, min(f.scan.Ended.Sub(o.Latest).Seconds(), f.life.of(t.topic))
		// In this case live.count assumes a steady rate, so it cannot reveal bursts. Estimate the count from live.bound
		// instead, which is derived from the partitions' offsets.
		if !live.exact && f.entriesPerRecord(t) == 0 {
			count = live.bound * t.fanOut / max(t.batchesMedian, 1)
		}
	}
	a := f.agesOf(t)
	for class, limit := range evidence.AgeLimits {
		older := a.from(class + 1)
		if younger := a.from(0) - older; live.exact && limit.Seconds() > seconds && younger > 0 && older >= youngBirths {
			count, seconds = younger, limit.Seconds()
		}
	}
	return count, seconds
}
