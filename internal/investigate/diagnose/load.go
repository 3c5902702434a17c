package diagnose

import (
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// A pile is the memory that producer entries, transactional ids or consumer groups take on one broker. Its future is
// the sum of the forecasts of all leaks. Items that no forecast covers stay.
type pile struct {
	count, bytes   float64 // the current number of items, and their total size
	doubt          float64 // the sampling error of bytes, in both directions
	rate, byteRate float64 // new items and bytes per second
	meanRate       float64 // mean new items per second of the steady leaks, since they started
	terms          []term
}

// A term is a forecast, and the bytes that each of its items adds to a pile.
type term struct {
	*curve.Forecast
	bytes float64
}

// pileAt returns the pile of the whole leak, which has count items of per bytes now that each stay for life.
func (t *trend) pileAt(count float64, life time.Duration, per float64) pile {
	return t.pile(t.forecast(life), 1, count, per)
}

// pile returns the pile of a part of the leak, which has count items of per bytes now.
func (t *trend) pile(forecast *curve.Forecast, part, count, per float64) pile {
	p := pile{count: count, bytes: count * per, rate: part * t.rate, byteRate: part * t.rate * per}
	if t.rate > 0 || t.curve.Count() > 0 {
		p.terms = []term{{forecast, part * per}}
	}
	if !t.future.Repeats() && !t.Bursts && t.rate > 0 {
		p.meanRate = part * t.Mean
	}
	return p
}

// add adds other, scaled by the factor part, to p.
func (p *pile) add(other pile, part float64) {
	p.count += part * other.count
	p.bytes += part * other.bytes
	p.doubt += part * other.doubt
	p.rate += part * other.rate
	p.byteRate += part * other.byteRate
	p.meanRate += part * other.meanRate
	for _, x := range other.terms {
		if i := slices.IndexFunc(p.terms, func(own term) bool { return own.Forecast == x.Forecast }); i >= 0 {
			p.terms[i].bytes += part * x.bytes
		} else {
			p.terms = append(p.terms, term{x.Forecast, part * x.bytes})
		}
	}
}

// fresh returns the bytes of the items that are yet to be created, if each stays for at most life.
func (p *pile) fresh(life time.Duration, s curve.Scenario) (bytes curve.Series) {
	for _, x := range p.terms {
		bytes = bytes.Plus(x.Future.Alive(min(life, x.Life), s), x.bytes*x.Share)
	}
	return bytes
}

// project returns the size of p in bytes from now on.
func (p *pile) project(s curve.Scenario) curve.Series {
	var remaining curve.Series
	for _, x := range p.terms {
		remaining = remaining.Plus(x.Remaining(), x.bytes)
	}
	// If a broker has counted fewer items than the curves have, the oldest ones do not exist, and so do not expire.
	expiring := min(remaining.At(0), p.bytes)
	doubt := p.doubt * float64(order(s == curve.High)-order(s == curve.Low))
	bytes := p.fresh(curve.Forever, s).Plus(nil, 0)
	for i := range bytes {
		bytes[i] += p.bytes + doubt
		if remaining != nil {
			bytes[i] -= max(expiring-remaining[i], 0)
		}
		bytes[i] = finite(max(bytes[i], 0))
	}
	return bytes
}

// horizon returns the time by which all leaks of p have levelled off, or have shown their trend and their rhythm.
func (p *pile) horizon() time.Duration {
	horizon := outlook
	for _, x := range p.terms {
		life := x.Life
		if !x.Future.Repeats() {
			life += x.Life / 10
		}
		horizon = max(horizon, life, x.Future.Period+x.Future.Period/4)
	}
	return horizon
}

// plateau returns the most bytes that the leaks of p take once their new items expire as fast as they are created, if
// each stays for at most life.
func (p *pile) plateau(life time.Duration) float64 {
	return finite(p.fresh(life, curve.Likely).Peak(0, p.horizon()))
}

// at returns the most bytes that p is likely to take within a time.
func (p *pile) at(within time.Duration) float64 { return p.project(curve.Likely).Peak(0, within) }

// younger returns the bytes of the present items that are younger than age.
func (p *pile) younger(age time.Duration) (bytes float64) {
	for _, x := range p.terms {
		bytes += x.bytes * x.Created(x.Curve.To.Add(-min(age, x.Life)), x.Curve.To)
	}
	return finite(bytes)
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

func (l *load) add(other *load) {
	for _, kind := range kinds {
		l.of(kind).add(*other.of(kind), 1)
	}
}

// all returns the sum of the piles of l.
func (l *load) all() *pile {
	var sum pile
	for _, kind := range kinds {
		sum.add(*l.of(kind), 1)
	}
	return &sum
}

// project returns the size of l in bytes from now on.
func (l *load) project(s curve.Scenario) (bytes curve.Series) {
	for _, kind := range kinds {
		if p := l.of(kind); p.bytes > 0 || len(p.terms) > 0 {
			bytes = p.project(s).Plus(bytes, 1)
		}
	}
	return bytes
}

// bytes returns the size of l now.
func (l *load) bytes() float64 { return finite(l.entries.bytes + l.ids.bytes + l.groups.bytes) }

// at predicts the largest size of l in bytes within the given time.
func (l *load) at(within time.Duration) float64 { return l.project(curve.Likely).Peak(0, within) }

// held returns the size that l had a time ago.
func (l *load) held(ago time.Duration) float64 {
	bytes := l.bytes()
	for _, x := range l.all().terms {
		bytes += x.bytes * (x.Held(ago) - x.Held(0))
	}
	return finite(max(bytes, 0))
}

// parts splits the heap usage in l by kind of state. Producer entries always come first, followed by transactional ids
// and groups if there are any. basis says how the number of producer entries was obtained, such as counted or
// estimated.
func (f *findings) parts(l *load, basis evidence.Basis) (out []HeapPart) {
	for _, kind := range kinds {
		p := l.of(kind)
		if kind != evidence.ProducerEntries {
			basis = f.leftover(kind).Basis
			if p.count <= 0 && p.rate <= 0 {
				continue
			}
		}
		out = append(out, HeapPart{
			Kind:           kind,
			Basis:          basis,
			Count:          finite(p.count),
			Bytes:          finite(p.bytes),
			BytesPerSecond: finite(p.byteRate),
			Plateau:        f.plateau(p),
		})
	}
	return out
}

// plateau returns the level of a pile, within the number of entries that a broker remembers at most.
func (f *findings) plateau(p *pile) float64 {
	if f.life.entriesMax > 0 && p.rate > 0 {
		return min(p.plateau(curve.Forever), finite(float64(f.life.entriesMax)*p.byteRate/p.rate))
	}
	return p.plateau(curve.Forever)
}

// peakShare returns the largest fraction of any heap that client state may take. It follows a trend for two weeks.
func (f *findings) peakShare(loads map[int32]*load) (part float64) {
	for _, l := range loads {
		part = max(part, shareOf(l.project(curve.High).Peak(0, l.all().horizon()), f.judgedHeap(float64(f.heapMax))))
	}
	return part
}

// largestShare returns the fraction of the heap that client state takes on the fullest broker.
func (f *findings) largestShare(loads map[int32]*load) (part float64) {
	for _, l := range loads {
		part = max(part, shareOf(l.bytes(), f.judgedHeap(float64(f.heapMax))))
	}
	return part
}
