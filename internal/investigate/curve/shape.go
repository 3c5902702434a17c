package curve

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

const (
	// StrayShare is the share of a leak's rate below which new items are attributed to other applications, such as a
	// healthy one that restarts.
	StrayShare = 0.03
	// trickleShare is the share of its usual rate below which a leak is between two bursts.
	trickleShare = 0.25
	// leakRateMin is a mean rate that can matter to a heap: 120,000 items in a week.
	leakRateMin = 0.2
	// restartMax is the longest time between the first batches of a restarted application.
	restartMax = 15 * minute
	// denseItems is the number of seen items from which one sample has a rate of its own.
	denseItems = 4
	// pauseMax is the longest pause within one leak. After a longer silence, a new leak starts, or the next run of a
	// job.
	pauseMax = 8 * day
	// The runs of one job last at most runMax, start at most Month apart, and differ at most by the factor runFactor.
	runMax    = 5 * day
	runFactor = 10
	// Month is the longest interval of a job, with some days to spare.
	Month = 35 * 24 * time.Hour
	// datedBlur is the longest inferred step that dates a leak, as a share of its age.
	datedBlur = 0.08
	// blurredShare is the share of a leak's last two weeks from which long inferred steps hide its rhythm.
	blurredShare = 0.2
	// SilenceFactor times its longest pause is the time for which a leak must be silent to count as stopped.
	SilenceFactor = 2
	// A pause of at least nightMin may be a night, so that the next one may include a weekend.
	nightMin   = 6 * hour
	weekend    = 2 * day
	workdayMax = 16 * hour
	// pausedShareMin is the share of its time for which a leak must pause to count as one that comes in bursts.
	pausedShareMin = 0.15
)

// Shape describes the latest leak in a curve.
type Shape struct {
	// The leak started between Earliest and First, probably at Onset. If Dated is false, only First is reliable. If
	// Older is set, that is because the leak may be older than the curve.
	Earliest, Onset, First time.Time
	Dated, Older           bool
	// Last is the time of the last item that was seen. The samples cannot rule out further ones until End.
	Last, End time.Time
	// Count is the number of the leak's items. Seen of them were seen, in so many Samples.
	Count, Seen float64
	Samples     int
	// Mean is the rate over the leak's last week, or over its whole cycles if it is younger or they are longer.
	// Active is the rate from its first item to its last, without the pauses.
	Mean, Active float64
	// Pause is the length of the longest pause. Bursts is set if the leak pauses regularly.
	Pause  time.Duration
	Bursts bool
	Rhythm Rhythm
	// Blurred is set if much of the leak is inferred for long intervals, so that its rhythm may not show.
	Blurred bool
	// Patience is the silence after which the leak counts as stopped. It is 0 for a leak that was seen never to pause.
	Patience time.Duration

	runs []burst // of a job whose runs are weeks apart; nil for other leaks
}

// A burst is a run of steps between two pauses.
type burst struct {
	from, to, count float64
	steps           int
}

// Shape finds the latest leak in c. current is the rate that was measured at the end of the curve, or 0.
func (c *Curve) Shape(current float64) Shape {
	reference := since(c.steps, unix(c.To)-pauseMax)
	if !substantial(reference) {
		reference = c.steps
	}
	s := c.shape(current, reference)
	// Beside a storm that has ended, a leak that continues looks like stray items.
	rest := since(c.steps, unix(s.End))
	if substantial(rest) && total(rest) >= leakRateMin*max(c.To.Sub(s.End).Seconds(), hour) {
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
	usual := usualRate(reference)
	least := StrayShare * max(current, usual)
	// No step counts as shorter than a second, so the small samples of a fast leak understate its rate. They are no
	// strays if together they keep up that rate for the whole curve.
	if usual < least && c.Rate(c.From, c.To) >= least {
		least = StrayShare * usual
	}
	// An inferred step may spread a short burst over days, so the mean rate is its measure.
	mean := c.rate(unix(c.To)-week, unix(c.To))
	steps := slices.DeleteFunc(slices.Clone(c.steps), func(s step) bool {
		mayHideBurst := s.inferred && s.to-s.from > day && s.rate() > trickleShare*mean
		return s.rate() < least && !mayHideBurst
	})
	bursts, runs := latestLeak(burstsOf(steps, above(reference, least)), unix(c.To))
	if len(bursts) == 0 {
		return Shape{}
	}
	onset := bursts[0].from
	latest := bursts[len(bursts)-1]
	steps = slices.DeleteFunc(steps, func(x step) bool { return x.from < onset || x.to > latest.to })
	s := Shape{Onset: moment(onset), End: moment(latest.to), Count: total(steps), runs: runs}
	first := latest.to
	last := onset
	watched := latest.to // the start of the first step that is short enough to show a pause
	for i := range steps {
		x := &steps[i]
		first = min(first, x.first)
		last = max(last, x.last)
		if !x.inferred {
			s.Seen += x.seen
			s.Samples++
		}
		if !x.inferred || x.to-x.from < nightMin {
			watched = min(watched, x.from)
		}
	}
	first = max(first, onset)
	earliest := max(min(onset, first-2*steps[0].reach), unix(c.From))
	s.Earliest = moment(earliest)
	s.First = moment(first)
	s.Last = moment(last)
	s.findPauses(steps, bursts, watched)

	// Time that was not seen is unknown. A silence at the start must therefore be longer than any pause, and a single
	// run must have been missing a week before.
	age := latest.to - onset
	from := unix(c.From)
	mayBePause := onset-from <= max(s.Patience.Seconds(), weekend+day) && runs == nil
	mayBeWeeklyRun := age < workdayMax && latest.to-from < week
	s.Older = !c.Complete && (mayBePause || mayBeWeeklyRun)
	s.Dated = !s.Older && (!steps[0].inferred || first-earliest <= datedBlur*(unix(c.To)-onset))
	// Old samples are sparse, so the few that hit an earlier run of a job look like stray items.
	if runs != nil && c.sum(onset-Month.Seconds(), onset-pauseMax) >= runs[0].count/runFactor {
		s.Dated = false
	}
	if (s.Older || watched > onset) && latest.to-watched < workdayMax { // It may be one working day, or one weekly run.
		s.Patience = max(s.Patience, duration(pauseMax))
	}
	s.Mean = c.meanRate(&s, bursts, watched)
	return s
}

// meanRate returns Shape.Mean. It needs the other fields of s.
func (c *Curve) meanRate(s *Shape, bursts []burst, watched float64) float64 {
	onset := bursts[0].from
	end := bursts[len(bursts)-1].to
	age := end - onset
	switch {
	case s.runs != nil:
		return max(s.runs[len(s.runs)-1].count, s.runs[len(s.runs)-2].count) / s.Rhythm.Period.Seconds()
	case age >= week:
		return c.rate(end-week, end)
	case s.Bursts && len(bursts) > 1:
		startMayBeDeleted := !c.Complete && onset-unix(c.From) < restartMax
		return c.cycleRate(bursts, watched, startMayBeDeleted)
	case s.Older && age < day:
		return c.Rate(c.From, c.To)
	}
	return c.rate(onset-1, end)
}

// cycleRate returns the mean rate of the whole cycles of two or more bursts, if possible from watched on: a long
// inferred step may start days before its items do. cut is set if the start of the first burst may be deleted.
func (c *Curve) cycleRate(bursts []burst, watched float64, cut bool) float64 {
	latest := bursts[len(bursts)-1]
	mean := c.rate(bursts[0].from-1, latest.from-1)
	starts := bursts[:len(bursts)-1] // the bursts at which whole cycles can start
	if cut {
		starts = starts[1:]
	}
	for _, b := range starts {
		if b.from < watched {
			continue
		}
		whole := c.rate(b.from-1, latest.from-1)
		if bursts[0].from >= watched { // A deleted start can only have lowered the mean of all bursts.
			return max(mean, whole)
		}
		return whole
	}
	if cut {
		return max(mean, c.rate(latest.to-day, latest.to))
	}
	return mean
}

// findPauses sets Pause, Bursts, Rhythm and Patience. The steps are short enough to show pauses from watched on.
func (s *Shape) findPauses(steps []step, bursts []burst, watched float64) {
	latest := bursts[len(bursts)-1]
	age := s.Age().Seconds()
	var pause, paused, longest float64
	for i, b := range bursts[1:] {
		paused = paused + b.from - bursts[i].to
		longest = max(longest, bursts[i].to-bursts[i].from)
		// One week shows all pauses of a schedule. An older one may be an outage, or a burst that sparser samples
		// missed.
		if b.from > latest.to-week {
			pause = max(pause, b.from-bursts[i].to)
		}
	}
	start := unix(s.Onset)
	count := s.Count
	if x := &steps[0]; !x.inferred { // The time starts with an item, so n items span only n-1 gaps.
		start = unix(s.First)
		count -= x.count / max(x.seen, 1)
	}
	s.Active = count / max(unix(s.Last)-start-paused, 1)
	r, words := rhythmOf(steps, steps)
	recent := since(steps, latest.to-2*week)
	s.Blurred = total(sharp(recent)) < (1-blurredShare)*total(recent)
	if s.Blurred {
		words = ""
	}
	if r.period == week && pause < day { // Quiet weekends alone are no weekly schedule.
		r = arc{}
		words = ""
	}
	pause = max(pause, r.period-r.length)
	longest = max(longest, r.length)
	// One pause may be an outage. A leak that has outlasted all its bursts has become steady.
	pausesOften := len(bursts) > 2 && paused >= pausedShareMin*age
	mayPauseAgain := latest.to-latest.from <= SilenceFactor*longest+pause
	repeats := pausesOften && mayPauseAgain
	if r.period == 0 && !s.Blurred { // The leak may have a rhythm, and only slow down between its bursts.
		most, how := rhythmOf(above(steps, trickleShare*usualRate(steps)), steps)
		if most.period > 0 && most.period < week {
			r = most
			words = "mostly " + how
		}
	}
	s.Rhythm = Rhythm{Period: duration(r.period), Words: words}
	if s.runs != nil {
		s.Rhythm = rhythmOfRuns(s.runs)
	}
	s.Pause = duration(pause)
	s.Patience = duration(SilenceFactor * pause)
	s.Bursts = repeats || s.Rhythm.Period > 0
	if pause >= nightMin && pause < weekend && latest.to-watched < week {
		s.Patience += duration(weekend)
	}
}

// Age returns the time from the start of the leak to its last activity.
func (s *Shape) Age() time.Duration { return s.End.Sub(s.Onset) }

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
		left -= steps[i].count
		if left <= 0 {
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

// burstsOf joins the steps that touch. It omits a burst that is too small to end the silence around it, so that the
// restart of a healthy application neither dates a leak nor splits a pause.
func burstsOf(steps, reference []step) []burst {
	var all, groups []burst
	for i := range steps {
		b := burst{from: steps[i].from, to: steps[i].to, count: steps[i].count, steps: 1}
		all = joined(all, b, 0)
		groups = joined(groups, b, restartMax)
	}
	// A restarted producer reaches its partitions one by one, and those first batches must not vouch for each other.
	groups = withoutStrays(groups, reference)
	return slices.DeleteFunc(withoutStrays(all, reference), func(b burst) bool {
		i := sort.Search(len(groups), func(i int) bool { return groups[i].to >= b.to })
		return i == len(groups) || groups[i].from > b.from
	})
}

// withoutStrays returns the bursts that are large enough for the silence around them.
func withoutStrays(all []burst, reference []step) (bursts []burst) {
	const trimmed = 0.1  // a share of all items
	const straySteps = 2 // the most steps of a burst that counts as lone
	count := total(reference)
	largest := 0.0
	// The mean rate omits the first and the last items, so that strays at the ends do not stretch its period.
	mean := (1 - 2*trimmed) * count / max(quantile(reference, 1-trimmed).to-quantile(reference, trimmed).from, 1)
	for _, b := range all {
		largest = max(largest, min(b.count, count))
	}
	for i, b := range all {
		nearest := day
		if i > 0 {
			nearest = min(nearest, b.from-all[i-1].to)
		}
		if i+1 < len(all) {
			nearest = min(nearest, all[i+1].from-b.to)
		}
		lone := nearest == day && b.steps <= straySteps && b.count < StrayShare*largest
		fillsItsTime := b.count >= StrayShare*mean*max(nearest, b.to-b.from)
		isLargePart := b.count >= trimmed*count
		if !lone && (fillsItsTime || isLargePart) {
			bursts = append(bursts, b)
		}
	}
	return bursts
}

// joined appends b, or adds it to the last burst if they are at most gap apart.
func joined(bursts []burst, b burst, gap float64) []burst {
	if n := len(bursts) - 1; n >= 0 && b.from <= bursts[n].to+gap {
		bursts[n].to = max(bursts[n].to, b.to)
		bursts[n].count += b.count
		bursts[n].steps += b.steps
		return bursts
	}
	return append(bursts, b)
}

// latestLeak returns the bursts of the latest leak in a curve that ends at the given time. If that leak is a job whose
// runs are weeks apart, it also returns those runs.
func latestLeak(all []burst, end float64) (bursts, runs []burst) {
	for _, b := range all {
		runs = joined(runs, b, pauseMax)
	}
	first := len(runs) - 1
	for ; first > 0; first-- {
		a := runs[first-1]
		b := runs[first]
		similar := a.count >= b.count/runFactor && (b.count >= a.count/runFactor || b.to >= end)
		if !similar || max(a.to-a.from, b.to-b.from) > runMax || b.from-a.from > Month.Seconds() {
			break
		}
	}
	bursts = slices.DeleteFunc(all, func(b burst) bool { return b.from < runs[first].from })
	if first >= len(runs)-1 {
		return bursts, nil
	}
	return bursts, runs[first:]
}
