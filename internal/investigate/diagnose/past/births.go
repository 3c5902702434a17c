package past

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

const (
	blockSize = 1000 // ids in a block (ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE)
	// everMax: ids above it were not counted up from zero.
	everMax = 1 << 32
	// restartAfter is the time between two probes of a broker from which on a restart in between, which drops the rest of its
	// blocks, is counted into the error.
	restartAfter = 10 * time.Minute
	// counterSpanMin is the shortest time between a broker's first and last probe that tells a rate: probes in a row show one moment,
	// and a broker that pauses to collect garbage hands out many ids right after it.
	counterSpanMin = 2 * time.Second
	// counterCoverage is the share of the interval that a broker's probes must span for it to count as measured.
	counterCoverage = 0.75
	// ExplainedEnough is the share of the cluster's new producers from which on the sampled topics account for them.
	ExplainedEnough = 0.5
	// counterEnough is how many births between probes are no accident of a tool or two that started.
	counterEnough = 20
	// restSpanMin is the shortest time over which a counter at rest speaks for health.
	restSpanMin = 5 * time.Second
	// jobStart is the time for which the tasks of a job may write with the ids that they have got at its start.
	jobStart = 5 * time.Minute
)

// Births is the rate at which the cluster makes producer ids.
type Births struct {
	Known     bool    `json:"known"`
	PerSecond float64 `json:"per_second"`
	Error     float64 `json:"error"` // plus or minus, per second
	Source    string  `json:"source"`
	How       string  `json:"how"`
	// AtLeast is set if the rate covers only some of the brokers or topics.
	AtLeast bool `json:"at_least,omitempty"`
	// Ever is about how many producers the cluster ever made; -1 if the ids do not tell.
	Ever int64 `json:"ever"`
}

// CounterBirths is the number of new producers according to the probes of the producer id counter.
type CounterBirths struct {
	Known            bool
	AtLeast          bool          // some broker was not probed over the whole interval
	Restarted        bool          // the ids leapt or fell, so the figures cover only the probes after that
	Span             time.Duration // between the first and the last probe
	Count            float64       // ids handed out in that time, excluding the probes
	PerSecond, Error float64       // the rate, and its error in both directions
	Model            evidence.IDModel

	probed   bool    // a probe received an id
	most     int64   // the highest of those ids
	firstIDs []int64 // of each broker's first probe; not empty if Known
	How      string
}

// Ever returns about how many producers the cluster has ever created, if the ids show that.
func (b *CounterBirths) Ever() (ids int64, known bool) {
	if !b.probed || b.most >= everMax {
		return 0, false
	}
	return b.most, true
}

// idModel is the model that was found, or what the vendor is known for.
func idModel(c *evidence.Cluster) evidence.IDModel {
	if c.Vendor == evidence.VendorOttla { // all its brokers pass the request on to the controller
		return evidence.IDsGlobal
	}
	if c.IDs != evidence.IDsUnknown {
		return c.IDs
	}
	switch c.Vendor {
	case evidence.VendorKafka, evidence.VendorAutoMQ:
		return evidence.IDsInBlocks
	case evidence.VendorRedpanda:
		return evidence.IDsGlobal
	}
	return evidence.IDsUnknown
}

// BirthsByCounter evaluates the probes of a scan. It needs no other evidence than a sweep has.
func BirthsByCounter(s *evidence.Scan) CounterBirths {
	b := CounterBirths{Model: idModel(&s.Cluster)}
	if b.Model == evidence.IDsRandom || b.Model == evidence.IDsUnknown {
		return b
	}
	probes := make([]evidence.CounterProbe, 0, min(len(s.Counter), evidence.CounterProbesMax))
	for _, p := range s.Counter {
		if p.PID >= 0 && len(probes) < evidence.CounterProbesMax {
			probes = append(probes, p)
			b.probed, b.most = true, max(b.most, p.PID)
		}
	}
	slices.SortStableFunc(probes, func(a, b evidence.CounterProbe) int { return a.At.Compare(b.At) })
	from := lastRestart(probes, b.Model)
	if b.Restarted, probes = from > 0, probes[from:]; len(probes) < 2 {
		return b
	}
	b.firstIDs = firstIDsOf(probes)
	failed := failedSince(s, probes[0].At)
	if b.Model == evidence.IDsGlobal {
		b.ascending("shared id counter", probes, float64(len(failed)))
	} else {
		b.blocks(probes, issuers(s, probes), failed)
	}
	return b
}

// lastRestart returns the index of the first probe after the last discontinuity in the ids, or 0.
func lastRestart(probes []evidence.CounterProbe, model evidence.IDModel) (from int) {
	w := NewIDWalk(model)
	for i, p := range probes {
		if w.EndsAt(p) {
			from, w = i, NewIDWalk(model)
		}
		w.Add(p)
	}
	return from
}

// issuers counts the brokers that may have handed out ids. A broker that is down is no longer in Scan.Brokers, but it
// is still a replica, or it responded to an earlier probe.
func issuers(s *evidence.Scan, probes []evidence.CounterProbe) int {
	ids := brokersIn(s)
	for _, p := range probes {
		ids[p.Broker] = true
	}
	return len(ids)
}

func brokersIn(s *evidence.Scan) map[int32]bool {
	ids := map[int32]bool{}
	for i := range s.Brokers {
		ids[s.Brokers[i].ID] = true
	}
	for i := range s.Partitions {
		for _, id := range s.Partitions[i].Replicas {
			ids[id] = true
		}
	}
	return ids
}

// failedSince returns the broker of each probe that may have used up an id without returning it.
func failedSince(s *evidence.Scan, since time.Time) (brokers []int32) {
	for _, p := range s.Counter {
		if p.PID < 0 && p.Error != "" && !p.At.Before(since) {
			brokers = append(brokers, p.Broker)
		}
	}
	return brokers
}

// ascending measures one ascending counter. Concurrent probes may return in another order than their ids.
func (b *CounterBirths) ascending(name string, probes []evidence.CounterProbe, off float64) {
	byID := func(x, y evidence.CounterProbe) int { return cmp.Compare(x.PID, y.PID) }
	first, last := slices.MinFunc(probes, byID), slices.MaxFunc(probes, byID)
	moved := float64(last.PID-first.PID) - float64(len(probes)-1)
	if b.Span = last.At.Sub(first.At); b.Span >= counterSpanMin && moved >= 0 {
		b.set(moved, off, fmt.Sprintf("%s: %s - %s, minus %d probes by the scan, in %s", name, phrase.Exact(float64(last.PID)),
			phrase.Exact(float64(first.PID)), len(probes)-1, phrase.Duration(b.Span)))
	}
}

func (b *CounterBirths) set(births, off float64, how string) {
	b.Known, b.Count, b.How = true, births, how
	b.PerSecond, b.Error = calc.Finite(births/b.Span.Seconds()), calc.Finite(off/b.Span.Seconds())
}

// blocks adds up what each broker handed out between its own first and last probe, which is exact within a block. The
// blocks in which no probe fell were used up by a broker that changed its block or was not probed, or are still unused.
func (b *CounterBirths) blocks(probes []evidence.CounterProbe, brokers int, failed []int32) {
	first, last := map[int32]evidence.CounterProbe{}, map[int32]evidence.CounterProbe{}
	for _, p := range probes {
		if _, seen := first[p.Broker]; !seen {
			first[p.Broker] = p
		}
		last[p.Broker] = p
	}
	span, off := probes[len(probes)-1].At.Sub(probes[0].At), float64(len(failed))
	probed, crossed := 0, 0.0
	for id, p := range first {
		probed += calc.OneIf(last[id].At.Sub(p.At) >= max(calc.Scaled(span, counterCoverage), counterSpanMin))
		if p.PID/blockSize != last[id].PID/blockSize {
			if crossed++; span > restartAfter || slices.Contains(failed, id) { // The broker may have restarted.
				off += 2 * blockSize
			}
		}
	}
	if probed == 0 {
		return
	}
	if b.Span = span; brokers == 1 {
		// All blocks are this broker's: what lies between two probes was handed out, or dropped by a restart.
		b.ascending("the broker's id counter", probes, off)
		return
	}
	w := NewIDWalk(b.Model, slices.Collect(maps.Values(first))...)
	for _, p := range probes {
		w.Add(p)
	}
	births, unmet, missing := w.inBlocks, w.unmet(), float64(brokers-probed)
	if crossed+missing > 0 && unmet > 0 {
		// A broker that changed its block may also have used up one that it had fetched before the first probe.
		births, off = births+blockSize*unmet, off+blockSize*(min(unmet, crossed+missing)+crossed)
	}
	b.AtLeast = missing > 0
	b.set(births, off+2*blockSize*missing,
		fmt.Sprintf("id counters of %d of %d brokers over %s, excluding the scan's probes", probed, brokers, phrase.Duration(span)))
}

// counterMost is the highest id that the cluster can have handed out by the end of the scan; 0 if that is not known.
func (b *CounterBirths) counterMost(brokers int) int64 {
	if !b.probed {
		return 0
	}
	return b.most + pidError(b.Model, brokers) + int64(math.Min(4*b.Count, 1e12))
}

// birthRate returns the current rate: that of the counter if it is precise enough, else that of the topics that were
// read twice.
func (f *Facts) birthRate() Births {
	b := Births{Ever: -1}
	if ever, known := f.Counter.Ever(); known {
		b.Ever = ever
	}
	c := &f.Counter
	sum, sampled := f.topicsRate(time.Nanosecond)
	if c.Known && (precise(c.PerSecond, c.Error) || sampled == 0 || sum < 0.5*c.PerSecond) {
		b.AtLeast = c.AtLeast
		return WithRate(b, c.PerSecond, c.Error, evidence.SourceCounter, c.How)
	}
	return withSampledRate(b, sum, sampled)
}

// withSampledRate gives b the sum of the topics' rates, which rests on so many new producers.
func withSampledRate(b Births, sum float64, sampled int64) Births {
	if sampled <= 0 {
		return b
	}
	b.AtLeast = true
	return WithRate(b, sum, sum/math.Sqrt(float64(sampled)), evidence.SourceTails, "new producers in the sampled topics (a lower bound)")
}

// birthRateInFiles is like birthRate. Files have no present, so it prefers the mean of the past.
func (f *Facts) birthRateInFiles() Births {
	b := Births{Ever: -1}
	if n := len(f.IDs.points); n > 0 && f.IDs.points[n-1].PID < everMax {
		b.Ever = f.IDs.points[n-1].PID
	}
	if rate, off, ok := f.pastRate(); ok {
		return WithRate(b, rate, off, evidence.SourceClock, "mean growth of the producer ids over time")
	}
	sum, sampled := f.topicsRate(0)
	if g := f.Remembered.Growth; sampled <= 0 && g != nil && !g.Guessed && g.PerSecond > 0 {
		b.AtLeast = true
		return WithRate(b, g.PerSecond, 0, g.Source, "net growth of the entries (a lower bound, since some expired)")
	}
	return withSampledRate(b, sum, sampled)
}

// precise reports whether a rate's error is small enough for the rate to be used.
func precise(rate, off float64) bool { return off <= 0.5*rate || off < BirthsPerSecondMin }

func WithRate(b Births, perSecond, off float64, source, how string) Births {
	b.Known, b.PerSecond, b.Error, b.Source, b.How = true, calc.Finite(perSecond), calc.Finite(off), source, how
	return b
}

// pastRate returns the mean rate of the ids in a dead broker's files, since their last rise began.
func (f *Facts) pastRate() (perSecond, off float64, ok bool) {
	c := f.IDs.Curve
	if !slices.ContainsFunc(f.Scan.Histories, func(h evidence.History) bool { return h.Source == evidence.SourceClock }) {
		return 0, 0, false
	}
	from := calc.Later(c.From, c.Shape(0).Onset)
	perSecond, off = c.Rate(from, c.To), f.IDs.Off/max(c.To.Sub(from).Seconds(), 1)
	return perSecond, off, c.To.After(from) && precise(perSecond, off)
}

// topicsRate sums the rates of the topics that were watched for at least a time, and counts the new producers behind that sum.
func (f *Facts) topicsRate(watched time.Duration) (perSecond float64, sampled int64) {
	for _, t := range f.Topics {
		if t.Watched.length() >= watched {
			perSecond, sampled = perSecond+t.current, sampled+t.Newborn
		}
	}
	return perSecond, sampled
}

// BirthsSeen returns the new producers a second of all sampled topics.
func (f *Facts) BirthsSeen() (perSecond float64) {
	for _, t := range f.Topics {
		perSecond += t.LocalBirths()
	}
	return perSecond
}

// LocalBirths leaves out the ids of other clusters.
func (f *Topic) LocalBirths() float64 {
	return f.current * (1 - calc.Share{Part: float64(f.Foreign), Whole: float64(f.Newborn)}.Of())
}

// CounterClears reports whether the counter leaves no room for a leak beyond what was seen.
func (f *Facts) CounterClears() bool {
	c := &f.Counter
	if !c.Known || c.Span < restSpanMin {
		return false
	}
	spare := (c.PerSecond + c.Error - f.birthsAccounted()/ExplainedEnough) * c.Span.Seconds()
	return spare-f.rolloutIDs < counterEnough
}

// birthsAccounted returns the producer ids a second that the sampled topics, and transactional ids without a topic, use.
func (f *Facts) birthsAccounted() float64 {
	births := f.BirthsSeen()
	if l := f.Leftover(evidence.TransactionalIDs); l.Unattributed {
		births += max(l.PerSecond, f.TalliedRate(l.Kind))
	}
	for _, t := range f.Topics {
		if t.Minor && t.Trend.Bursts && !t.over { // A job can start the producers of several minutes at once.
			births += t.curve.Busiest(jobStart, t.curve.To.Add(-calc.Week)) / t.FanOut / max(f.Counter.Span, time.Second).Seconds()
		}
	}
	return births
}
