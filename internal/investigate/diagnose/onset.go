package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// newTopicsMax is the longest list of topics that may leak and are younger than the onset.
const newTopicsMax = 20

// onset puts the clock's kink into words, and finds the topics that began since and may be the cause.
func (f *findings) onset() Onset {
	k := &f.kink
	o := Onset{
		Known: k.known, PIDError: pidError(f.counter.Model, brokersOf(f.scan)), Why: k.why, Curve: k.curve,
		Before: finite(k.before), After: finite(k.last),
	}
	// One kink does not fit the ids of a leak that pauses or grows, so its own curve dates it.
	if leaks := f.leakTopics(); len(leaks) == 1 && leaks[0].trend != nil && (leaks[0].trend.Bursts || leaks[0].trend.future.Growth > 0) {
		if own := f.recordedOnset(leaks[0]); own != nil {
			own.Curve, own.PIDError = o.Curve, o.PIDError
			return *own
		}
	}
	if !k.known {
		f.undated(&o)
		return o
	}
	o.At, o.Earliest, o.Latest = momentOf(k.at), momentOf(k.earliest), momentOf(k.latest)
	young := slices.DeleteFunc(slices.Clone(f.scan.Topics), func(t evidence.Topic) bool {
		return !f.mayLeak(t.Name) || t.Internal || float64(t.FirstTime) < max(k.earliest, 1) || f.cutByRetention(&t)
	})
	slices.SortFunc(young, func(a, b evidence.Topic) int {
		return cmp.Or(cmp.Compare(a.FirstTime, b.FirstTime), cmp.Compare(a.Name, b.Name))
	})
	for _, t := range young[:min(len(young), newTopicsMax)] {
		o.NewTopics = append(o.NewTopics, t.Name)
	}
	return o
}

// mayLeak leaves out topics that were found to be healthy, and, where a leak is known, those that nothing is known of.
func (f *findings) mayLeak(topic string) bool {
	if t := f.byName[topic]; t != nil {
		return t.leak != noLeak
	}
	return len(f.ranked) == 0
}

// undated says what is known of a leak that the clock does not date: when it was over, or, of a young one, since when there can be one. Of several
// leaks each has an onset of its own.
func (f *findings) undated(o *Onset) {
	now := f.scan.Ended
	if leaking := f.leakTopics(); len(leaking) > 0 && f.running() {
		t := leaking[0]
		if begun := f.begun(t); begun > 0 && now.Sub(momentOf(begun)) < day && len(leaking) == 1 {
			o.Earliest = momentOf(begun)
			o.Why = fmt.Sprintf("the leak started no earlier than %s, the time of the first record in %s; %s", phrase.Moment(o.Earliest, now), t.name, o.Why)
		}
		return
	}
	if !f.births.Known || f.births.PerSecond >= birthsPerSecondMin || f.running() || f.kink.whole < birthsPerSecondMin && len(f.ranked) == 0 {
		return
	}
	last := int64(0)
	for _, t := range f.topics {
		last = max(last, t.lastBirth)
	}
	for i := range f.scan.Clock {
		if p := &f.scan.Clock[i]; !p.AtLeast {
			last = max(last, p.Time)
		}
	}
	if last > 0 && last <= now.UnixMilli() {
		o.Why = "no leak is active; the last new producer was seen at " + phrase.Moment(momentOf(float64(last)), now)
	}
}

// begun is the time of a topic's first record, in ms since 1970, where nothing was deleted since; 0 if that is not known.
func (f *findings) begun(t *topicFacts) float64 {
	if t.topic == nil || t.topic.FirstTime <= 0 || t.topic.FirstTime > f.scan.Ended.UnixMilli() || len(f.partitions[t.name]) == 0 {
		return 0
	}
	for _, p := range f.partitions[t.name] {
		if p.Start != 0 {
			return 0
		}
	}
	return float64(t.topic.FirstTime)
}

// momentOf keeps within the years 1 to 9999, which have a form in JSON.
func momentOf(ms float64) time.Time {
	const first, last = -62_135_596_800_000, 253_402_300_799_999
	return time.UnixMilli(int64(math.Max(first, math.Min(ms, last)))).UTC()
}
