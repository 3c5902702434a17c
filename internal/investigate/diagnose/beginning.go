package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

const (
	// sameLeakFactor decides whether older batches belong to the current leak. Their ratio of new producers to batches
	// must be at least this fraction of the current ratio. The margin allows for the varying traffic of other writers.
	sameLeakFactor = 0.25
	// birthsClear is how many new producers a log range needs, beyond the minimum set by sameLeakFactor, to count as
	// leaking. Fewer may come from the restart of a healthy application.
	birthsClear = 3
	// A leak counts as inactive in a range of batches that has no new producer, although its rate predicts at least
	// birthsMissing.
	birthsMissing = 5
	// shareBirths is how many of the most recent new producers are used to estimate the ratio of new producers to
	// batches.
	shareBirths = 50
	// The search for the start of a leak goes backwards from the end of the log. Each step multiplies the distance by
	// backFactor.
	backFactor = 4
	// beginningExact is the target precision of a leak's start time, in ms.
	beginningExact = 30_000
)

// Run is a sequence of consecutive batches in a partition.
type Run struct {
	Batches, Births int64
	// Time is when the run's first new producer wrote, in Unix ms. If there is none, it is the time of the first batch.
	Time int64
}

// DatePast finds the time at which the leak started within the log range p, and stores it in p. runs must cover the
// range in offset order. share is the current ratio of new producers to batches; pass 0 to estimate it from the end of
// the range.
func DatePast(p *evidence.Past, runs []Run, share float64) {
	if share <= 0 {
		share = shareAtEnd(runs)
	}
	// sum rises over batches with enough new producers to belong to the leak, and falls over other batches. The leak
	// therefore started where sum is lowest.
	sum, least, at := 0.0, 0.0, 0
	before, lastBirth := int64(0), int64(0)
	for i, r := range runs {
		p.Batches, p.Births = p.Batches+r.Batches, p.Births+r.Births
		if sum += float64(r.Births) - sameLeakFactor*share*float64(r.Batches); sum <= least {
			least, at, before = sum, i+1, p.Batches
		}
		if r.Births > 0 {
			lastBirth = p.Batches
		}
	}
	if sum-least < birthsClear || float64(p.Batches-lastBirth)*share >= birthsMissing {
		return
	}
	for _, r := range runs[at:] {
		if r.Births > 0 {
			p.Since = r.Time
			break
		}
	}
	p.Through = float64(before)*share < birthsMissing
}

func shareAtEnd(runs []Run) float64 {
	batches, births := int64(0), int64(0)
	for i := len(runs) - 1; i >= 0 && births < shareBirths; i-- {
		batches, births = batches+runs[i].Batches, births+runs[i].Births
	}
	return float64(births) / float64(max(batches, 1))
}

// NextPast returns the next offset to read in the search for the start of a leak, given the ranges read so far. It goes
// further back while it finds new producers, then bisects between the last range without them and the first with them.
// more is false if another read would not improve the result. start is the log start offset.
func NextPast(past []evidence.Past, start int64) (from int64, more bool) {
	past = slices.Clone(past)
	i := firstOfLeak(past)
	if i < 0 || !past[i].Through {
		return 0, false
	}
	first := &past[i]
	if i == 0 {
		end := past[len(past)-1].To
		return max(end-backFactor*max(end-first.From, 1), start), first.From > start
	}
	before := &past[i-1]
	gap := first.From - before.To
	switch {
	case gap <= 0, first.Since-before.LastTime < beginningExact:
		return 0, false
	case gap <= first.To-first.From:
		return before.To, true
	}
	return before.To + gap/2, true
}

// firstOfLeak sorts the ranges of one partition, and returns the index of the first range of the current leak. It
// returns -1 if the newest range shows no leak.
func firstOfLeak(past []evidence.Past) int {
	slices.SortStableFunc(past, func(a, b evidence.Past) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	i := len(past) - 1
	if i < 0 || past[i].Since <= 0 {
		return -1
	}
	for i > 0 && past[i].Through && past[i-1].Since > 0 {
		i--
	}
	return i
}

// onsetOf returns the start of a topic's leak, or nil if it is unknown. It prefers the topic's own records, and uses
// the cluster's history of producer ids only if there is no other leak.
func (f *findings) onsetOf(t *topicFacts) *Onset {
	if o := f.recordedOnset(t); o != nil {
		return o
	}
	only := t.leak != noLeak && !slices.ContainsFunc(f.ranked, func(other *topicFacts) bool { return other != t && other.leak == realLeak })
	if k := &f.kink; only && k.known {
		o := &Onset{Known: true, At: momentOf(k.at), Earliest: momentOf(k.earliest), Latest: momentOf(k.latest), Before: finite(k.before), After: finite(k.last), PIDError: pidError(f.counter.Model, brokersOf(f.scan))}
		if begun := f.begun(t); begun >= k.earliest {
			o.NewTopics = []string{t.name}
		}
		return o
	}
	begun := f.begun(t)
	// The leak cannot predate the topic's first record, but that is only worth reporting if the record is less than a
	// day old.
	if begun == 0 || t.leak != realLeak || f.scan.Ended.Sub(momentOf(begun)) >= day {
		return nil
	}
	o := &Onset{Earliest: momentOf(begun), After: finite(t.births)}
	o.Why = fmt.Sprintf("the leak started no earlier than %s, the time of the first record in %s", phrase.Moment(o.Earliest, f.scan.Ended), t.name)
	return o
}

// recordedOnset dates a leak by its curve. The search backwards from the newest records is more precise, but ends at
// the first pause, so it counts only if the curve and the ages of the entries agree with it.
func (f *findings) recordedOnset(t *topicFacts) *Onset {
	searched := f.pastOf(t)
	o := &Onset{Latest: f.scan.Ended.Add(-duration(f.leastAge(t)))}
	switch {
	case t.trend.recorded():
		o = t.trend.onset()
	case f.leastAge(t) == 0 || searched == nil && t.trend == nil:
		return searched
	}
	earliest := o.Earliest.Add(-f.scan.Ended.Sub(o.Latest) / 10) // The samples may have missed the first producers.
	if searched != nil && !searched.Earliest.After(o.Latest.Add(time.Minute)) && (!o.Known || searched.Known && !searched.Latest.Before(earliest)) {
		return searched
	}
	return f.explainOnset(t, o)
}

// pastOf dates a leak from the log ranges that were read from its topic. It takes the earliest start in any partition.
func (f *findings) pastOf(t *topicFacts) *Onset {
	byPartition := map[int32][]evidence.Past{}
	for i := range f.scan.Past {
		if p := f.scan.Past[i]; p.Topic == t.name && p.Since <= f.scan.Ended.UnixMilli() {
			byPartition[p.Partition] = append(byPartition[p.Partition], p)
		}
	}
	var out *Onset
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		past := byPartition[partition]
		i := firstOfLeak(past)
		if i < 0 {
			continue
		}
		o := onsetBy(past, i)
		// Treat the leak's start as unknown if this partition seems to have been added to the topic later. Such a
		// partition has new producers from its first record on, however old the leak is.
		if first := &past[i]; first.From == 0 && first.Through && t.topic != nil && t.topic.FirstTime > 0 && first.Since-t.topic.FirstTime > 2*beginningExact &&
			len(f.partitions[t.name]) > len(byPartition) {
			o.Known, o.At, o.Earliest = false, time.Time{}, time.Time{}
		}
		if out == nil || o.Latest.Before(out.Latest) || o.Latest.Equal(out.Latest) && !o.Known {
			out = o
		}
	}
	if out == nil {
		return nil
	}
	return f.explainOnset(t, out)
}

// explainOnset completes the onset of a topic's leak, and returns it.
func (f *findings) explainOnset(t *topicFacts, out *Onset) *Onset {
	out.After = finite(t.births)
	switch begun := f.begun(t); {
	case !out.Known:
		out.Why = fmt.Sprintf("the leak started before %s, the time of the oldest record read from %s", phrase.Moment(out.Latest, f.scan.Ended), t.name)
	case begun > 0 && out.At.Sub(momentOf(begun)) < time.Minute:
		out.NewTopics = []string{t.name}
	}
	return out
}

// onsetBy returns the start time of a leak. past[i] is the oldest log range in which the leak was seen.
func onsetBy(past []evidence.Past, i int) *Onset {
	first := &past[i]
	at := momentOf(float64(first.Since))
	o := &Onset{Known: true, At: at, Earliest: at, Latest: at}
	switch {
	case !first.Through:
	case i > 0 && past[i-1].To < first.From && past[i-1].LastTime < first.Since:
		// The leak started somewhere in the unread records between the previous log range and this one.
		o.Earliest = momentOf(float64(past[i-1].LastTime))
		o.At = o.Earliest.Add(at.Sub(o.Earliest) / 2)
	case i == 0 && first.From > 0:
		o.Known, o.At, o.Earliest = false, time.Time{}, time.Time{}
	}
	return o
}
