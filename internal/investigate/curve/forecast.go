package curve

import (
	"math"
	"sort"
)

// A Scenario selects the middle or one end of a forecast.
type Scenario int

// The scenarios.
const (
	Likely Scenario = iota
	Low
	High
	scenarios
)

const (
	// Horizon is how far a forecast follows a trend, in seconds.
	Horizon = 180 * day
	// forecastSteps limits the length of a forecast's steps to this fraction of its horizon.
	forecastSteps = 2000
	// Two sums differ if they are more than trendSigmas standard errors, and more than trendMin, apart.
	trendSigmas = 2.5
	trendMin    = 0.03
	// trendSpread is the share by which the scenarios Low and High vary a trend.
	trendSpread = 0.25
	// Growth is exponential if its weekly increase has itself grown by the factor convexMin. compoundMax limits it.
	convexMin   = 1.25
	compoundMax = 3
	// jumpMin is the factor by which the last day must exceed the trend to count as a new level.
	jumpMin = 1.5
)

// A Future is an assumption about the items that will be created after the end of a curve.
type Future struct {
	// Growth is the change of the last week against the one before, or 0 unless it is a significant rise.
	Growth float64

	rate float64 // a constant rate, if period is 0
	// Otherwise the period before end repeats. Its items are scaled by the trend, which is 1 at centre.
	end, period, centre float64
	ratio               float64 // of one period to the one before; at least 1
	exponential         bool
	jump                float64 // the factor by which the last day exceeded the trend; at least 1
}

// Constant returns the future in which items are created at a constant rate.
func Constant(rate float64) Future { return Future{rate: rate} }

// Repeats reports whether f repeats a part of the past, and does not have a constant rate.
func (f *Future) Repeats() bool { return f.period > 0 }

// Repeated returns the future in which a leak repeats its last week, with its trend. A younger leak repeats a day, or
// continues at its mean rate.
func (c *Curve) Repeated(s *Shape) Future {
	f := Future{end: c.To, period: week, ratio: 1, jump: 1}
	age := c.To - s.Onset
	switch {
	case age < day || age < week && s.Bursts && s.Rhythm.Period == 0:
		return Constant(s.Mean)
	case age < week:
		f.period = day
		// The last day may have been a part of the first weekend.
		for end := c.To - day; end > s.Onset && end >= c.To-weekend-day; end -= day {
			if c.Sum(end-day, end) > jumpMin*c.Sum(f.end-day, f.end) {
				f.end = end
			}
		}
	}
	overlap := min(f.end-s.Onset-f.period, f.period)
	if overlap >= f.period/7 {
		f.centre, f.ratio = f.end-overlap/2, c.rise(f.end, overlap, f.period)
	}
	if f.period != week {
		return f
	}
	if c.dailyRise(overlap)-1 < (f.ratio-1)/3 { // A holiday or a backfill changes only a few days.
		f.ratio = 1
	}
	f.Growth = f.ratio - 1
	if age >= 3*week && c.rise(f.end-week, week, week) > 1 {
		sum := func(ago float64) float64 { return c.Sum(f.end-(ago+1)*week, f.end-ago*week) }
		f.exponential = sum(0)-sum(1) > convexMin*(sum(1)-sum(2))
	}
	// A week ago may have been a holiday, so the last day must also exceed the first days of its week.
	jump := c.rise(f.end, day, week) / f.ratio
	for ago := 4 * day; ago < week; ago += day {
		if c.Sum(f.end-ago-day, f.end-ago) > 0 {
			jump = min(jump, c.rise(f.end, day, ago))
		}
	}
	if jump > jumpMin {
		f.jump = jump
	}
	return f
}

// rise compares the interval of the given length before end with the same one a period earlier. It returns their ratio
// if that is a significant rise, and otherwise 1.
func (c *Curve) rise(end, length, period float64) float64 {
	now, before := c.Sum(end-length, end), c.Sum(end-period-length, end-period)
	noise := math.Hypot(c.Uncertainty(end-length, end), c.Uncertainty(end-period-length, end-period))
	if before < 1 || now/before-1 <= max(trendSigmas*math.Hypot(noise, math.Sqrt(2/before)), trendMin) {
		return 1
	}
	return now / before
}

// dailyRise compares each day of the last length seconds with the same day a week before, and returns the median ratio.
// It skips the days that were idle in either week.
func (c *Curve) dailyRise(length float64) float64 {
	var ratios []float64
	for end := c.To; end-day >= c.To-length; end -= day {
		now, before := c.Sum(end-day, end), c.Sum(end-day-week, end-week)
		if min(now, before) > idleDayShare*max(now, before) {
			ratios = append(ratios, now/before)
		}
	}
	if sort.Float64s(ratios); len(ratios) == 0 {
		return math.Inf(1)
	}
	return ratios[(len(ratios)-1)/2]
}

// level returns the trend at time t, relative to its centre.
func (f *Future) level(t float64, s Scenario) float64 {
	periods := (t - f.centre) / f.period * [scenarios]float64{Likely: 1, Low: 1 - trendSpread, High: 1 + trendSpread}[s]
	switch {
	case f.ratio == 1 || f.period < week && s != High: // Two days differ for many reasons.
		return 1
	case f.exponential && s != Low, f.period == week && s == High && periods > 0:
		return math.Pow(min(f.ratio, compoundMax), periods)
	}
	return max(1+(1-1/f.ratio)*periods, 1/f.ratio)
}

// created returns the items that are created between two times, given in seconds after the end of c.
func (f *Future) created(c *Curve, from, to float64, s Scenario) float64 {
	if f.period == 0 {
		return f.rate * (to - from)
	}
	start := f.end - f.period
	until := func(t float64) float64 {
		return math.Floor(t/f.period)*c.Sum(start, f.end) + c.Sum(start, start+math.Mod(t, f.period))
	}
	middle := (from + to) / 2
	model := start + math.Mod(middle, f.period)
	factor := f.level(f.end+min(middle, Horizon), s) / f.level(model, s)
	if s != Low && model < f.end-day {
		factor = max(factor, f.jump)
	}
	return (until(to) - until(from)) * factor
}

// A Forecast is the number of items that have not expired, over time.
type Forecast struct {
	curve      *Curve
	life       float64
	unseen     float64   // the assumed rate before the start of the curve
	times      []float64 // in seconds after the end of the curve
	held, peak [scenarios][]float64
}

// Forecast returns the forecast for items that expire after life seconds. If the leak may be older than the curve, it
// is assumed to have had its mean rate before.
func (c *Curve) Forecast(shape *Shape, future Future, life float64) *Forecast {
	f := &Forecast{curve: c, life: life}
	if !shape.Dated {
		f.unseen = shape.Mean
	}
	horizon := life + 4*week
	if future.ratio > 1 {
		horizon = max(horizon, Horizon)
	}
	for t := 0.0; t < horizon; t += min(max(t/50, 10), max(horizon/forecastSteps, hour/4)) {
		f.times = append(f.times, t)
	}
	for s := range scenarios {
		created := []float64{0}
		peak := 0.0
		for i, t := range f.times {
			if i > 0 {
				created = append(created, created[i-1]+future.created(c, f.times[i-1], t, s))
			}
			held := f.past(t) + created[i] - interpolate(f.times[:i+1], created, t-life)
			peak = max(peak, held)
			f.held[s], f.peak[s] = append(f.held[s], held), append(f.peak[s], peak)
		}
	}
	return f
}

// past returns how many items from before the end of the curve exist t seconds after it.
func (f *Forecast) past(t float64) float64 {
	c := f.curve
	oldest, newest := c.To+t-f.life, c.To+min(t, 0)
	return c.Sum(oldest, newest) + f.unseen*max(min(c.From, newest)-oldest, 0)
}

// Held returns the number of items t seconds after the end of the curve. t may be negative.
func (f *Forecast) Held(t float64, s Scenario) float64 {
	if t <= 0 {
		return f.past(t)
	}
	return interpolate(f.times, f.held[s], t)
}

// Peak returns the highest number of items from the end of the curve until t seconds after it.
func (f *Forecast) Peak(t float64, s Scenario) float64 { return interpolate(f.times, f.peak[s], t) }

// interpolate evaluates the line through the points (xs[i], ys[i]), which is level outside of them.
func interpolate(xs, ys []float64, x float64) float64 {
	switch i := sort.SearchFloat64s(xs, x); i {
	case 0:
		return ys[0]
	case len(xs):
		return ys[i-1]
	default:
		return ys[i-1] + (ys[i]-ys[i-1])*(x-xs[i-1])/(xs[i]-xs[i-1])
	}
}
