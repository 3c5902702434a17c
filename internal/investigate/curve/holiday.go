package curve

import "slices"

// This file continues a leak that follows working days, and is missing on the latest ones.

const (
	// holidayMax is the longest silence that may be a holiday: three weeks, and the long weekends around them.
	holidayMax = 25 * day
	// A working day has at least workdayShare of the items of the busiest one, and a day off less than dayOffShare.
	workdayShare = 1.0 / 2
	dayOffShare  = 1.0 / 3
)

// AfterHoliday returns f, except that the scenario High also lets the leak return with the course that it had before
// its latest days off. The records cannot tell a holiday from a repair, so the scenario Likely does that only if the
// return is expected. If the leak cannot be on holiday, it returns f and false.
func (c *Curve) AfterHoliday(f *Future, expected bool) (*Future, bool) {
	start, found := c.lastWorkday()
	if !found {
		return f, false
	}
	before := (&Curve{From: moment(start), To: moment(start)}).After(c)
	shape := before.Shape(0)
	missed, weekends := c.missedWorkday(start)
	// Without a weekend, only its nights tell a leak in working hours from a job that ran for some days.
	mayRest := weekends || shape.Pause.Seconds() >= nightMin || shape.Older || shape.Blurred
	if !missed || !mayRest || shape.runs != nil || shape.Age().Seconds() < day {
		return f, false
	}
	expected = expected && weekends
	usual := before.Future(&shape, 0)
	elapsed := unix(c.To) - start
	create := func(from, to float64, s Scenario) float64 {
		switch {
		case s == High:
			return max(f.during(from, to, s), usual.during(elapsed+from, elapsed+to, s))
		case s == Likely && expected:
			return usual.during(elapsed+from, elapsed+to, s)
		}
		return f.during(from, to, s)
	}
	after := &Future{Period: f.Period, Growth: f.Growth, create: create}
	if expected {
		after.Growth = usual.Growth
	}
	return after, true
}

// during returns the items that are created between two times, given in seconds after the end of the curve.
func (f *Future) during(from, to float64, s Scenario) float64 {
	if f.create == nil {
		return f.rates[s] * (to - from)
	}
	return f.create(from, to, s)
}

// workday returns the items of the busiest day that a holiday may have followed.
func (c *Curve) workday() float64 {
	return c.Busiest(duration(day), moment(unix(c.To)-holidayMax-day))
}

// lastWorkday returns the night after the last working day, if at least one day off has followed it.
func (c *Curve) lastWorkday() (start float64, found bool) {
	end := unix(c.To)
	earliest := unix(c.To) - holidayMax
	workday := c.workday()
	noon := end - day
	for noon > earliest && c.sum(noon, noon+day) < workdayShare*workday {
		noon -= hour
	}
	start = noon + day/2
	tooRecent := end-start < day
	if workday < 1 || noon <= earliest || tooRecent {
		return 0, false
	}
	return start, c.Busiest(duration(day), moment(start)) < dayOffShare*workday
}

// missedWorkday reports whether the leak may have been due on a day since start, and whether it has had weekends.
func (c *Curve) missedWorkday(start float64) (missed, weekends bool) {
	end := unix(c.To)
	workday := c.workday()
	// days has the week before start, the latest first, from its first working day on.
	var days []float64
	for to := start; to > start-week-day && c.blur(to-day, to) <= shift; to -= day {
		days = append(days, c.sum(to-day, to))
	}
	for len(days) > 0 && days[len(days)-1] < dayOffShare*workday {
		days = days[:len(days)-1]
	}
	if slices.ContainsFunc(days, func(count float64) bool { return count < dayOffShare*workday }) {
		// The leak has had a weekend, so the week before shows on which days it is due.
		length := min(end-start, week)
		missing := c.sum(start-week, start-week+length) - c.sum(start, start+length)
		return missing >= dayOffShare*workday, true
	}
	mayHaveWeekends := len(days) > 0 && len(days) < 7 && c.night(start-day) < restShare
	return mayHaveWeekends && end-start > weekend+day-shift, false
}
