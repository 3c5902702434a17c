package curve

import (
	"cmp"
	"slices"
	"sort"
)

const (
	// StrayShare is the share of a leak's rate below which new items are attributed to other applications, such as a
	// healthy one that restarts.
	StrayShare = 0.03
	// trickleShare is the share of its usual rate below which a leak is between two bursts.
	trickleShare = 0.25
	// leakRateMin is a mean rate that can matter to a heap: 120,000 items in a week.
	leakRateMin = 0.2
	// denseItems is the number of seen items from which one sample has a rate of its own.
	denseItems = 4
	// pauseMax is the longest pause within one leak. After a longer silence, a new leak starts.
	pauseMax = 8 * day
	// A leak has stopped once it has been silent for silenceFactor times its longest pause.
	silenceFactor = 2
	// A pause of at least nightMin may be a night, so that the next one may include a weekend.
	nightMin   = 6 * hour
	weekend    = 2 * day
	workdayMax = 16 * hour
	// pausedShareMin is the share of its time for which a leak must pause to count as one that comes in bursts.
	pausedShareMin = 0.15
)

// Shape describes the latest leak in a curve.
type Shape struct {
	// The leak started between Earliest and First, probably at Onset. If Dated is false, it may be older than the
	// curve.
	Earliest, Onset, First float64
	Dated                  bool
	// Last is the time of the last item that was seen. The samples cannot rule out further ones until End.
	Last, End float64
	// Seen is the number of the leak's items that were seen, and Samples the number of samples that have them.
	Seen    float64
	Samples int
	// Mean is the rate over the leak's last week, or over its whole cycles if it is younger.
	Mean float64
	// Pause is the length of the longest pause. Bursts is set if the leak pauses regularly.
	Pause  float64
	Bursts bool
	Rhythm Rhythm

	cut bool // the curve starts so late that it may show only the end of one working day
}

// A burst is a run of steps between two pauses.
type burst struct{ from, to float64 }

// Shape finds the latest leak in c. current is the rate that was measured at the end of the curve, or 0.
func (c *Curve) Shape(current float64) Shape {
	reference := since(c.steps, c.To-pauseMax)
	if !substantial(reference) {
		reference = c.steps
	}
	s := c.shape(current, reference)
	// Beside a storm that has ended, a leak that continues looks like stray items.
	if rest := since(c.steps, s.End); substantial(rest) && total(rest) >= leakRateMin*max(c.To-s.End, hour) {
		return c.shape(current, rest)
	}
	return s
}

// since returns the steps that start at or after t.
func since(steps []step, t float64) []step {
	return steps[sort.Search(len(steps), func(i int) bool { return steps[i].from >= t }):]
}

// substantial reports whether there are more steps than the restarts of healthy applications leave.
func substantial(steps []step) bool {
	return len(steps) >= 2*neighbours && total(steps) >= leakRateMin*day
}

// shape is like Shape, for the leak that has the rates of the reference steps.
func (c *Curve) shape(current float64, reference []step) Shape {
	least := StrayShare * max(current, usualRate(reference))
	steps := above(c.steps, least)
	bursts := burstsOf(steps, above(reference, least))
	if len(bursts) == 0 {
		return Shape{}
	}
	latest := bursts[len(bursts)-1]
	s := Shape{Onset: bursts[0].from, End: latest.to}
	steps = slices.DeleteFunc(steps, func(x step) bool { return x.from < s.Onset || x.to > s.End })
	for i := range steps {
		s.Seen, s.Samples, s.Last = s.Seen+steps[i].seen, s.Samples+1, max(s.Last, steps[i].last)
	}
	s.Rhythm = rhythmOf(steps, steps)
	var paused, longest float64
	for i, b := range bursts[1:] {
		pause := b.from - bursts[i].to
		paused, longest = paused+pause, max(longest, bursts[i].to-bursts[i].from)
		// One week shows all pauses of a schedule. An older one may be an outage, or a burst that sparser samples
		// missed.
		if b.from > s.End-week {
			s.Pause = max(s.Pause, pause)
		}
	}
	if s.Rhythm.Period == week && s.Pause < day { // Quiet weekends alone are no weekly schedule.
		s.Rhythm = Rhythm{}
	}
	s.Pause, longest = max(s.Pause, s.Rhythm.Period-s.Rhythm.length), max(longest, s.Rhythm.length)
	// One pause may be an outage. A leak that has outlasted all its bursts has become steady.
	repeats := len(bursts) > 2 && paused >= pausedShareMin*s.Age() && latest.to-latest.from <= silenceFactor*longest+s.Pause
	if s.Rhythm.Period == 0 { // The leak may have a rhythm, and only slow down between its bursts.
		if r := rhythmOf(above(steps, trickleShare*usualRate(steps)), steps); r.Period > 0 && r.Period < week {
			s.Rhythm, s.Rhythm.Words = r, "mostly "+r.Words
		}
	}
	s.Bursts = repeats || s.Rhythm.Period > 0

	s.First = max(steps[0].first, s.Onset)
	s.Earliest = max(min(s.Onset, s.First-2*steps[0].reach), c.From)
	s.Dated = c.Complete || s.Onset-c.From > s.Patience()
	s.cut = !s.Dated && s.Age() < workdayMax
	switch {
	case s.Age() >= week:
		s.Mean = c.Rate(s.End-week, s.End)
	case s.Bursts && len(bursts) > 1:
		s.Mean = c.Rate(s.Onset-1, latest.from-1)
	default:
		s.Mean = c.Rate(s.Onset-1, s.End)
	}
	return s
}

// Age returns the time from the start of the leak to its last activity.
func (s *Shape) Age() float64 { return s.End - s.Onset }

// Patience returns the silence after which the leak counts as stopped. It is 0 for a leak that has never paused.
func (s *Shape) Patience() float64 {
	if s.cut {
		return weekend + day
	}
	if s.Pause >= nightMin && s.Pause < weekend && s.Age() < week {
		return silenceFactor*s.Pause + weekend
	}
	return silenceFactor * s.Pause
}

// rate returns the rate while the items of a step were created.
func (s *step) rate() float64 {
	if s.seen >= denseItems && s.span > 0 {
		return s.count / max(s.last-s.first+2*s.margin(), 1)
	}
	return s.count / max(s.to-s.from, 1)
}

// usualRate returns the median of the rates at which the items were created.
func usualRate(steps []step) float64 {
	byRate := slices.SortedFunc(slices.Values(steps), func(a, b step) int { return cmp.Compare(a.rate(), b.rate()) })
	return quantile(byRate, 0.5).rate()
}

// above returns a copy of the steps that have at least the given rate.
func above(steps []step, rate float64) []step {
	return slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return s.rate() < rate })
}

// quantile returns the step at which the counts reach a share of their total.
func quantile(steps []step, share float64) *step {
	left := share * total(steps)
	for i := range steps {
		if left -= steps[i].count; left <= 0 {
			return &steps[i]
		}
	}
	return &step{}
}

func total(steps []step) (count float64) {
	for i := range steps {
		count += steps[i].count
	}
	return count
}

// burstsOf returns the bursts of the latest leak. It omits a run of steps that is too small to end the silence around
// it, so that the restart of a healthy application neither dates a leak nor splits a pause.
func burstsOf(steps, reference []step) (bursts []burst) {
	type run struct {
		burst
		count float64
	}
	var runs []run
	for i := range steps {
		s := &steps[i]
		if len(runs) == 0 || s.from > runs[len(runs)-1].to {
			runs = append(runs, run{burst: burst{from: s.from}})
		}
		r := &runs[len(runs)-1]
		r.to, r.count = s.to, r.count+s.count
	}
	const trimmed = 0.1
	all := total(reference)
	mean := (1 - 2*trimmed) * all / max(quantile(reference, 1-trimmed).to-quantile(reference, trimmed).from, 1)
	for i, r := range runs {
		nearest := day
		if i > 0 {
			nearest = min(nearest, r.from-runs[i-1].to)
		}
		if i+1 < len(runs) {
			nearest = min(nearest, runs[i+1].from-r.to)
		}
		if r.count < StrayShare*mean*max(nearest, r.to-r.from) && r.count < trimmed*all {
			continue
		}
		if len(bursts) > 0 && r.from-bursts[len(bursts)-1].to > pauseMax {
			bursts = nil
		}
		bursts = append(bursts, r.burst)
	}
	return bursts
}
