package diagnose

import (
	"math"

	"ottla/internal/investigate/evidence"
)

// A pile models the memory used by producer entries, transactional ids or consumer groups. It grows at a constant rate
// until items expire as fast as they are created.
type pile struct {
	count, bytes   float64 // the current number of items, and their total size
	rate, byteRate float64 // growth per second
	plateau        float64 // the size in bytes at which expiry balances growth
	// the largest size in bytes, now or in the future; adding two values adds their peaks
	peak     float64
	meanRate float64 // mean new items per second since the leak started
}

// pileOf returns a pile that starts with the given number of items. The parameter rate is in new items per second, life
// is an item's lifetime in seconds, and per is its size in bytes.
func pileOf(count, rate, life, per float64) pile {
	return pile{count: count, bytes: count * per, rate: rate, byteRate: rate * per, plateau: rate * life * per, peak: max(count, rate*life) * per}
}

// add adds other, scaled by the factor part, to p.
func (p *pile) add(other pile, part float64) {
	p.count, p.bytes = p.count+part*other.count, p.bytes+part*other.bytes
	p.rate, p.byteRate = p.rate+part*other.rate, p.byteRate+part*other.byteRate
	p.plateau, p.peak, p.meanRate = p.plateau+part*other.plateau, p.peak+part*other.peak, p.meanRate+part*other.meanRate
}

// at predicts the size of p in bytes, the given number of seconds from now. To be safe, it never predicts less than the
// current size.
func (p *pile) at(seconds float64) float64 {
	if p.byteRate <= 0 {
		return p.bytes
	}
	return math.Max(p.bytes, math.Min(p.bytes+p.byteRate*seconds, max(p.peak, p.plateau)))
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

// at predicts the total size of l in bytes, the given number of seconds from now.
func (l *load) at(seconds float64) float64 {
	return l.entries.at(seconds) + l.ids.at(seconds) + l.groups.at(seconds)
}

// until returns the seconds until l grows to limit bytes. It returns 0 if l is already that large, and -1 if it never
// will be.
func (l *load) until(limit float64) float64 {
	switch now := l.at(0); {
	case now >= limit && now > 0:
		return 0
	case l.at(math.Inf(1)) <= math.Max(limit, now):
		return -1
	}
	low, high := 0.0, lifeMax.Seconds()
	for high-low > 0.01 {
		if mid := (low + high) / 2; l.at(mid) < limit {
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
	return perSecond < harmlessRate && f.largestShare(loads, math.Inf(1)) < harmlessShare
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
