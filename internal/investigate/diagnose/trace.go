package diagnose

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// skewSamples is the number of samples with new entries that a partition should have before it can differ from the
// others.
const skewSamples = 12

// firstPauseMax is the longest silence in seconds after which a new application may resume: a long weekend.
const firstPauseMax = 4 * 86400.0

// trace finds the trend of a topic, and replaces what its newest records suggest by what follows from that.
func (f *findings) trace(t *topicFacts) {
	t.current = t.births
	now := present{witnessed: len(f.missing) == 0 && !f.scan.Remains && !f.scan.Interrupted}
	if t.churns() && !t.livesOn() {
		now.pace, now.last = t.pace, float64(t.lastBirth)/1000
		if t.pace.Activity == Running {
			now.rate = t.entries
		}
	} else if t.newborn < strayBirths && t.common > 0 && t.sampled >= t.written && !f.scan.Remains {
		now.silentFrom, now.silentTo = float64(t.common)/1000, float64(t.at)/1000
	}
	if t.backdated() > 0 && !f.life.keptWithRecords {
		t.stay = max(t.stay-t.backdated(), checkInterval.Seconds())
	}
	// Records that are dated in the future do not show when they were written.
	if 2*t.future <= t.newborn {
		t.trend = f.trendOf(evidence.ProducerEntries, t.name, now)
	}
	if t.trend == nil {
		t.trend = f.inferTrend(t, now)
	}
	if t.trend == nil {
		return
	}
	if burst := f.bursts[t.name]; burst != nil {
		if earlier := factsOf(burst, f.counter.counterMost(len(f.scan.Brokers)), true); earlier.newborn > t.newborn {
			t.newcomers = earlier.newcomers
		}
	}
	t.shares = f.sharesOf(t)
	t.pace, t.entries, t.over = t.trend.pace, t.trend.rate, t.trend.pace.Activity == Stopped
	t.births, t.whileActive = finite(t.entries/t.fanOut), cmp.Or(t.entries, t.trend.Mean)
	if f.scan.Remains {
		t.current = t.births
	} else if t.over || t.pace.Paused {
		t.current = 0
	}
	if t.pace.Mean || t.pace.Activity == Unmeasured {
		t.how = "mean rate of the leak, including its pauses"
	}
	if t.trend.recorded() {
		if f.life.TrimmingHelps && !t.trend.Dated && slices.ContainsFunc(f.partitions[t.name], (*evidence.Partition).Trimmed) && !f.scan.Remains {
			t.stay = min(t.stay, t.trend.curve.To-t.trend.curve.From) // Entries go with their records.
		}
		life := t.stay
		if f.life.keptWithRecords {
			life = max(life, t.trend.curve.To-t.trend.curve.From)
		}
		t.forecast = t.trend.forecast(life)
	}
}

// backdated returns the seconds by which the producers that appeared during the scan date their records in the past.
// Their entries expire that much sooner. It ignores what an ordinary clock can be wrong by.
func (f *topicFacts) backdated() float64 {
	if f.between < newbornFew || f.quiet() < longQuiet {
		return 0
	}
	return f.quiet()
}

// sharesOf returns each partition's share of a topic's new entries. That is its share of the counted entries or of the
// recent records, unless the samples clearly contradict it, as for an application that always uses the same key.
func (f *findings) sharesOf(t *topicFacts) map[int32]float64 {
	parts := f.partitions[t.name]
	set := func(p *evidence.Partition) *evidence.ProducerSet { return f.sets[partitionKey{p.Topic, p.Index}] }
	counted := !slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return set(p) == nil })
	shares := map[int32]float64{}
	for _, p := range parts {
		if shares[p.Index] = float64(max(p.Bound(), 0)) + 1; counted {
			shares[p.Index] = float64(set(p).Producers) + 1
		}
	}
	normalize := func() {
		sum := 0.0
		for _, p := range parts {
			sum += shares[p.Index]
		}
		for index := range shares {
			shares[index] /= max(sum, 1e-9)
		}
	}
	if normalize(); counted || !t.trend.recorded() {
		return shares
	}
	sampled, all := map[int32]float64{}, 0.0
	for _, x := range f.histories[historyKey{evidence.ProducerEntries, t.name}][0].Samples {
		if count := finite(float64(x.New) * x.Weight); x.Partition >= 0 && count >= 0 && float64(x.To)/1000 > t.trend.End-week.Seconds() {
			sampled[x.Partition], all = sampled[x.Partition]+count, all+count
		}
	}
	for index, count := range sampled {
		seen, expected := share{count, all}.of(), shares[index]
		if larger := max(seen, expected); larger > 2*min(seen, expected) && larger*float64(t.trend.Samples) >= skewSamples {
			shares[index] = seen
		}
	}
	normalize()
	return shares
}

// calibrationOf compares a topic's curve with the entries that brokers have listed.
func (f *findings) calibrationOf(t *topicFacts) float64 {
	var counted, part float64
	for _, p := range f.partitions[t.name] {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil {
			counted, part = counted+float64(set.Producers), part+t.partOf(p)
		}
	}
	return calibration(counted, part*t.forecast.Held(0, curve.Likely))
}

// judgeTrend decides whether the new producers in a topic's history are a leak, by the heap that they take at most.
func (f *findings) judgeTrend(t *topicFacts) {
	loads := f.topicLoads(t)
	rate, large := t.whileActive/t.fanOut, f.peakShare(loads) >= shareAbsent
	t.harmless = f.harmless(rate, loads)
	producers := t.trend.curve.Sum(t.trend.Onset-1, t.trend.End) / t.fanOut
	// What has run only once may be on the first day of a schedule, so until a weekend has passed, it counts as daily.
	if t.over && t.trend.Age() < day.Seconds() && t.trend.curve.To-t.trend.Last < firstPauseMax {
		large = f.peakShare(loads)*max(t.stay/day.Seconds(), 1) >= shareAbsent
		t.harmless = !large && (t.harmless || producers/day.Seconds() < harmlessRate && t.batchesMedian > 1)
	}
	switch {
	case t.over && !large && f.live(t).count/t.fanOut < youngBirths:
		t.why = "the topic no longer gets new producers, and few of their entries remain"
	case !large && (rate < birthsPerSecondMin || producers < youngBirths && !t.churns()):
		t.why = "the topic gets too few new producers to matter"
	case t.livesOn() && t.harmless:
		t.minor, t.why = true, "its new producers are reused, and too few to matter"
	case t.harmless && (t.batchesMedian > 1 || t.newborn == 0 && !large):
		t.minor, t.why = true, "its producers are short jobs, and too few to matter"
	case t.livesOn() && t.trend.Age() < day.Seconds():
		t.leak, t.why = maybeLeak, whyReused
	default:
		t.leak = realLeak
	}
}
