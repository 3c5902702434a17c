package diagnose

import (
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// Constants for estimating the heap used by everything other than producer entries, when no metric reports it.
const (
	keyCleanerBuffer  = "log.cleaner.dedupe.buffer.size"
	keyCleanerEnabled = "log.cleaner.enable"
	// cleanerBuffer is the default of log.cleaner.dedupe.buffer.size in all versions. Brokers allocate it at startup,
	// even if they never use it.
	cleanerBuffer = 128 << 20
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
func (f *findings) restOf(l *load, m brokerMetric, heapMax float64) restOfHeap {
	cleaner := f.cleaner
	entries := l.bytes()
	idleHeap := f.idleHeap()
	r := restOfHeap{least: math.Min(cleaner+idleHeap+float64(l.partitions)*partitionHeap, runnable*heapMax)}
	// A measurement may be stale, so it lowers neither a metric nor the heap of an idle broker.
	if m.measured > m.afterGC && m.measured <= heapMax && m.measured >= f.leastMeasurable(l) {
		r.least = math.Max(m.measured-entries, math.Min(r.least, f.leastRest(l)))
		r.most = r.least
		r.source = "--heap-used: heap in use after garbage collection, minus the entries"
		return r
	}
	if m.afterGC > entries && m.afterGC <= heapMax {
		r.least = math.Max(m.afterGC-entries, math.Min(r.least, idleHeap))
		r.most = r.least
		r.source = f.metricsSource() + ": heap in use after garbage collection, minus the entries"
		return r
	}
	// Assume that a busy broker uses at most half of the space that an idle one leaves free. Otherwise its operator
	// would have enlarged the heap.
	r.most = r.least + math.Min(busyShare*heapMax, math.Max(Fillable*heapMax-r.least, 0)/2)
	r.source = fmt.Sprintf("estimated: an idle broker uses %s, including %s for the log cleaner (%s); connections, requests and groups add to that",
		phrase.Bytes(r.least), phrase.Bytes(math.Min(cleaner, r.least)), keyCleanerBuffer)
	r.least = math.Min(r.least, f.leastRest(l))
	// Current heap usage includes garbage, so it is an upper bound.
	if used := m.used - entries; m.used > 0 && used < r.most {
		r.most = math.Max(used, idleHeap)
		r.least = math.Min(r.least, r.most)
		r.source += "; capped at the heap in use according to " + f.metricsSource()
	}
	return r
}

// leastRest returns the heap that an idle broker uses at least for everything except the client state in l.
func (f *findings) leastRest(l *load) float64 {
	rest := f.idleHeap() + float64(l.partitions)*partitionHeap
	if f.assumesCleaner() { // The buffer's true size may be small.
		return rest
	}
	return rest + f.cleaner
}

// leastMeasurable returns the smallest --heap-used that agrees with a broker's load. A smaller one is mistyped, stale
// or of another process, and would make a busy broker look idle.
func (f *findings) leastMeasurable(l *load) float64 {
	const tolerance = 0.9 // allows for the errors in the sizes of an entry and of an idle broker
	return tolerance * (l.bytes() - l.all().doubt + f.leastRest(l))
}

// ignoredHeapsWords returns a sentence for each --heap-used that restOf ignores as implausible.
func (f *findings) ignoredHeapsWords() (out []string) {
	for i := range f.heap {
		h := &f.heap[i]
		measured := f.metrics[h.Broker].measured
		if measured == 0 || f.life.Bounded != "" {
			continue
		}
		ignored := fmt.Sprintf("--heap-used is ignored for %s: %s is ", brokerName(h.Broker), phrase.Bytes(measured))
		switch {
		case h.HeapMax > 0 && measured > h.HeapMax:
			out = append(out, ignored+"more than its heap of "+phrase.Bytes(h.HeapMax)+".")
		case measured < f.leastMeasurable(h.load):
			out = append(out, ignored+"less than the "+phrase.Bytes(h.load.bytes()+f.leastRest(h.load))+
				" that an idle broker needs with these entries. Measure again, or pass --metrics.")
		}
	}
	return out
}

// cleanerBufferOf returns the bytes that the log cleaner allocates permanently. It takes the maximum over the brokers
// that reported their settings, since the others are probably configured alike.
func cleanerBufferOf(brokers []evidence.Broker) float64 {
	most := -1.0
	for i := range brokers {
		if c := brokers[i].Configs; c[keyCleanerEnabled].Value == "false" {
			most = max(most, 0)
		} else if n := numberOf(c[keyCleanerBuffer].Value); n > 0 {
			most = max(most, n)
		}
	}
	if most < 0 {
		return cleanerBuffer
	}
	return most
}

// A Range is the time until a heap is full. An end is 0 if the heap is full now, and curve.Forever if the leaks level
// off first.
type Range struct{ Soonest, Latest time.Duration }

// RangeOf returns the range whose ends have the given form in JSON.
func RangeOf(soonest, latest float64) Range {
	return Range{Soonest: timeOf(soonest), Latest: timeOf(latest)}
}

// Seconds returns the ends in their form in JSON.
func (r Range) Seconds() (soonest, latest float64) { return secondsOf(r.Soonest), secondsOf(r.Latest) }

// end returns the last end that is within forecastMax, or else the earlier one.
func (r Range) end() time.Duration {
	if r.Latest > forecastMax {
		return r.Soonest
	}
	return max(r.Soonest, r.Latest)
}

// timeOf is the inverse of secondsOf.
func timeOf(seconds float64) time.Duration {
	if seconds < 0 {
		return curve.Forever
	}
	return evidence.Duration(seconds)
}

// secondsOf returns a time left in its form in JSON.
func secondsOf(d time.Duration) float64 {
	if d >= curve.Forever {
		return -1
	}
	return d.Seconds()
}

// A projection is the future of one broker's load.
type projection struct{ low, likely, high curve.Series }

func projectionOf(l *load) projection {
	return projection{low: l.project(curve.Low), likely: l.project(curve.Likely), high: l.project(curve.High)}
}

// untilFull returns the time until a heap is full.
//
// The early end assumes the high scenario, that other data takes r.most bytes, and that the broker fails once garbage
// collection dominates. The late end assumes the low scenario, r.least bytes, and that the whole heap is usable. An old
// leak approaches the limit slowly, since its entries expire, so these ends can be "now" and "never".
func (r restOfHeap) untilFull(p projection, heapMax float64) Range {
	return Range{Soonest: p.high.Until(Fillable*heapMax - r.most), Latest: p.low.Until(heapMax - r.least)}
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
func (f *findings) survived(l *load, future projection) float64 {
	const (
		// proof is the time for which a broker must have kept working, and the step in which its past is searched.
		proof = time.Hour
		// sameLoad is the ratio up to which two loads count as equal, so that one that stays is no new peak.
		sameLoad = 1.002
	)
	trends := f.trends()
	unrecorded := func(t *trend) bool { return !t.recorded() }
	if f.scan.Remains || len(f.missing) > 0 || len(trends) == 0 || slices.ContainsFunc(trends, unrecorded) {
		return 0
	}
	peak := l.held(proof)
	doubt := l.all().doubt
	if slices.ContainsFunc(trends, func(t *trend) bool { return t.Blurred && t.Bursts }) {
		return peak*sameLoad + doubt // The peaks of such a leak do not show in its curve.
	}
	for ago := 2 * proof; ago < week; ago += proof {
		peak = max(peak, l.held(ago))
	}
	// The peaks of a level leak differ by the errors of their samples.
	if level := peak * (1 + fixNoise); future.likely.Peak(0, curve.Forever) <= level {
		return level + doubt
	}
	return peak*sameLoad + doubt
}

// idleHeap returns the heap that an idle broker uses in addition to the cleaner's buffer. Class histograms showed 10
// MiB in Kafka 2.3, 12 in 2.8, 20 in 3.3, 31 in 3.9 and 36 in 4.3.
func (f *findings) idleHeap() float64 {
	switch {
	case f.version.allBelow(3, 0):
		return 10 << 20
	case f.version.allBelow(3, 4):
		return 20 << 20
	}
	return 36 << 20
}
