package diagnose

import (
	"fmt"
	"math"
	"slices"

	"ottla/internal/investigate/evidence"
	"ottla/internal/phrase"
)

// Thresholds for numbers of entries without names: a class histogram, or lines of a log.
const (
	// manyEntries are more than applications that keep their producers have on one broker.
	manyEntries = 100_000
	// fewEntries on a broker need no explanation.
	fewEntries = 10_000
	// grownLeast and grownShare: so many more entries, and so large a part of those before, are a clear growth between two looks.
	grownLeast = youngBirths
	grownShare = 0.1
	// spanLeast is the shortest time, in seconds, that a date is projected from: a start of many applications grows too, and ends.
	spanLeast = 600.0
	// restartSpan: fewer than youngBirths producers that came within this time, in seconds, may be a rolling restart.
	restartSpan = 3600.0
)

// Growth is how the number of entries changed between two looks at one broker.
type Growth struct {
	From      int64   `json:"from"`
	To        int64   `json:"to"`
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"per_second"`
	// Guessed: the seconds are those between two files, which may have been copied one after the other.
	Guessed bool   `json:"guessed,omitempty"`
	Source  string `json:"source"`
}

// remembered is what a dead broker's heap, or the sum of its partitions, says of all its producers together.
type remembered struct {
	known   bool
	atLeast bool
	entries float64
	batches float64 // that an entry remembers, 1 to 5; 0: not known
	used    float64 // bytes on the heap; 0: not known
	entry   float64 // bytes of one entry, measured; 0: not known
	growth  *Growth // nil: there was one look
}

// rememberedOf reads what remains say; a live cluster is asked for more than numbers.
func rememberedOf(s *evidence.Scan) (r remembered) {
	if !s.Remains {
		return r
	}
	first := map[string]*evidence.BrokerMetrics{}
	for i := range s.Metrics {
		m := &s.Metrics[i]
		r.used = math.Max(r.used, finite(m.Values[evidence.MetricHeapAfterGC]))
		r.entry = math.Max(r.entry, finite(m.Values[evidence.MetricEntryBytes]))
		entries, counted := m.Values[evidence.MetricProducerIDs]
		if !counted || !(entries >= 0) {
			continue
		}
		r.known, r.entries, r.atLeast, r.batches = true, finite(entries), m.AtLeast, 0
		if batches := m.Values[evidence.MetricBatches]; batches > 0 && entries > 0 {
			r.batches = finite(batches / entries)
		}
		if before := first[m.URL]; before == nil {
			first[m.URL] = m
		} else if seconds := m.At.Sub(before.At).Seconds(); seconds >= 1 {
			from := finite(before.Values[evidence.MetricProducerIDs])
			r.growth = &Growth{
				From: int64(math.Min(from, 1e18)), To: int64(math.Min(r.entries, 1e18)), Seconds: seconds, PerSecond: (r.entries - from) / seconds,
				Guessed: before.AtOfFile && m.AtOfFile && seconds < copiedApart, Source: m.URL,
			}
		}
	}
	return r
}

// copiedApart: files whose times are closer may have been copied one after the other, in seconds.
const copiedApart = 60.0

func (r *remembered) basis() evidence.Basis {
	switch {
	case !r.known:
		return evidence.Unchecked
	case r.atLeast:
		return evidence.AtLeast
	}
	return evidence.Counted
}

// unproven withdraws each ABSENT that rests on a part of a broker's files, or on old ones. They can show a cause, but
// cannot rule it out.
func (f *findings) unproven(hs []Horseman) []Horseman {
	if !f.scan.Remains || f.life.Bounded != "" || f.remembered.basis() == evidence.Counted {
		return hs
	}
	for i := range hs {
		h := &hs[i]
		ofLeaks := h.ID == "H4" && len(f.ranked) > 0 // it describes the leaks that were found
		if h.Status == Absent && !ofLeaks {
			h.Status, h.Why = NotChecked, whyPartial
		}
	}
	return hs
}

const whyPartial = "the files are old or cover only a part of the broker"

// usedOnce is the least share of entries that have one batch; -1 if that is not known.
func (r *remembered) usedOnce() float64 {
	if r.batches <= 0 {
		return -1
	}
	return math.Max(0, math.Min(1, 2-r.batches))
}

// entryBytes is what one entry takes: measured on this heap, else by version.
func (f *findings) entryBytes(batches float64) float64 {
	if f.remembered.entry > 0 {
		return f.remembered.entry
	}
	return entryBytes(f.version.taken(), math.Max(batches, f.remembered.batches), f.heapMax, f.scan.Given.CompactHeaders)
}

// looked is the share of a dead broker's entries that was looked into one by one.
func (f *findings) looked() float64 {
	entries := int64(0)
	for _, t := range f.topics {
		entries += t.leftOut
	}
	if f.remembered.entries <= 0 {
		return min(float64(len(f.topics)), 1)
	}
	return math.Min(float64(entries)/f.remembered.entries, 1)
}

// grownToo projects the growth of a dead broker's heap where no topic has a rate.
func (f *findings) grownToo(loads map[int32]*load) {
	rate := f.remembered.projected()
	if rate <= 0 || len(f.scan.Brokers) == 0 {
		return
	}
	id := f.scan.Brokers[0].ID
	l := loadAt(loads, id)
	if l.entries.rate > 0 {
		return
	}
	stay, per := f.life.Seconds+checkInterval.Seconds(), f.entryBytes(math.Max(f.remembered.batches, 1))
	l.entries.add(pileOf(0, rate, stay, per), 1)
}

// projected is the growth that dates are told from; 0 if it was seen for too short a time.
func (r *remembered) projected() float64 {
	if g := r.growth; g != nil && !g.Guessed && g.Seconds >= spanLeast {
		return math.Max(g.PerSecond, 0)
	}
	return 0
}

// growing: a broker gained many entries, and they have one batch each, or take a part of its heap that matters if that goes on for as long as
// an entry lives.
func (f *findings) growing() bool {
	g := f.remembered.growth
	if g == nil || f.life.Bounded != "" || g.To-g.From < grownLeast || float64(g.To-g.From) < grownShare*float64(g.From) || len(f.heap) == 0 {
		return false
	}
	if f.remembered.usedOnce() >= newbornShareFound {
		return true
	}
	heapMax, _ := f.judgedHeap(&f.heap[0])
	return g.PerSecond*(f.life.Seconds+checkInterval.Seconds())*f.heap[0].EntryBytes > shareAbsent*heapMax
}

// manyUsedOnce: so many entries with one batch each are no restart of the broker, after which every entry has one.
func (f *findings) manyUsedOnce() bool {
	return f.remembered.entries >= manyEntries && f.remembered.usedOnce() >= newbornShareFound
}

// byNumbers is H1 where no single producers were seen, or few of those that there are. It says whether the numbers tell anything.
func (f *findings) byNumbers(h *Horseman) bool {
	r := &f.remembered
	if !r.known || f.covered >= 0.5 {
		return false
	}
	entries, once := phrase.Count(r.entries), r.usedOnce()
	source := "entries on the heap"
	h.Evidence = []Number{{Name: "entries of producers", Value: r.entries, Source: source}}
	if once >= 0 {
		h.Evidence = append(h.Evidence, Number{Name: "remembered batches of an entry", Value: r.batches, Source: source})
	}
	h.Sentence = "the broker holds " + entries + " producer entries"
	switch {
	case f.manyUsedOnce():
		h.Status, h.Confidence = Found, Possible
		h.Sentence = fmt.Sprintf("%s entries are of producers that were used once", phrase.Count(r.entries*once))
		h.Why = fmt.Sprintf("%.2f remembered batches for each entry", r.batches)
	case f.growing():
		h.Status, h.Confidence, h.Sentence = Half, Possible, r.growth.words()
		h.Why = "many applications that start together look the same"
		if r.growth.Seconds >= restartSpan && !r.growth.Guessed {
			h.Confidence, h.Why = Likely, "a restart does not take so long"
		}
	case r.entries >= manyEntries && once >= newbornShareNone, once >= newbornShareFound && r.entries >= fewEntries && f.takes() >= shareAbsent:
		h.Status, h.Confidence = Half, Possible
		h.Sentence = fmt.Sprintf("at least %s of %s entries are of producers that were used once", phrase.Percent(once), entries)
	case r.atLeast:
		h.Sentence, h.Why = "the broker holds at least "+entries+" producer entries", whyPartial
	case r.entries < fewEntries:
		h.Status, h.Sentence = Absent, h.Sentence+", too few for a leak"
		if r.entries == 0 {
			h.Sentence = "the broker holds no producer entries"
		}
	case once >= newbornShareFound:
		h.Sentence = fmt.Sprintf("at least %s of %s entries have one batch", phrase.Percent(once), entries)
		h.Why = "a restart of the broker also causes that; add snapshots, or a second histogram from an hour later"
	case once < 0:
		h.Why = "add snapshots, segments or a heap dump to see how often each was used"
	default:
		h.Status = Absent
		h.Why = fmt.Sprintf("%.2f remembered batches for each entry", r.batches)
	}
	return true
}

// words is the growth in a sentence.
func (g *Growth) words() string {
	s := fmt.Sprintf("producer entries grew from %s to %s in %s, or %s", phrase.Count(float64(g.From)), phrase.Count(float64(g.To)), phrase.SpanInWords(g.Seconds), phrase.RateInWords(g.PerSecond, ""))
	if g.Guessed {
		s += ", by the times of the files"
	}
	return s
}

// takes is the share of the heap that the entries of the fullest broker take now.
func (f *findings) takes() float64 {
	if len(f.heap) == 0 {
		return 0
	}
	heapMax, _ := f.judgedHeap(&f.heap[0])
	return shareOf(f.heap[0].Bytes, heapMax)
}

// historySaysLeak: the history of producer ids shows that many were made until the end, and no topic that was seen explains it.
func (f *findings) historySaysLeak() bool {
	b := &f.births
	if !f.scan.Remains || b.Source != evidence.SourceClock || b.PerSecond-b.Error < birthsPerSecondMin {
		return false
	}
	return f.birthsSeen() < explainedEnough*b.PerSecond
}

// death is the OutOfMemoryError that a broker reported, or nil.
func (f *findings) death() *evidence.Death {
	for i := range f.scan.Brokers {
		if d := f.scan.Brokers[i].Death; d != nil {
			return d
		}
	}
	return nil
}

// summed takes over what tails say whose producers are not listed one by one, and that were looked at once.
func (f *topicFacts) summed() {
	var first, last, most int64
	var entries, transactional int64
	for _, t := range f.summaries {
		n := t.Newborn
		transactional += n.Transactional
		if first == 0 || n.FirstTime < first {
			first = n.FirstTime
		}
		last = max(last, n.LastTime)
		if f.least < 0 || n.LeastPID < f.least {
			f.least = n.LeastPID
		}
		f.most = max(f.most, n.MostPID)
		if entries += t.NewbornLeftOut; t.NewbornLeftOut > most {
			most, f.batchesMedian, f.lifeMedian = t.NewbornLeftOut, n.BatchesMedian, n.LifeMedian
		}
	}
	if entries <= 0 {
		return
	}
	f.firstBirth, f.lastBirth = first, last
	f.span = math.Max(float64(last-first)/1000, 1)
	for i := range f.entryRates {
		f.entryRates[i].perSecond = 0
	}
	for _, t := range f.summaries {
		if i, sampled := slices.BinarySearchFunc(f.entryRates, t.Partition, func(r partitionRate, index int32) int { return compare(int64(r.index), int64(index)) }); sampled {
			f.entryRates[i].perSecond = float64(t.NewbornLeftOut) / f.span
		}
	}
	// One producer that writes to many partitions is one birth: there are no more ids than the range has, or than were counted.
	ids := math.Min(float64(entries), math.Max(float64(f.most)-float64(f.least)+1, 1))
	if f.usedOnce > 0 {
		ids = math.Min(ids, float64(f.usedOnce))
	}
	f.spread = float64(entries) / ids
	f.newborn, f.total = int64(ids), max(int64(ids), int64(float64(f.total)/f.spread))
	f.newTransactional += int64(math.Round(float64(transactional) / f.spread))
	if f.lifeMedian >= shortLife {
		f.livedRatio = math.Min(f.lifeMedian/(f.span/2), 1) // they began at any time of the span: in its middle, by the median
	}
}

// mayBeRestart: one look shows few producers that all came within a short time. A rolling restart leaves the same, unless they fill the heap.
func (f *topicFacts) mayBeRestart(fills bool) bool {
	return f.span > 0 && (f.newborn < newbornEnough || f.newborn < youngBirths && f.span < restartSpan) && !fills
}

// fillsHeap says whether the counted entries of one topic alone take a part of the heap that is a danger.
func (f *findings) fillsHeap(t *topicFacts) bool {
	if t.span == 0 {
		return false
	}
	entries := 0.0
	for _, p := range f.partitions[t.name] {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil {
			entries += float64(set.Producers)
		}
	}
	heapMax, _ := f.judgedHeap(&Heap{HeapMax: f.knownHeap()})
	return shareOf(entries*f.entrySize(t), heapMax) > shareFound
}

// knownHeap is -Xmx as given or by metrics; 0 if neither tells.
func (f *findings) knownHeap() float64 { return math.Max(float64(f.heapMax), 0) }
