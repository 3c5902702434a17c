package curve

import (
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// Outlook is the time within which a full heap rules out a healthy verdict.
const Outlook = 14 * calc.Day

// A Pile is the memory that producer entries, transactional ids or consumer groups take on one broker. Its future is
// the sum of the forecasts of all leaks. Items that no forecast covers stay.
type Pile struct {
	Count, Bytes   float64 // the current number of items, and their total size
	Doubt          float64 // the sampling error of bytes, in both directions
	Rate, ByteRate float64 // new items and bytes per second
	MeanRate       float64 // mean new items per second of the steady leaks, since they started
	Terms          []Term
}

// A Term is a forecast, and the bytes that each of its items adds to a pile.
type Term struct {
	*Forecast
	Bytes float64
}

// Add adds other, scaled by the factor part, to p.
func (p *Pile) Add(other Pile, part float64) {
	p.Count += part * other.Count
	p.Bytes += part * other.Bytes
	p.Doubt += part * other.Doubt
	p.Rate += part * other.Rate
	p.ByteRate += part * other.ByteRate
	p.MeanRate += part * other.MeanRate
	for _, x := range other.Terms {
		if i := slices.IndexFunc(p.Terms, func(own Term) bool { return own.Forecast == x.Forecast }); i >= 0 {
			p.Terms[i].Bytes += part * x.Bytes
		} else {
			p.Terms = append(p.Terms, Term{x.Forecast, part * x.Bytes})
		}
	}
}

// fresh returns the bytes of the items that are yet to be created, if each stays for at most life.
func (p *Pile) fresh(life time.Duration, s Scenario) (bytes Series) {
	for _, x := range p.Terms {
		bytes = bytes.Plus(x.Future.Alive(min(life, x.Life), s), x.Bytes*x.Share)
	}
	return bytes
}

// Project returns the size of p in bytes from now on.
func (p *Pile) Project(s Scenario) Series {
	var remaining Series
	for _, x := range p.Terms {
		remaining = remaining.Plus(x.Remaining(), x.Bytes)
	}
	// If a broker has counted fewer items than the curves have, the oldest ones do not exist, and so do not expire.
	expiring := min(remaining.At(0), p.Bytes)
	doubt := p.Doubt * float64(calc.OneIf(s == High)-calc.OneIf(s == Low))
	bytes := p.fresh(Forever, s).Plus(nil, 0)
	for i := range bytes {
		bytes[i] += p.Bytes + doubt
		if remaining != nil {
			bytes[i] -= max(expiring-remaining[i], 0)
		}
		bytes[i] = calc.Finite(max(bytes[i], 0))
	}
	return bytes
}

// Horizon returns the time by which all leaks of p have levelled off, or have shown their trend and their rhythm.
func (p *Pile) Horizon() time.Duration {
	horizon := Outlook
	for _, x := range p.Terms {
		life := x.Life
		if !x.Future.Repeats() {
			life += x.Life / 10
		}
		horizon = max(horizon, life, x.Future.Period+x.Future.Period/4)
	}
	return horizon
}

// Plateau returns the most bytes that the leaks of p take once their new items expire as fast as they are created, if
// each stays for at most life.
func (p *Pile) Plateau(life time.Duration) float64 {
	return calc.Finite(p.fresh(life, Likely).Peak(0, p.Horizon()))
}

// At returns the most bytes that p is likely to take within a time.
func (p *Pile) At(within time.Duration) float64 { return p.Project(Likely).Peak(0, within) }

// Younger returns the bytes of the present items that are younger than age.
func (p *Pile) Younger(age time.Duration) (bytes float64) {
	for _, x := range p.Terms {
		bytes += x.Bytes * x.Created(x.Curve.To.Add(-min(age, x.Life)), x.Curve.To)
	}
	return calc.Finite(bytes)
}

// Load is the state that short-lived clients leave on one broker.
type Load struct {
	Entries, ids, groups Pile
	Partitions           int
	// If Most is set, Entries.Bytes is an upper bound, because the number of batches per entry is unknown.
	Most bool
}

var Kinds = []evidence.Kind{evidence.ProducerEntries, evidence.TransactionalIDs, evidence.ConsumerGroups}

func LoadAt(loads map[int32]*Load, broker int32) *Load {
	if loads[broker] == nil {
		loads[broker] = &Load{}
	}
	return loads[broker]
}

func (l *Load) Of(kind evidence.Kind) *Pile {
	switch kind {
	case evidence.TransactionalIDs:
		return &l.ids
	case evidence.ConsumerGroups:
		return &l.groups
	}
	return &l.Entries
}

func (l *Load) Add(other *Load) {
	for _, kind := range Kinds {
		l.Of(kind).Add(*other.Of(kind), 1)
	}
}

// All returns the sum of the piles of l.
func (l *Load) All() *Pile {
	var sum Pile
	for _, kind := range Kinds {
		sum.Add(*l.Of(kind), 1)
	}
	return &sum
}

// Project returns the size of l in bytes from now on.
func (l *Load) Project(s Scenario) (bytes Series) {
	for _, kind := range Kinds {
		if p := l.Of(kind); p.Bytes > 0 || len(p.Terms) > 0 {
			bytes = p.Project(s).Plus(bytes, 1)
		}
	}
	return bytes
}

// Bytes returns the size of l now.
func (l *Load) Bytes() float64 { return calc.Finite(l.Entries.Bytes + l.ids.Bytes + l.groups.Bytes) }

// At predicts the largest size of l in bytes within the given time.
func (l *Load) At(within time.Duration) float64 { return l.Project(Likely).Peak(0, within) }

// Held returns the size that l had a time ago.
func (l *Load) Held(ago time.Duration) float64 {
	bytes := l.Bytes()
	for _, x := range l.All().Terms {
		bytes += x.Bytes * (x.Held(ago) - x.Held(0))
	}
	return calc.Finite(max(bytes, 0))
}
