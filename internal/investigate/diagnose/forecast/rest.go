package forecast

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
)

// Constants for estimating the heap used by everything other than producer entries, when no metric reports it.
const (
	// partitionHeap is the heap that each replica adds, in bytes.
	partitionHeap = 16 << 10
	// busyShare is the largest share of the heap that connections, requests and groups are assumed to need.
	busyShare = 0.25
	// runnable is the largest share of the heap that an idle broker is assumed to fill. A fuller broker would have
	// failed even without a leak.
	runnable = 0.8
)

// restOfHeap is the heap used by everything other than producer entries, in bytes. It is a range unless a metric
// reports it.
type restOfHeap struct {
	least, most float64
	source      string
}

// restOf estimates the heap that a broker uses for everything except the client state in l. It uses the metric of heap
// usage after garbage collection. Without that metric, it returns the range between an idle and a busy broker.
func (f *Forecast) restOf(l *curve.Load, m past.BrokerMetric, heapMax float64) restOfHeap {
	cleaner := f.Cleaner
	entries := l.Bytes()
	idleHeap := f.idleHeap()
	r := restOfHeap{least: math.Min(cleaner+idleHeap+float64(l.Partitions)*partitionHeap, runnable*heapMax)}
	// A measurement may be stale, so it lowers neither a metric nor the heap of an idle broker.
	if m.Measured > m.AfterGC && m.Measured <= heapMax && m.Measured >= f.LeastMeasurable(l) {
		r.least = math.Max(m.Measured-entries, math.Min(r.least, f.LeastRest(l)))
		r.most = r.least
		r.source = "--heap-used: heap in use after garbage collection, minus the entries"
		return r
	}
	if m.AfterGC > entries && m.AfterGC <= heapMax {
		r.least = math.Max(m.AfterGC-entries, math.Min(r.least, idleHeap))
		r.most = r.least
		r.source = f.Source.Counts + ": heap in use after garbage collection, minus the entries"
		return r
	}
	// Assume that a busy broker uses at most half of the space that an idle one leaves free. Otherwise its operator
	// would have enlarged the heap.
	r.most = r.least + math.Min(busyShare*heapMax, math.Max(Fillable*heapMax-r.least, 0)/2)
	r.source = fmt.Sprintf("estimated: an idle broker uses %s, including %s for the log cleaner (%s); connections, requests and groups add to that",
		phrase.Bytes(r.least), phrase.Bytes(math.Min(cleaner, r.least)), setup.KeyCleanerBuffer)
	r.least = math.Min(r.least, f.LeastRest(l))
	// Current heap usage includes garbage, so it is an upper bound.
	if used := m.Used - entries; m.Used > 0 && used < r.most {
		r.most = math.Max(used, idleHeap)
		r.least = math.Min(r.least, r.most)
		r.source += "; capped at the heap in use according to " + f.Source.Counts
	}
	return r
}

// LeastRest returns the heap that an idle broker uses at least for everything except the client state in l.
func (f *Forecast) LeastRest(l *curve.Load) float64 {
	rest := f.idleHeap() + float64(l.Partitions)*partitionHeap
	if f.AssumesCleaner() { // The buffer's true size may be small.
		return rest
	}
	return rest + f.Cleaner
}

// LeastMeasurable returns the smallest --heap-used that agrees with a broker's load. A smaller one is mistyped, stale
// or of another process, and would make a busy broker look idle.
func (f *Forecast) LeastMeasurable(l *curve.Load) float64 {
	const tolerance = 0.9 // allows for the errors in the sizes of an entry and of an idle broker
	return tolerance * (l.Bytes() - l.All().Doubt + f.LeastRest(l))
}

// A projection is the future of one broker's load.
type projection struct{ Low, likely, High curve.Series }

func ProjectionOf(l *curve.Load) projection {
	return projection{Low: l.Project(curve.Low), likely: l.Project(curve.Likely), High: l.Project(curve.High)}
}

// untilFull returns the time until a heap is full.
//
// The early end assumes the high scenario, that other data takes r.most bytes, and that the broker fails once garbage
// collection dominates. The late end assumes the low scenario, r.least bytes, and that the whole heap is usable. An old
// leak approaches the limit slowly, since its entries expire, so these ends can be "now" and "never".
func (r restOfHeap) untilFull(p projection, heapMax float64) Range {
	return Range{Soonest: p.High.Until(Fillable*heapMax - r.most), Latest: p.Low.Until(heapMax - r.least)}
}

// leaving returns r for a broker that has worked with a load of so many bytes. The rest of its heap left room for them.
func (r restOfHeap) leaving(survived, heapMax float64) restOfHeap {
	if most := max(Fillable*heapMax-survived, r.least); most < r.most {
		r.most = most
		r.source += "; capped at the room that the leaks have left so far"
	}
	return r
}

// survived returns the largest load with which a broker is known to work, in the terms of the high scenario, or 0.
func (f *Forecast) survived(l *curve.Load, future projection) float64 {
	const (
		// proof is the time for which a broker must have kept working, and the step in which its past is searched.
		proof = time.Hour
		// sameLoad is the ratio up to which two loads count as equal, so that one that stays is no new peak.
		sameLoad = 1.002
	)
	trends := f.trends()
	unrecorded := func(t *past.Trend) bool { return !t.Recorded() }
	if !f.Source.Present || len(f.Missing) > 0 || len(trends) == 0 || slices.ContainsFunc(trends, unrecorded) {
		return 0
	}
	peak := l.Held(proof)
	doubt := l.All().Doubt
	if slices.ContainsFunc(trends, func(t *past.Trend) bool { return t.Blurred && t.Bursts }) {
		return peak*sameLoad + doubt // The peaks of such a leak do not show in its curve.
	}
	for ago := 2 * proof; ago < calc.Week; ago += proof {
		peak = max(peak, l.Held(ago))
	}
	// The peaks of a level leak differ by the errors of their samples.
	if level := peak * (1 + LevelNoise); future.likely.Peak(0, curve.Forever) <= level {
		return level + doubt
	}
	return peak*sameLoad + doubt
}

// idleHeap returns the heap that an idle broker uses in addition to the cleaner's buffer. Class histograms showed 10
// MiB in Kafka 2.3, 12 in 2.8, 20 in 3.3, 31 in 3.9 and 36 in 4.3.
func (f *Forecast) idleHeap() float64 {
	switch {
	case f.Version.AllBelow(3, 0):
		return 10 << 20
	case f.Version.AllBelow(3, 4):
		return 20 << 20
	}
	return 36 << 20
}

// AssumesCleaner reports whether the size of the log cleaner's buffer is a default that stands in for an unread value.
func (f *Forecast) AssumesCleaner() bool {
	given := f.Scan.Given.BrokerConfigs
	return !f.Life.Read && given[setup.KeyCleanerBuffer] == "" && given[setup.KeyCleanerEnabled] != "false"
}
