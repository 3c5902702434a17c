package diagnose

import (
	"math"

	"ottla/internal/investigate/evidence"
)

// pile is state of one kind on a heap. It grows at a constant rate until as much expires as is added.
type pile struct {
	count, bytes   float64 // current values
	rate, byteRate float64 // growth per second
	plateau        float64 // the bytes at which it levels off
	peak           float64 // the sum of the maximum sizes, current or future, of the piles that were added
	meanRate       float64 // mean rate since the leak started
}

// pileOf returns a pile of count items. New items arrive at the given rate per second and are kept for life seconds.
// per is the size of one item in bytes.
func pileOf(count, rate, life, per float64) pile {
	return pile{count: count, bytes: count * per, rate: rate, byteRate: rate * per, plateau: rate * life * per, peak: max(count, rate*life) * per}
}

// add adds the given fraction of another pile.
func (p *pile) add(other pile, part float64) {
	p.count, p.bytes = p.count+part*other.count, p.bytes+part*other.bytes
	p.rate, p.byteRate = p.rate+part*other.rate, p.byteRate+part*other.byteRate
	p.plateau, p.peak, p.meanRate = p.plateau+part*other.plateau, p.peak+part*other.peak, p.meanRate+part*other.meanRate
}

// at returns the pile's bytes after the given time. To be safe, a pile above its plateau is assumed not to shrink.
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
	most                 bool // the entries' bytes are an upper bound, since the number of their batches is unknown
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

// at returns the bytes of all piles after some seconds.
func (l *load) at(seconds float64) float64 {
	return l.entries.at(seconds) + l.ids.at(seconds) + l.groups.at(seconds)
}

// until returns the seconds until the piles take limit bytes: 0 if they do now, and -1 if they never will.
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

// parts returns the non-empty piles. The producer entries are always included, come first, and have the given basis.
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

// harmless reports whether clients that are created at a rate, and leave these loads, are too few to call a leak.
func (f *findings) harmless(perSecond float64, loads map[int32]*load) bool {
	return perSecond < harmlessRate && f.largestShare(loads, math.Inf(1)) < harmlessShare
}

// largestShare returns the largest share of a heap that the loads take after some seconds.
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
