package past

import (
	"fmt"
	"math"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// Thresholds for evidence that gives only the number of entries, such as a class histogram or a log line.
const (
	// ManyEntries is a suspiciously high number of producer entries for one broker. Applications that reuse their
	// producers stay below it.
	ManyEntries = 100_000
	// Fewer than FewEntries entries on a broker are normal.
	FewEntries = 10_000
	// The number of producer entries counts as growing if it rose by at least GrownLeast, and by at least the fraction
	// GrownShare.
	GrownLeast = YoungBirths
	GrownShare = 0.1
	// spanLeast is the shortest observation on which a forecast is based. Over a shorter time, many
	// applications that start together can look like a leak.
	spanLeast = 10 * time.Minute
	// Fewer than YoungBirths new producers within RestartSpan may be a rolling restart.
	RestartSpan = time.Hour
	// latestLeast is the number of new entries from which one hour shows a rate, to about a tenth.
	latestLeast = 100
)

// observeFiles applies the rules for the files of a broker. They have no present, and no counter to ask.
func (in *Input) observeFiles() *Facts {
	in.Remembered = entryTotalsOf(in.Scan)
	f := in.sample(noHolidays)
	f.revise(f.withRetainedPauses())
	for _, t := range f.Topics {
		f.settle(t)
		f.latestRate(t)
		t.current = t.Births
	}
	f.foresee()
	f.classify()
	f.Births = f.birthRateInFiles()
	f.Covered = f.inspectedShare()
	f.setsBasis = f.basisOfSets()
	return f
}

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

func (g *Growth) Span() time.Duration { return evidence.Duration(g.Seconds) }

// entryTotals holds the totals for all producers of a dead broker, taken from its heap or summed over its partitions.
type entryTotals struct {
	Known   bool
	AtLeast bool
	Entries float64
	Batches float64 // mean number of batches per entry, 1 to 5; 0 if unknown
	Used    float64 // bytes of heap in use; 0 if unknown
	entry   float64 // measured bytes per entry; 0 if unknown
	Growth  *Growth // nil unless the entries were counted at two different times
}

// entryTotalsOf returns the totals found in a broker's files.
func entryTotalsOf(s *evidence.Scan) (r entryTotals) {
	first := map[string]*evidence.BrokerMetrics{}
	for i := range s.Metrics {
		m := &s.Metrics[i]
		r.Used = math.Max(r.Used, calc.Finite(m.Values[evidence.MetricHeapAfterGC]))
		r.entry = math.Max(r.entry, calc.Finite(m.Values[evidence.MetricEntryBytes]))
		entries, counted := m.Values[evidence.MetricProducerIDs]
		// The negated comparison also rejects NaN.
		if !counted || !(entries >= 0) {
			continue
		}
		// The last count applies, because an autopsy lists the most reliable one last.
		r.Known = true
		r.Entries = calc.Finite(entries)
		r.AtLeast = m.AtLeast
		r.Batches = 0
		if batches := m.Values[evidence.MetricBatches]; batches > 0 && entries > 0 {
			r.Batches = calc.Finite(batches / entries)
		}
		// Sources differ in what they cover, so only two counts from the same one show a growth.
		if before := first[m.URL]; before == nil {
			first[m.URL] = m
		} else if span := m.At.Sub(before.At); span >= time.Second {
			from := calc.Finite(before.Values[evidence.MetricProducerIDs])
			r.Growth = &Growth{
				From:      int64(math.Min(from, 1e18)),
				To:        int64(math.Min(r.Entries, 1e18)),
				Seconds:   span.Seconds(),
				PerSecond: (r.Entries - from) / span.Seconds(),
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

func (r *entryTotals) Basis() evidence.Basis {
	switch {
	case !r.Known:
		return evidence.Unchecked
	case r.AtLeast:
		return evidence.AtLeast
	}
	return evidence.Counted
}

// UsedOnce returns a lower bound on the share of entries with a single batch. It is 0 if the batches were not counted.
func (r *entryTotals) UsedOnce() float64 {
	if r.Batches <= 0 {
		return 0
	}
	return math.Max(0, math.Min(1, 2-r.Batches))
}

// inspectedShare returns the share of a dead broker's entries that were inspected individually.
func (f *Facts) inspectedShare() float64 {
	entries := int64(0)
	for _, t := range f.Topics {
		entries += t.leftOut
	}
	if f.Remembered.Entries <= 0 {
		return min(float64(len(f.Topics)), 1)
	}
	return math.Min(float64(entries)/f.Remembered.Entries, 1)
}

// Projected returns the growth in entries per second to use for forecasts, or 0 if the observation was too short.
func (r *entryTotals) Projected() float64 {
	if g := r.Growth; g != nil && !g.Guessed && g.Span() >= spanLeast {
		return math.Max(g.PerSecond, 0)
	}
	return 0
}

// Words describes the growth.
func (g *Growth) Words() string {
	s := fmt.Sprintf("producer entries grew from %s to %s in %s, or %s",
		phrase.Count(float64(g.From)), phrase.Count(float64(g.To)),
		phrase.Duration(g.Span()), phrase.RateInWords(g.PerSecond, ""))
	if g.Guessed {
		s += ", based on the files' modification times"
	}
	return s
}

// Death returns the OutOfMemoryError that a broker reported, or nil.
func (in *Input) Death() *evidence.Death {
	for i := range in.Scan.Brokers {
		if d := in.Scan.Brokers[i].Death; d != nil {
			return d
		}
	}
	return nil
}

// addSummaries fills in the topic's producer counts and rates from per-partition totals. It handles partitions that
// were read only once, and whose producers are not listed individually.
func (f *Topic) addSummaries() {
	var first, last, most int64
	var entries, transactional int64
	for _, t := range f.summaries {
		n := t.Newborn
		transactional += n.Transactional
		if first == 0 || n.FirstTime < first {
			first = n.FirstTime
		}
		last = max(last, n.LastTime)
		if f.Least < 0 || n.LeastPID < f.Least {
			f.Least = n.LeastPID
		}
		f.Most = max(f.Most, n.MostPID)
		entries += t.NewbornLeftOut
		if t.NewbornLeftOut > most {
			most = t.NewbornLeftOut
			f.BatchesMedian = n.BatchesMedian
			f.LifeMedian = evidence.Duration(n.LifeMedian)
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
	ids := math.Min(float64(entries), math.Max(float64(f.Most)-float64(f.Least)+1, 1))
	if f.usedOnce > 0 {
		ids = math.Min(ids, float64(f.usedOnce))
	}
	f.spread = float64(entries) / ids
	f.Newborn = int64(ids)
	f.Total = max(int64(ids), int64(float64(f.Total)/f.spread))
	f.NewTransactional += int64(math.Round(float64(transactional) / f.spread))
	if f.LifeMedian >= shortLife {
		// The median producer started halfway through the observed period, so it can have lived for only half of it.
		f.livedRatio = min(2*f.LifeMedian.Seconds()/f.span.Seconds(), 1)
	}
}

// latestRate gives a leak in a broker's files the rate of its last hour, which is what a scan would have measured. The
// mean remains for a leak that comes in bursts, or whose last hour has too few new producers to show a rate.
func (in *Input) latestRate(t *Topic) {
	x := t.Trend
	counted := x != nil && x.basis == evidence.Counted
	if !counted || x.Pace.Activity == Stopped || x.Pace.Intermittent() {
		return
	}
	from := x.Last.Add(-time.Hour)
	rate := x.Curve.Rate(from, x.Last)
	slowed := in.Death() != nil && rate < x.rate // A full heap slows the clients down.
	if slowed || from.Before(x.First) || x.Curve.Sum(from, x.Last) < latestLeast {
		return
	}
	x.rate = rate
	x.Pace.From = calc.Dated(from)
	if !x.Future.Repeats() {
		x.Future = curve.Constant(rate)
	}
	t.Pace = x.Pace
	t.Entries = rate
	t.Births = rate / t.FanOut
	t.How = "new producers in the leak's last hour"
}
