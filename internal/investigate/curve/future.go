package curve

import (
	"math"
	"slices"
	"time"
)

const (
	// trendMax is how far a future follows a trend.
	trendMax = 180 * day
	// Two sums differ if they are more than trendSigmas standard errors, and more than trendMin, apart.
	trendSigmas = 2.5
	trendMin    = 0.03
	// trendWeeks is the most weeks with which the last one is compared.
	trendWeeks = 3
	// slowWeeks is how far back a growth is sought that is too slow to show within trendWeeks.
	slowWeeks = 6
	// trendSpread is the share by which the scenarios Low and High vary a trend, and the size of a job's next runs.
	trendSpread = 0.25
	// Growth is exponential if its weekly increase has itself grown by the factor convexMin. compoundMax limits it.
	convexMin   = 1.25
	compoundMax = 3
	// A leak has a new level if its last hours or days differ from its trend by the factor jumpMin, and by jumpSigmas
	// standard errors. Two days differ by dayNoise for no particular reason.
	jumpMin    = 1.5
	jumpSigmas = 3
	dayNoise   = 0.15
	// changeFactor is the ratio between the current rate and the usual one at this time, from which the past of a leak
	// no longer predicts its future, as under a throttle.
	changeFactor = 3
	// shift is the unit of time in which a leak is checked for holidays and for a new level.
	shift = 6 * hour
	// rolloutMax is the time that a release may take to reach all instances of an application.
	rolloutMax = 4 * day
	// runSpread is the share of its period by which the next run of a job may come earlier or later. March is
	// that much longer than February.
	runSpread = 0.11
)

// A Future is an assumption about the items that will be created after the end of a curve. It is not safe for
// concurrent use.
type Future struct {
	// Period is the length of the past that repeats, or 0 if the likely rate is constant.
	Period time.Duration
	// Growth is the change of the last week against the one before, or 0 unless it is a significant rise.
	Growth float64

	rates  [scenarios]float64                         // if create is nil
	create func(from, to float64, s Scenario) float64 // otherwise, for seconds after the end of the curve
	sums   [scenarios]Series                          // of create, computed on demand
	alive  map[aliveKey]Series
}

// Constant returns the future in which items are created at a constant rate.
func Constant(rate float64) *Future { return &Future{rates: [scenarios]float64{rate, rate, rate}} }

// Repeats reports whether f repeats a part of the past, and does not have a constant rate.
func (f *Future) Repeats() bool { return f.Period > 0 }

// Future returns the future of a leak that has not stopped. It repeats the leak's last week with its trend, or the runs
// of a job. A younger leak repeats its days, or has a constant rate. current is the rate at the end of c, or 0 if
// that was not measured.
func (c *Curve) Future(s *Shape, current float64) *Future {
	end := unix(c.To)
	age := c.To.Sub(s.Onset).Seconds()
	p := pattern{model: c, end: end, period: week, ratio: 1, jump: 1}
	mayBeWeeklyRun := s.Older && s.Age().Seconds() < day && c.To.Sub(s.End).Seconds() > day
	irregular := s.Bursts && s.Rhythm.Period == 0
	switch {
	case s.runs != nil:
		return returning(s, end, current)
	case age < day && current > 0 && !s.Bursts:
		return c.firstHours(unix(s.Onset), current)
	case mayBeWeeklyRun:
		p.period = week // It repeats unchanged, since one run shows no trend.
	case c.isDailyJob(s, current):
		p.model = c.sampled()
		p.period = day
		p.hidden = unseenGrowth
	case age < day || (age < week && irregular):
		return Constant(s.Mean)
	case age < week:
		return c.firstDays(s, current)
	default:
		p.repeatWeek(s)
	}
	if usual, changed := p.changed(current, end, age); changed && !s.Bursts {
		return Constant(changedRate(current, usual, s.Mean))
	}
	f := &Future{Period: duration(p.period), create: p.created}
	if !p.tentative {
		f.Growth = p.ratio - 1
	}
	return f
}

// isDailyJob reports whether the records show only about one day of a leak that pauses, and such days explain its mean
// rate. A constant rate would add items during the pause, while those of a whole run are still there.
func (c *Curve) isDailyJob(s *Shape, current float64) bool {
	if !s.Older && !s.Blurred {
		return false
	}
	end := unix(c.To)
	onset := unix(s.Onset)
	seen := c.sampled()
	run := seen.sum(end-day, end)
	oneDay := seen.sum(onset, end-day-shift) < StrayShare*run
	paused := current == 0 && end-unix(s.Last) >= hour
	resumed := s.Bursts && s.Pause.Seconds() >= nightMin && seen.sum(onset, end-day+hour) > 0
	grows := end-onset >= 2*week && c.rise(end-week, end, week) > 1
	explainsMean := !grows && math.Abs(run-s.Mean*day) < dayNoise*run
	return oneDay && (paused || resumed) && explainsMean
}

// sampled returns c without its inferred steps.
func (c *Curve) sampled() *Curve {
	steps := slices.DeleteFunc(slices.Clone(c.steps), func(s step) bool { return s.inferred })
	return (&Curve{From: c.From, To: c.To, steps: steps}).indexed()
}

// changedRate returns the mean rate of a leak whose current rate is far from the usual one at this time. One that has
// slowed down keeps its daily wave. A sudden rise may be another application.
func changedRate(current, usual, mean float64) float64 {
	if current > usual {
		return current * max(mean/current, 1)
	}
	return current * (mean / usual)
}

// A pattern is the period of a model before end. Its items repeat, scaled by a trend that is 1 at centre.
type pattern struct {
	model               *Curve
	end, period, centre float64
	ratio               float64 // of one period to the one before; at least 1
	exponential         bool
	tentative           bool    // chance can explain the trend, so only the scenario High follows it
	jump, jumped        float64 // the factor by which the level has changed, and when
	tentativeJump       bool    // the leak's own days differ that much, so only the scenario High follows the jump
	hidden              float64 // the weekly growth that the scenario High assumes if no trend shows
	unconfirmed         bool    // only a few days show the trend, so the scenario Low does not follow it
}

// repeatWeek fits the pattern to a leak that is at least a week old: it fills the holidays of the model, and finds a
// change of level and the trend.
func (p *pattern) repeatWeek(s *Shape) {
	onset := unix(s.Onset)
	// A blurred curve has items at the wrong times, so a silence in it is no holiday.
	runsEachDay := !s.Bursts || (s.Rhythm.Period > 0 && s.Rhythm.Period.Seconds() <= day)
	if !s.Blurred && runsEachDay {
		p.model = p.model.withoutHolidays(onset, s.Mean)
	}
	c := p.model
	from := max(onset+week, p.end-week)
	if p.end-onset < 2*week {
		p.hidden = c.hiddenGrowth(onset)
	} else if c.blur(p.end-2*week, p.end) > day { // The weeks may have got each other's items, which can hide a rise.
		p.hidden = unseenGrowth
	}
	if p.end-from < day {
		return
	}
	p.jump, p.jumped = c.newLevel(from, s.Mean)
	p.weighJump(onset)
	p.centre = (from + p.jumped) / 2
	p.ratio = c.rise(from, p.jumped, week)
	if c.dailyRise(from, p.jumped)-1 < (p.ratio-1)/3 { // A backfill changes only a few days.
		p.ratio = 1
	}
	if settled := onset + week + rolloutMax; from < settled {
		p.discountRollout(from, settled)
	}
	if p.jump == 1 && !s.Blurred && p.end-onset >= 3*week && c.rise(p.end-2*week, p.end-week, week) > 1 {
		p.exponential = c.accelerates(p.end)
	}
	if weeks := (p.end-onset)/week - 1; weeks >= 2 && p.jump == 1 && !p.exponential {
		p.steadyGrowth(weeks)
	}
	if p.jump == 1 {
		p.weighGrowth(onset)
	}
}

// accelerates reports whether the increase in the week before end exceeds that of the previous week by convexMin.
func (c *Curve) accelerates(end float64) bool {
	sum := func(ago float64) float64 { return c.sum(end-(ago+1)*week, end-ago*week) }
	return sum(0)-sum(1) > convexMin*(sum(1)-sum(2))
}

// weighJump measures a sudden rise against the way in which the leak's own days differed in the two weeks before.
func (p *pattern) weighJump(onset float64) {
	if p.jump <= 1 {
		return
	}
	ratios := p.model.dailyRatios(max(onset+week, p.jumped-2*week), p.jumped)
	chance := scatter(ratios) * math.Sqrt(1+week/max(p.end-p.jumped, day))
	p.tentativeJump = len(ratios) >= 2*daysEnough && math.Log(p.jump) < jumpSigmas*chance
}

// discountRollout corrects a trend that compares the days between from and settled with the leak's first days, which
// may have had only the first stages of a rollout. Growth shows in the later days too.
func (p *pattern) discountRollout(from, settled float64) {
	later := max(min(settled, p.jumped-2*day), from)
	if ratio, _ := p.model.compare(later, p.jumped, week); ratio > 0 && ratio*(1+dayNoise) < p.ratio {
		p.ratio = p.model.rise(later, p.jumped, week)
	}
	p.unconfirmed = p.jumped < settled
	p.tentative = later < settled && p.ratio > jumpMin
}

// weighGrowth measures the last week against the way in which the leak's own days differ. A trend is tentative unless
// that week stands out from an earlier one. So is a slow rise that shows only against the oldest.
func (p *pattern) weighGrowth(onset float64) {
	c := p.model
	start := p.end - week
	weeks := min(math.Floor((start-onset)/week), slowWeeks)
	chance := scatter(c.dailyRatios(max(onset+week, start-week), p.end))
	rises := false
	for ago := 1.0; ago <= weeks; ago++ {
		ratio, noise := c.compare(start, p.end, ago*week)
		if math.Log(ratio) <= max(trendSigmas*max(chance, noise), trendMin) {
			continue
		}
		rises = true
		if p.ratio == 1 && ago == weeks && weeks > trendWeeks {
			p.ratio = 1 / (1 - (1-1/ratio)/ago)
			p.tentative = true
		}
	}
	// Two weeks are too few to doubt a rise: that would miss more growth than it avoids false alarms.
	p.tentative = p.tentative || (!rises && weeks >= 2)
}

// scatter returns the relative standard error of the ratio of two weeks, given the ratios of their days. It takes the
// differences between neighbours, to which a trend adds little.
func scatter(ratios []float64) float64 {
	squares := 0.0
	for i := 1; i < len(ratios); i++ {
		change := math.Log(ratios[i] / ratios[i-1])
		squares += change * change / 2 / float64(len(ratios)-1)
	}
	return math.Sqrt(squares / 7)
}

// steadyGrowth compares the last week with several of the leak's earlier weeks. Their mean is less subject to chance
// than the last one alone, so it corrects the ratio, unless the two clearly disagree. Blurred weeks may have got each
// other's items, so only the mean of all of them counts.
func (p *pattern) steadyGrowth(weeks float64) {
	c := p.model
	start := p.end - week
	blurred := c.blur(start-week, p.end) > day
	weeks = min(weeks, slowWeeks)
	if !blurred {
		weeks = min(math.Floor(weeks), trendWeeks)
	}
	last := c.sum(start, p.end)
	earlier := c.sum(start-weeks*week, start) / weeks
	recent, noise := c.compare(start, p.end, week)
	margin := trendSigmas * math.Hypot(noise, dayNoise/math.Sqrt(7))
	ratio := 1.0
	if last > earlier*(1+margin) {
		// The middle of the earlier weeks is (weeks+1)/2 weeks before that of the last one. This is the ratio of the
		// last two weeks if the growth is linear.
		ratio = 1 / (1 - (1-earlier/last)/((weeks+1)/2))
	}
	if blurred {
		p.ratio = ratio
	} else if ratio > 1 && math.Abs(ratio-recent) < margin {
		p.ratio = max(ratio, (ratio+p.ratio)/2)
	}
}

// withoutHolidays returns c with the idle shifts of each of its last two weeks filled from the other one. A holiday or
// an outage is then neither repeated nor taken for a trend.
func (c *Curve) withoutHolidays(onset, mean float64) *Curve {
	out := &Curve{From: c.From, To: c.To, steps: slices.Clone(c.steps)}
	for end := unix(c.To); end > unix(c.To)-week && end-shift-week >= onset; end -= shift {
		for _, pair := range [][2]float64{{end, end - week}, {end - week, end}} {
			idle := pair[0]
			busy := pair[1]
			var copies []step
			for _, s := range since(c.steps, busy-shift) {
				if s.from >= busy {
					break
				} else if s.to-s.from <= shift {
					copies = append(copies, s.delayed(idle-busy))
				}
			}
			// A shift is filled only if the leak clearly ran in that of the other week, and had almost nothing in this
			// one.
			if n := total(copies); n >= trickleShare*mean*shift && c.sum(idle-shift, idle) < idleDayShare*n {
				out.steps = append(out.steps, copies...)
			}
		}
	}
	return out.indexed()
}

// newLevel finds a sudden change after from, such as a rollout or a partial repair. It returns its factor and its time,
// or else 1 and the end of c.
func (c *Curve) newLevel(from, mean float64) (jump, at float64) {
	end := unix(c.To)
	best := float64(jumpSigmas)
	jump = 1
	at = end
	for length := shift / 2; end-length >= from+day; length += min(length, shift) {
		start := end - length
		after, afterNoise := c.compare(start, end, week)
		before, beforeNoise := c.compare(from, start, week)
		// Neither interval may be a pause, such as a weekend, whose ratio means nothing.
		slowest := min(c.rate(start-week, end-week), c.rate(from-week, start-week), c.rate(from, start))
		if slowest < mean*trickleShare || after < idleDayShare*before || before == 0 {
			continue
		}
		blur := max(c.blur(start, end), c.blur(start-week, end-week))
		if blur > length/4 {
			continue
		}
		chance := dayNoise * math.Sqrt(day/max(length, day)+day/(start-from))
		size := math.Abs(math.Log(after / before))
		score := size / math.Hypot(chance, math.Hypot(afterNoise, beforeNoise))
		if score > best && size > math.Log(jumpMin) && c.standsOut(start, end, after > before) {
			jump = after / before
			at = start
			best = score
		}
	}
	return jump, at
}

// standsOut reports whether an interval is above, or else below, the same hours on most earlier days of its week. The
// week before may itself have been unusual.
func (c *Curve) standsOut(from, to float64, above bool) bool {
	votes := 0
	for ago := math.Ceil((to-from)/day) * day; ago < week; ago += day {
		ratio, _ := c.compare(from, to, ago)
		switch {
		case above && ratio > convexMin, !above && ratio > 0 && ratio < 1/convexMin:
			votes++
		case ratio > 0: // A day without items has no vote.
			votes--
		}
	}
	return votes >= 0
}

// compare returns the ratio of an interval to the same one a period earlier, and its relative standard error. The ratio
// is 0 if the earlier one has no items.
func (c *Curve) compare(from, to, period float64) (ratio, noise float64) {
	before := c.sum(from-period, to-period)
	if before < 1 {
		return 0, 1
	}
	noise = math.Hypot(c.uncertainty(from, to), c.uncertainty(from-period, to-period))
	return c.sum(from, to) / before, math.Hypot(noise, math.Sqrt(2/before))
}

// rise is like compare. It returns the ratio if that is a significant rise, and otherwise 1.
func (c *Curve) rise(from, to, period float64) float64 {
	if ratio, noise := c.compare(from, to, period); ratio-1 > max(trendSigmas*noise, trendMin) {
		return ratio
	}
	return 1
}

// dailyRatios compares each day between from and to with the same day a week before. It skips the days that were idle
// in either week, or that are blurred.
func (c *Curve) dailyRatios(from, to float64) (ratios []float64) {
	for end := to; end-day >= from; end -= day {
		now := c.sum(end-day, end)
		before := c.sum(end-day-week, end-week)
		bothActive := min(now, before) > idleDayShare*max(now, before)
		if bothActive && max(c.blur(end-day, end), c.blur(end-day-week, end-week)) < shift {
			ratios = append(ratios, now/before)
		}
	}
	return ratios
}

// dailyRise returns the median of dailyRatios.
func (c *Curve) dailyRise(from, to float64) float64 {
	ratios := c.dailyRatios(from, to)
	slices.Sort(ratios)
	if len(ratios) == 0 {
		return math.Inf(1)
	}
	return ratios[(len(ratios)-1)/2]
}

// changed compares a current rate with the usual one at this time of the day or the week.
func (p *pattern) changed(current, now, age float64) (usual float64, changed bool) {
	ago := week
	factor := float64(changeFactor)
	if age < week+2*hour {
		ago = day
	}
	around := func(t float64) float64 { return p.model.rate(t-hour, t+hour) }
	usual = around(now - ago)
	if p.model.blur(now-ago-hour, now-ago+hour) > phaseBlurMax {
		usual = p.model.rate(now-ago, now)
		factor = 2 * changeFactor
	}
	// Gradual growth can multiply the rate within a week, so a rise counts only against yesterday too.
	usual *= p.ratio
	fell := current < usual*min(p.jump, 1)/factor
	rose := current > max(usual*p.jump, around(now-day))*factor
	return usual, current > 0 && (fell || rose)
}

// level returns the trend at time t, relative to its centre.
func (p *pattern) level(t float64, s Scenario) float64 {
	periods := (t - p.centre) / p.period * [scenarios]float64{Likely: 1, Low: 1 - trendSpread, High: 1 + trendSpread}[s]
	ignoresTrend := (p.tentative && s != High) || (p.unconfirmed && s == Low)
	compounds := (p.exponential && s != Low) || (s == High && periods > 0)
	switch {
	case p.ratio == 1 && s == High:
		return 1 + p.hidden*max(t-p.end, 0)/week
	case p.ratio == 1, ignoresTrend:
		return 1
	case compounds:
		return math.Pow(min(p.ratio, compoundMax), periods)
	}
	return max(1+(1-1/p.ratio)*periods, 1/p.ratio)
}

// created returns the items that are created between two times, given in seconds after the end of the curve.
func (p *pattern) created(from, to float64, s Scenario) float64 {
	start := p.end - p.period
	until := func(t float64) float64 {
		return math.Floor(t/p.period)*p.model.sum(start, p.end) + p.model.sum(start, start+math.Mod(t, p.period))
	}
	middle := (from + to) / 2
	model := start + math.Mod(middle, p.period)
	factor := p.level(p.end+min(middle, trendMax), s) / p.level(model, s)
	follows := s == High || p.jump < 1 || (s == Likely && !p.tentativeJump)
	if model < p.jumped && follows {
		factor *= p.jump
	}
	return (until(to) - until(from)) * factor
}

// returning returns the future of a job whose runs are weeks apart. A run in progress lasts as long as the one before.
func returning(s *Shape, end, current float64) *Future {
	previous := s.runs[len(s.runs)-2]
	latest := s.runs[len(s.runs)-1]
	period := s.Rhythm.Period.Seconds()
	length := max(latest.to-latest.from, 1)
	rate := latest.count / length
	if latest.to >= end {
		length = max(previous.to-previous.from, (1+trendSpread)*length)
		rate = max(current, rate)
	}
	p := pattern{period: period, centre: latest.from, ratio: 1}
	if ratio := rate * length / previous.count; ratio > 1+dayNoise {
		p.ratio = ratio
	}
	var slots [scenarios][]Slot
	for scenario := range scenarios {
		slots[scenario] = []Slot{{From: moment(latest.from), To: moment(latest.from + length), Count: rate * length}}
	}
	for due := max(latest.from+period, end); due < end+trendMax; due += period { // An overdue run may start at once.
		for scenario, side := range [scenarios]float64{Low: -1, High: 1} {
			start := max(due-side*runSpread*period, end)
			count := rate * length * p.level(due, Scenario(scenario))
			slots[scenario] = append(slots[scenario], Slot{
				From:  moment(start),
				To:    moment(start + length),
				Count: count * (1 + side*trendSpread),
			})
		}
	}
	var runs [scenarios]*Curve
	for scenario := range scenarios {
		runs[scenario] = OfSlots(s.Onset, moment(end+trendMax), slots[scenario]...)
	}
	create := func(from, to float64, s Scenario) float64 { return runs[s].sum(end+from, end+to) }
	return &Future{Period: s.Rhythm.Period, create: create}
}
