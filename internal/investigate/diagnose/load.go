package diagnose

import (
	"math"
	"slices"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// A pile models the memory used by producer entries, transactional ids or consumer groups. The leaks that have a curve
// follow its forecast. The others grow at a constant rate until items expire as fast as they are created.
type pile struct {
	count, bytes   float64 // the current number of items, and their total size
	doubt          float64 // the sampling error of bytes, in both directions
	rate, byteRate float64 // new items and bytes per second
	plateau        float64 // the size in bytes at which expiry balances growth
	meanRate       float64 // mean new items per second since the leak started

	// The leaks without a curve add steady bytes per second, until the pile has peak bytes.
	steady, peak float64
	curves       []scaled
}

// scaled is a forecast, and the bytes that each of its items adds to a pile.
type scaled struct {
	*curve.Forecast
	bytes float64
}

// pileOf returns a pile that starts with the given number of items. The parameter rate is in new items per second, life
// is an item's lifetime in seconds, and per is its size in bytes.
func pileOf(count, rate, life, per float64) pile {
	return pile{
		count: count, bytes: count * per, rate: rate, byteRate: rate * per, plateau: rate * life * per,
		steady: rate * per, peak: max(count, rate*life) * per,
	}
}

// add adds other, scaled by the factor part, to p.
func (p *pile) add(other pile, part float64) {
	p.count, p.bytes, p.doubt = p.count+part*other.count, p.bytes+part*other.bytes, p.doubt+part*other.doubt
	p.rate, p.byteRate, p.steady = p.rate+part*other.rate, p.byteRate+part*other.byteRate, p.steady+part*other.steady
	p.plateau, p.peak, p.meanRate = p.plateau+part*other.plateau, p.peak+part*other.peak, p.meanRate+part*other.meanRate
	for _, c := range other.curves {
		if i := slices.IndexFunc(p.curves, func(own scaled) bool { return own.Forecast == c.Forecast }); i >= 0 {
			p.curves[i].bytes += part * c.bytes
		} else {
			p.curves = append(p.curves, scaled{c.Forecast, part * c.bytes})
		}
	}
}

// A projection is the method Held or Peak of a forecast.
type projection func(*curve.Forecast, float64, curve.Scenario) float64

// project returns the size of p in bytes, the given number of seconds from now.
func (p *pile) project(of projection, seconds float64, s curve.Scenario) float64 {
	bytes := p.bytes
	if p.steady > 0 {
		bytes = min(bytes+p.steady*seconds, max(p.peak, bytes))
	}
	for _, c := range p.curves {
		bytes += c.bytes * (of(c.Forecast, seconds, s) - c.Held(0, s))
	}
	if seconds >= 0 {
		bytes += p.doubt * float64(order(s == curve.High)-order(s == curve.Low))
	}
	return max(bytes, 0)
}

// at predicts the largest size of p in bytes within the given number of seconds.
func (p *pile) at(seconds float64) float64 {
	return p.project((*curve.Forecast).Peak, seconds, curve.Likely)
}

// load is the state that short-lived clients leave on one broker.
type load struct {
	entries, ids, groups pile
	partitions           int
	// If most is set, entries.bytes is an upper bound, because the number of batches per entry is unknown.
	most bool
}

var kinds = []evidence.Kind{evidence.ProducerEntries, evidence.TransactionalIDs, evidence.ConsumerGroups}

func loadAt(loads map[int32]*load, broker int32) *load {
	if loads[broker] == nil {
		loads[broker] = &load{}
	}
	return loads[broker]
}

func (l *load) of(kind evidence.Kind) *pile {
	switch kind {
	case evidence.TransactionalIDs:
		return &l.ids
	case evidence.ConsumerGroups:
		return &l.groups
	}
	return &l.entries
}

func (l *load) project(of projection, seconds float64, s curve.Scenario) float64 {
	return finite(l.entries.project(of, seconds, s) + l.ids.project(of, seconds, s) + l.groups.project(of, seconds, s))
}

// at predicts the largest size of l in bytes within the given number of seconds.
func (l *load) at(seconds float64) float64 {
	return l.project((*curve.Forecast).Peak, seconds, curve.Likely)
}

// held returns the size of l in bytes, the given number of seconds from now. That may be in the past.
func (l *load) held(seconds float64, s curve.Scenario) float64 {
	return l.project((*curve.Forecast).Held, seconds, s)
}

// until returns the seconds until l grows to limit bytes. It returns 0 if l is already that large, and -1 if it never
// will be.
func (l *load) until(limit float64, s curve.Scenario) float64 {
	peak := func(seconds float64) float64 { return l.project((*curve.Forecast).Peak, seconds, s) }
	switch now := peak(0); {
	case now >= limit && now > 0:
		return 0
	case peak(math.Inf(1)) <= math.Max(limit, now):
		return -1
	}
	low, high := 0.0, lifeMax.Seconds()
	for high-low > 0.01 {
		if mid := (low + high) / 2; peak(mid) < limit {
			low = mid
		} else {
			high = mid
		}
	}
	return low
}

// parts splits the heap usage in l by kind of state. Producer entries always come first, followed by transactional ids
// and groups if there are any. basis says how the number of producer entries was obtained, such as counted or
// estimated.
func (f *findings) parts(l *load, basis evidence.Basis) (out []HeapPart) {
	for _, kind := range kinds {
		p := l.of(kind)
		if kind != evidence.ProducerEntries {
			if basis = f.leftover(kind).Basis; p.count <= 0 && p.rate <= 0 {
				continue
			}
		}
		out = append(out, HeapPart{
			Kind: kind, Basis: basis, Count: finite(p.count), Bytes: finite(p.bytes), BytesPerSecond: finite(p.byteRate), Plateau: finite(p.plateau),
		})
	}
	return out
}

// harmless reports whether short-lived clients are created too slowly, and will use too little of each heap, to be
// called a leak.
func (f *findings) harmless(perSecond float64, loads map[int32]*load) bool {
	return perSecond < harmlessRate && f.peakShare(loads) < harmlessShare
}

// peakShare returns the largest fraction of any heap that client state may take. It follows a trend for two weeks.
func (f *findings) peakShare(loads map[int32]*load) (part float64) {
	for _, l := range loads {
		bytes := max(l.project((*curve.Forecast).Peak, outlook, curve.High), l.entries.plateau+l.ids.plateau+l.groups.plateau)
		part = max(part, shareOf(bytes, f.judgedHeap(float64(f.heapMax))))
	}
	return part
}

// largestShare predicts the fraction of the heap that client state takes on the fullest broker, the given number of
// seconds from now.
func (f *findings) largestShare(loads map[int32]*load, seconds float64) (part float64) {
	for _, l := range loads {
		part = max(part, shareOf(l.at(seconds), f.judgedHeap(float64(f.heapMax))))
	}
	return part
}

// Short-lived clients count as ordinary use if their peak share of the heap and their rate per second are both below
// these limits.
const (
	harmlessShare = 0.10
	harmlessRate  = 1.0
)
