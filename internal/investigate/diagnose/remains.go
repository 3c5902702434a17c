package diagnose

import (
	"fmt"
	"math"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// Thresholds for evidence that gives only the number of entries, such as a class histogram or a log line.
const (
	// manyEntries is a suspiciously high number of producer entries for one broker. Applications that reuse their
	// producers stay below it.
	manyEntries = 100_000
	// Fewer than fewEntries entries on a broker are normal.
	fewEntries = 10_000
	// The number of producer entries counts as growing if it rose by at least grownLeast, and by at least the fraction
	// grownShare.
	grownLeast = youngBirths
	grownShare = 0.1
	// spanLeast is the shortest observation on which a forecast is based. Over a shorter time, many
	// applications that start together can look like a leak.
	spanLeast = 10 * time.Minute
	// Fewer than youngBirths new producers within restartSpan may be a rolling restart.
	restartSpan = time.Hour
	// latestLeast is the number of new entries from which one hour shows a rate, to about a tenth.
	latestLeast = 100
)

// Growth is the change in the number of entries between two counts on one broker.
type Growth struct {
	From      int64   `json:"from"`
	To        int64   `json:"to"`
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"per_second"`
	// Guessed is set if Seconds is unreliable: it is the difference between two files' modification times, and is so
	// small that those times may only show when the files were copied.
	Guessed bool   `json:"guessed,omitempty"`
	Source  string `json:"source"`
}

func (g *Growth) span() time.Duration { return evidence.Duration(g.Seconds) }

// entryTotals holds the totals for all producers of a dead broker, taken from its heap or summed over its partitions.
type entryTotals struct {
	known   bool
	atLeast bool
	entries float64
	batches float64 // mean number of batches per entry, 1 to 5; 0 if unknown
	used    float64 // bytes of heap in use; 0 if unknown
	entry   float64 // measured bytes per entry; 0 if unknown
	growth  *Growth // nil unless the entries were counted at two different times
}

// entryTotalsOf returns the totals found in a broker's files. It returns the zero value for a live cluster, which
// provides more detailed evidence.
func entryTotalsOf(s *evidence.Scan) (r entryTotals) {
	if !s.Remains {
		return r
	}
	first := map[string]*evidence.BrokerMetrics{}
	for i := range s.Metrics {
		m := &s.Metrics[i]
		r.used = math.Max(r.used, finite(m.Values[evidence.MetricHeapAfterGC]))
		r.entry = math.Max(r.entry, finite(m.Values[evidence.MetricEntryBytes]))
		entries, counted := m.Values[evidence.MetricProducerIDs]
		// The negated comparison also rejects NaN.
		if !counted || !(entries >= 0) {
			continue
		}
		// The last count applies, because an autopsy lists the most reliable one last.
		r.known = true
		r.entries = finite(entries)
		r.atLeast = m.AtLeast
		r.batches = 0
		if batches := m.Values[evidence.MetricBatches]; batches > 0 && entries > 0 {
			r.batches = finite(batches / entries)
		}
		// Sources differ in what they cover, so only two counts from the same one show a growth.
		if before := first[m.URL]; before == nil {
			first[m.URL] = m
		} else if span := m.At.Sub(before.At); span >= time.Second {
			from := finite(before.Values[evidence.MetricProducerIDs])
			r.growth = &Growth{
				From:      int64(math.Min(from, 1e18)),
				To:        int64(math.Min(r.entries, 1e18)),
				Seconds:   span.Seconds(),
				PerSecond: (r.entries - from) / span.Seconds(),
				Guessed:   before.AtOfFile && m.AtOfFile && span < copiedApart,
				Source:    m.URL,
			}
		}
	}
	return r
}

// If the modification times of two files differ by less than copiedApart, they may only show when the files
// were copied.
const copiedApart = time.Minute

func (r *entryTotals) basis() evidence.Basis {
	switch {
	case !r.known:
		return evidence.Unchecked
	case r.atLeast:
		return evidence.AtLeast
	}
	return evidence.Counted
}

// unproven changes Absent to NotChecked in findings that are based on incomplete or old files. Such files can show a
// cause, but cannot rule it out.
func (f *findings) unproven(hs []Horseman) []Horseman {
	if !f.scan.Remains || f.life.Bounded != "" || f.remembered.basis() == evidence.Counted {
		return hs
	}
	for i := range hs {
		h := &hs[i]
		// H4 checks whether the producers of the suspect topics lack a transactional id. If there are such topics, keep
		// its status, because it does not depend on the missing files.
		ofLeaks := h.ID == "H4" && len(f.ranked) > 0
		if h.Status == Absent && !ofLeaks {
			h.Status = NotChecked
			h.Why = whyPartial
		}
	}
	return hs
}

const whyPartial = "the files are old or cover only a part of the broker"

// usedOnce returns a lower bound on the share of entries with a single batch. It is 0 if the batches were not counted.
func (r *entryTotals) usedOnce() float64 {
	if r.batches <= 0 {
		return 0
	}
	return math.Max(0, math.Min(1, 2-r.batches))
}

// entryBytes returns the size of one entry, as measured on this heap or else as known for the Kafka version.
func (f *findings) entryBytes(batches float64) float64 {
	if f.remembered.entry > 0 {
		return f.remembered.entry
	}
	batches = math.Max(batches, f.remembered.batches)
	return entryBytes(f.version.taken(), batches, f.heapMax, f.scan.Given.CompactHeaders)
}

// inspectedShare returns the share of a dead broker's entries that were inspected individually.
func (f *findings) inspectedShare() float64 {
	entries := int64(0)
	for _, t := range f.topics {
		entries += t.leftOut
	}
	if f.remembered.entries <= 0 {
		return min(float64(len(f.topics)), 1)
	}
	return math.Min(float64(entries)/f.remembered.entries, 1)
}

// addHeapGrowth adds the growth between two counts of a dead broker's producer entries to loads. It does nothing if a
// growth rate is already known from the topics' records.
func (f *findings) addHeapGrowth(loads map[int32]*load) {
	if f.remembered.projected() <= 0 || len(f.scan.Brokers) == 0 {
		return
	}
	id := f.scan.Brokers[0].ID
	l := loadAt(loads, id)
	if l.entries.rate > 0 {
		return
	}
	l.entries.add(f.grownPile(max(f.remembered.entries-l.entries.count, 0), f.entryBytes(1)), 1)
}

// grownPile returns the pile of count entries of per bytes that continue the growth between two counts.
func (f *findings) grownPile(count, per float64) pile {
	stay := f.life.Stay()
	return f.tallied(count, max(f.remembered.growth.PerSecond, 0), stay).pileAt(count, stay, per)
}

// projected returns the growth in entries per second to use for forecasts, or 0 if the observation was too short.
func (r *entryTotals) projected() float64 {
	if g := r.growth; g != nil && !g.Guessed && g.span() >= spanLeast {
		return math.Max(g.PerSecond, 0)
	}
	return 0
}

// growing reports whether the growth of the broker's producer entries suggests a leak. The increase must be large. In
// addition, either most entries must have a single batch, or the growth must be fast enough to take much of the heap.
func (f *findings) growing() bool {
	g := f.remembered.growth
	if g == nil || f.life.Bounded != "" || len(f.heap) == 0 {
		return false
	}
	increase := g.To - g.From
	if increase < grownLeast || float64(increase) < grownShare*float64(g.From) {
		return false
	}
	if f.remembered.usedOnce() >= newbornShareFound {
		return true
	}
	grown := f.grownPile(0, f.heap[0].EntryBytes)
	return grown.plateau(curve.Forever) > shareAbsent*f.heap[0].JudgedMax
}

// manyUsedOnce reports whether there are too many single-batch entries to blame on a broker restart, which also leaves
// every entry with one batch.
func (f *findings) manyUsedOnce() bool {
	return f.remembered.entries >= manyEntries && f.remembered.usedOnce() >= newbornShareFound
}

// byNumbers decides from the total number of entries whether producers are being recreated (finding H1), and stores the
// result in h. It does nothing and returns false if the total is unknown, or if at least half of the entries were
// inspected individually.
func (f *findings) byNumbers(h *Horseman) bool {
	r := &f.remembered
	if !r.known || f.covered >= 0.5 {
		return false
	}
	entries := phrase.Count(r.entries)
	once := r.usedOnce()
	source := "entries on the heap"
	h.Evidence = []Number{{Name: "entries of producers", Value: r.entries, Source: source}}
	if r.batches > 0 {
		h.Evidence = append(h.Evidence, Number{
			Name:   "remembered batches of an entry",
			Value:  r.batches,
			Source: source,
		})
	}
	h.Sentence = "the broker holds " + entries + " producer entries"
	// The signs of a leak come first, because even a lower bound can show one. Only a complete count rules it out.
	switch {
	case f.manyUsedOnce():
		h.Status = Found
		h.Confidence = Possible
		h.Sentence = fmt.Sprintf("%s entries belong to producers that were used once", phrase.Count(r.entries*once))
		h.Why = fmt.Sprintf("%.2f batches per entry", r.batches)
	case f.growing():
		h.Status = Half
		h.Confidence = Possible
		h.Sentence = r.growth.words()
		h.Why = "many applications starting together could also cause this"
		if r.growth.span() >= restartSpan && !r.growth.Guessed {
			h.Confidence = Likely
			h.Why = "the growth lasted too long to be caused by applications restarting"
		}
	case r.entries >= manyEntries && once >= newbornShareNone,
		r.entries >= fewEntries && once >= newbornShareFound && f.largestShare(f.loaded) >= shareAbsent:
		h.Status = Half
		h.Confidence = Possible
		h.Sentence = fmt.Sprintf("at least %s of %s entries belong to producers that were used once", phrase.Percent(once), entries)
	case r.atLeast:
		h.Sentence = "the broker holds at least " + entries + " producer entries"
		h.Why = whyPartial
	case r.entries < fewEntries:
		h.Status = Absent
		h.Sentence += ", too few for a leak"
		if r.entries == 0 {
			h.Sentence = "the broker holds no producer entries"
		}
	case once >= newbornShareFound:
		h.Sentence = fmt.Sprintf("at least %s of %s entries have one batch", phrase.Percent(once), entries)
		h.Why = "entries also have only one batch after a restart of the broker; add snapshots, or a second histogram from an hour later"
	case r.batches <= 0:
		h.Why = "add snapshots, segments or a heap dump to see how often each producer was used"
	default:
		h.Status = Absent
		h.Why = fmt.Sprintf("%.2f batches per entry", r.batches)
	}
	return true
}

// words describes the growth.
func (g *Growth) words() string {
	s := fmt.Sprintf("producer entries grew from %s to %s in %s, or %s",
		phrase.Count(float64(g.From)), phrase.Count(float64(g.To)),
		inWords(g.span()), phrase.RateInWords(g.PerSecond, ""))
	if g.Guessed {
		s += ", based on the files' modification times"
	}
	return s
}

// historyShowsLeak reports whether a dead broker's files show that producer ids were recently handed out at a high
// rate, which the inspected topics do not explain.
func (f *findings) historyShowsLeak() bool {
	b := &f.births
	if b.Source != evidence.SourceClock || b.PerSecond-b.Error < birthsPerSecondMin {
		return false
	}
	return f.birthsSeen() < explainedEnough*b.PerSecond
}

// death returns the OutOfMemoryError that a broker reported, or nil.
func (f *findings) death() *evidence.Death {
	for i := range f.scan.Brokers {
		if d := f.scan.Brokers[i].Death; d != nil {
			return d
		}
	}
	return nil
}

// addSummaries fills in the topic's producer counts and rates from per-partition totals. It handles partitions that
// were read only once, and whose producers are not listed individually.
func (f *topicFacts) addSummaries() {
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
		entries += t.NewbornLeftOut
		if t.NewbornLeftOut > most {
			most = t.NewbornLeftOut
			f.batchesMedian = n.BatchesMedian
			f.lifeMedian = evidence.Duration(n.LifeMedian)
		}
	}
	if entries <= 0 {
		return
	}
	f.firstBirth = first
	f.lastBirth = last
	f.span = max(evidence.Between(first, last), time.Second)
	// Estimate the number of distinct producers, since one producer can have entries in many partitions. Cap the
	// estimate at the size of the producer id range and, if known, at the number of producers that wrote only one batch
	// (f.usedOnce).
	ids := math.Min(float64(entries), math.Max(float64(f.most)-float64(f.least)+1, 1))
	if f.usedOnce > 0 {
		ids = math.Min(ids, float64(f.usedOnce))
	}
	f.spread = float64(entries) / ids
	f.newborn = int64(ids)
	f.total = max(int64(ids), int64(float64(f.total)/f.spread))
	f.newTransactional += int64(math.Round(float64(transactional) / f.spread))
	if f.lifeMedian >= shortLife {
		// The median producer started halfway through the observed period, so it can have lived for only half of it.
		f.livedRatio = min(2*f.lifeMedian.Seconds()/f.span.Seconds(), 1)
	}
}

// latestRate gives a leak in a broker's files the rate of its last hour, which is what a scan would have measured. The
// mean remains for a leak that comes in bursts, or whose last hour has too few new producers to show a rate.
func (f *findings) latestRate(t *topicFacts) {
	x := t.trend
	counted := f.scan.Remains && x != nil && x.basis == evidence.Counted
	if !counted || x.pace.Activity == Stopped || x.pace.Intermittent() {
		return
	}
	from := x.Last.Add(-time.Hour)
	rate := x.curve.Rate(from, x.Last)
	slowed := f.death() != nil && rate < x.rate // A full heap slows the clients down.
	if slowed || from.Before(x.First) || x.curve.Sum(from, x.Last) < latestLeast {
		return
	}
	x.rate = rate
	x.pace.From = dated(from)
	if !x.future.Repeats() {
		x.future = curve.Constant(rate)
	}
	t.pace = x.pace
	t.entries = rate
	t.births = rate / t.fanOut
	t.current = rate / t.fanOut
	t.how = "new producers in the leak's last hour"
}

// fillsHeap reports whether the counted entries of one topic alone take a dangerous share of the heap.
func (f *findings) fillsHeap(t *topicFacts, live *liveEntries) bool {
	return live.source == evidence.SourceSets && f.largestShare(t.loads) > shareFound
}
