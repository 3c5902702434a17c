package curve

import (
	"math"
	"slices"
)

// This file continues a leak that has not yet shown a whole week.

const (
	// unseenGrowth is the most weekly growth that the scenario High assumes of a leak that is too young to show one.
	unseenGrowth = 0.25
	// daysEnough is the number of days from which their likeness is no chance.
	daysEnough = 3
	// A leak rests at night if it then has less than restShare of its mean rate. Any other is assumed to have at least
	// quietWeekend of a weekday's items on a weekend that was not seen.
	restShare    = 0.25
	quietWeekend = 0.5
)

// firstHours returns the future of a leak that is younger than a day, and has the given rate now. The more its hours
// have differed, the more may those that were not seen.
func (c *Curve) firstHours(onset, current float64) *Future {
	const parts = 3
	end := unix(c.To)
	length := (end - onset) / parts
	if length < hour/2 {
		return Constant(current)
	}
	least := current
	most := current
	for i := 0.0; i < parts; i++ {
		rate := c.rate(end-(i+1)*length, end-i*length)
		least = min(least, rate)
		most = max(most, rate)
	}
	// The parts may differ only by the error of the samples.
	if most-least < trendSigmas*math.Sqrt(parts)*c.uncertainty(onset, end)*most+trendMin*most {
		return Constant(current)
	}
	// The exponent is half of the share of the day that was not seen, so the swing shrinks as the leak ages.
	swing := math.Pow(min(most/max(least, 1e-9), changeFactor), (1-(end-onset)/day)/2)
	return &Future{rates: [scenarios]float64{Likely: current, Low: least / swing, High: most * swing}}
}

// AfterFirstRun returns the future of a leak that ran for less than a day, and has stopped. That may have been a repair
// or the end of a working day, so only the scenario High repeats the run, on each day.
func (c *Curve) AfterFirstRun(s *Shape) *Future {
	onset := unix(s.Onset)
	elapsed := unix(c.To) - onset
	until := func(t float64) float64 {
		return math.Floor(t/day)*c.sum(onset, onset+day) + c.sum(onset, onset+math.Mod(t, day))
	}
	create := func(from, to float64, scenario Scenario) float64 {
		if scenario != High {
			return 0
		}
		return max(until(elapsed+to)-until(elapsed+from), 0)
	}
	return &Future{create: create}
}

// firstDays returns the future of a leak that is between a day and a week old, and has the given rate now, or 0. The
// days that were seen return after a week, except for the low first ones of a rollout. A working day fills the others.
// The calendar is of no help, since the application's time zone and its weekend are unknown.
func (c *Curve) firstDays(s *Shape, current float64) *Future {
	now := unix(c.To)
	days := c.days(unix(s.Onset))
	first := now - float64(len(days)+1)*day
	if begun := c.sum(first, first+day); begun > jumpMin*slices.Max(days) {
		days = append(days, begun) // Only the day of the onset was a working day.
	}
	busy := func(count float64) bool { return count*jumpMin >= slices.Max(days) }
	for !busy(days[len(days)-1]) {
		days = days[:len(days)-1]
	}
	latest := slices.IndexFunc(days, busy)
	workday := now - float64(latest+1)*day
	night := c.night(workday)
	if current > 0 && !s.Bursts {
		usual := c.rate(max(workday-hour, unix(s.Onset)), max(workday, unix(s.Onset))+hour)
		// On its first weekend, a leak may stay at its rate of the night.
		fell := current < min(usual, night*days[latest]/day)/changeFactor
		rose := current > usual*changeFactor
		if rose || fell {
			return Constant(changedRate(current, usual, s.Mean))
		}
	}
	// The scenario Low starts each week with a weekend, unless one is over. A leak that rests at night may rest then.
	quiet := max(night, quietWeekend)
	if slices.ContainsFunc(days[latest:], func(count float64) bool { return !busy(count) }) {
		quiet = 1
	} else if s.Bursts || night < restShare {
		quiet = 0
	}
	seen := float64(len(days)) * day
	workdays := func(t float64) float64 {
		return math.Floor(t/day)*days[latest] + c.sum(workday, workday+math.Mod(t, day))
	}
	withinWeek := func(t float64, scenario Scenario) float64 {
		count := workdays(min(t, week-seen)) + c.sum(now-seen, now-week+t)
		if scenario == Low {
			count -= (1 - quiet) * workdays(min(t, weekend, week-seen))
		}
		return count
	}
	// The scenario High has larger days if the few that were seen may include a weekend, or if a rollout goes on.
	hidden := c.hiddenGrowth(unix(s.Onset))
	larger := 1.0
	if len(days) < daysEnough {
		larger = max(c.Busiest(duration(day), s.Onset)/max(days[latest], 1), 1)
	}
	rise := c.rise(now-shift/2, now, day)
	if rise > jumpMin && latest == 0 && !s.Bursts && now-shift/2-day >= unix(s.Onset) {
		larger = max(larger, min(rise, changeFactor))
	}
	create := func(from, to float64, scenario Scenario) float64 {
		weeks := math.Floor(to/week) - math.Floor(from/week)
		count := weeks*withinWeek(week, scenario) +
			withinWeek(math.Mod(to, week), scenario) - withinWeek(math.Mod(from, week), scenario)
		if scenario == High {
			count *= larger * (1 + hidden*min((from+to)/2, trendMax)/week)
		}
		return max(count, 0)
	}
	return &Future{Period: duration(week), create: create}
}

// days returns the items of each whole day since onset, the latest first. They end at the same time of day as c.
func (c *Curve) days(onset float64) (counts []float64) {
	for end := unix(c.To); len(counts) == 0 || end-day >= onset; end -= day {
		counts = append(counts, c.sum(end-day, end))
	}
	return counts
}

// night returns the rate in the quietest shift of the day that begins at start, as a share of the day's mean.
func (c *Curve) night(start float64) float64 {
	least := math.Inf(1)
	for from := start; from+shift <= start+day; from += hour {
		least = min(least, c.rate(from, from+shift))
	}
	return min(least*day/max(c.sum(start, start+day), 1), 1)
}

// hiddenGrowth returns the weekly growth that could hide in the differences between the working days since onset.
func (c *Curve) hiddenGrowth(onset float64) float64 {
	days := c.days(onset)
	most := slices.Max(days)
	days = slices.DeleteFunc(days, func(count float64) bool { return count*jumpMin < most })
	if len(days) < daysEnough {
		return unseenGrowth
	}
	spread := 1 - slices.Min(days)/max(most, 1)
	return min(spread*week/(float64(len(days)-1)*day), unseenGrowth)
}
