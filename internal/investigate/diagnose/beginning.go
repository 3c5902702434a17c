package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	// birthsGoOn is the part of the share of births of today from which on a stretch of a log counts as written by the same leak: others write more
	// or less beside it.
	birthsGoOn = 0.25
	// birthsClear is how many births more than that, in a row, are no restart of a healthy application.
	birthsClear = 3
	// birthsMissing is how many births are expected, and not one of them there, where a leak has not begun or has ended.
	birthsMissing = 5
	// shareBirths is from how many births the share of today is taken, where it is not given.
	shareBirths = 50
	// backFactor is how many times further back the next stretch lies, as long as births go on.
	backFactor = 4
	// beginningExact is how exactly a beginning is wanted, in ms.
	beginningExact = 30_000
)

// Run is some batches that follow each other in a partition.
type Run struct {
	Batches, Births int64
	Time            int64 // of the first birth, ms since 1970; without one, of the first batch
}

// DatePast fills in since when births go on in a stretch, by all its runs in their order. share is the share of births in the batches of today; 0: that
// at the end of runs.
func DatePast(p *evidence.Past, runs []Run, share float64) {
	if share <= 0 {
		share = shareAtEnd(runs)
	}
	// Above the level births gain on the batches, below it they fall behind: where they were furthest behind, the leak began.
	sum, least, at := 0.0, 0.0, 0
	before, lastBirth := int64(0), int64(0)
	for i, r := range runs {
		p.Batches, p.Births = p.Batches+r.Batches, p.Births+r.Births
		if sum += float64(r.Births) - birthsGoOn*share*float64(r.Batches); sum <= least {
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

// NextPast says from which offset on the log of a partition is to be read next to date a leak, by what was read of it so far: further and further
// back as long as births go on, then between the last stretch without them and the first with them. more is false if nothing would become clearer.
// start is the first offset that is kept.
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

// firstOfLeak sorts stretches of one partition and finds the first one of those in which births go on to this day; -1 if they do not.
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

// onsetOf is when the leak on one topic began, by its own records; nil if nothing tells. The clock of the whole cluster dates it only where
// there is no other leak.
func (f *findings) onsetOf(t *topicFacts) *Onset {
	if o := f.pastOf(t); o != nil {
		return o
	}
	only := t.leak != noLeak && !slices.ContainsFunc(f.ranked, func(other *topicFacts) bool { return other != t && other.leak == realLeak })
	if k := &f.kink; only && k.known {
		o := &Onset{Known: true, At: momentOf(k.at), Earliest: momentOf(k.earliest), Latest: momentOf(k.latest), Before: finite(k.before), After: finite(k.last), PIDError: pidError(f.counter.model, brokersOf(f.scan))}
		if begun := f.begun(t); begun >= k.earliest {
			o.NewTopics = []string{t.name}
		}
		return o
	}
	begun := f.begun(t)
	if begun == 0 || t.leak != realLeak || f.scan.Ended.Sub(momentOf(begun)) >= day { // of an older topic the first record says little
		return nil
	}
	o := &Onset{Earliest: momentOf(begun), After: finite(t.births)}
	o.Why = fmt.Sprintf("it is not older than %s, the first record of %s", moment(o.Earliest, f.scan.Ended), t.name)
	return o
}

// pastOf dates a leak by the stretches that were read of its topic: of all partitions the earliest beginning counts.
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
		// A partition that was added later starts with new producers, however old the leak is.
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
	out.After = finite(t.births)
	switch begun := f.begun(t); {
	case !out.Known:
		out.Why = fmt.Sprintf("it is older than %s, the oldest record of %s that was read", moment(out.Latest, f.scan.Ended), t.name)
	case begun > 0 && out.At.Sub(momentOf(begun)) < time.Minute:
		out.NewTopics = []string{t.name}
	}
	return out
}

// onsetBy is the beginning of the leak whose first stretch is past[i].
func onsetBy(past []evidence.Past, i int) *Onset {
	first := &past[i]
	at := momentOf(float64(first.Since))
	o := &Onset{Known: true, At: at, Earliest: at, Latest: at}
	switch {
	case !first.Through:
	case i > 0 && past[i-1].To < first.From && past[i-1].LastTime < first.Since: // what lies between was not read
		o.Earliest = momentOf(float64(past[i-1].LastTime))
		o.At = o.Earliest.Add(at.Sub(o.Earliest) / 2)
	case i == 0 && first.From > 0:
		o.Known, o.At, o.Earliest = false, time.Time{}, time.Time{}
	}
	return o
}
