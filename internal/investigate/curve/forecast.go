package curve

import (
	"math"
	"slices"
	"time"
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

// Forever is the end of all forecasts. As a time until something happens, it means never.
const Forever = 250 * 365 * 24 * time.Hour

// grid has the times of a Series, in seconds after the present. They are dense enough for the peak of a daily rhythm in
// the first weeks.
var grid = func() (times []float64) {
	for t := 0.0; t < Forever.Seconds(); {
		times = append(times, t)
		if t < trendMax {
			t += min(max(t/50, 10), max(t/300, hour/4))
		} else {
			t += t / 20
		}
	}
	return times
}()

// A Series is a quantity from the present until Forever. A nil Series is 0 throughout.
type Series []float64

// Plus adds other times weight to s, and returns the result. It may modify s.
func (s Series) Plus(other Series, weight float64) Series {
	if s == nil {
		s = make(Series, len(grid))
	}
	for i, y := range other {
		s[i] += weight * y
	}
	return s
}

// At returns the value after d.
func (s Series) At(d time.Duration) float64 { return interpolate(grid[:len(s)], s, d.Seconds()) }

// Peak returns the highest value between the times from and to.
func (s Series) Peak(from, to time.Duration) float64 {
	peak := max(s.At(from), s.At(to))
	for i, y := range s {
		if grid[i] > to.Seconds() {
			break
		} else if grid[i] >= from.Seconds() {
			peak = max(peak, y)
		}
	}
	return peak
}

// Until returns the time until s reaches a limit, or Forever. A series that is at the limit has reached it only if it
// is positive, or rises.
func (s Series) Until(limit float64) time.Duration {
	switch i := slices.IndexFunc(s, func(y float64) bool { return y >= limit && y > 0 }); {
	case i < 0:
		return Forever
	case i == 0 || s[i-1] >= limit:
		return duration(grid[max(i-1, 0)])
	default:
		return duration(grid[i-1] + (grid[i]-grid[i-1])*(limit-s[i-1])/(s[i]-s[i-1]))
	}
}

// created returns the items that are created within so many seconds.
func (f *Future) created(seconds float64, s Scenario) float64 {
	if f.create == nil {
		return f.rates[s] * max(seconds, 0)
	}
	if f.sums[s] == nil {
		f.sums[s] = make(Series, len(grid))
		for i := 1; i < len(grid); i++ {
			f.sums[s][i] = f.sums[s][i-1] + f.create(grid[i-1], grid[i], s)
		}
	}
	// Far ahead the grid is coarser than a daily rhythm, so a line between its points would add peaks that do not
	// exist.
	i, exact := slices.BinarySearch(grid, max(seconds, 0))
	if exact {
		return f.sums[s][i]
	}
	return f.sums[s][i-1] + f.create(grid[i-1], seconds, s)
}

// between returns the items that are created from one time to a later one, which is on the grid. It adds up the steps
// between them. The difference of two sums would have the errors of both, which far ahead exceed the items of a day.
func (f *Future) between(from, to float64, s Scenario) float64 {
	if f.create == nil {
		return f.rates[s] * (to - from)
	}
	next, _ := slices.BinarySearch(grid, from)
	return f.create(from, grid[next], s) + f.created(to, s) - f.created(grid[next], s)
}

// Continued returns c up to a later end, with its shape s. Nothing was seen after c.To, so f fills in that time, up to
// the moment last. The pauses and the rhythm remain those that were seen.
func (c *Curve) Continued(s Shape, f *Future, last, end time.Time) (*Curve, Shape) {
	const slotMin = 5 * minute
	const slotsMax = 2000
	var slots []Slot
	start := unix(c.To)
	length := unix(last) - unix(c.To)
	for from, step := 0.0, max(length/slotsMax, slotMin); from < length; from += step {
		to := min(from+step, length)
		if count := f.created(to, Likely) - f.created(from, Likely); count > 0 {
			slots = append(slots, Slot{From: moment(start + from), To: moment(start + to), Count: count})
			s.End = moment(start + to)
			s.Count += count
		}
	}
	out := Total(c, OfSlots(c.To, end, slots...))
	out.Complete = c.Complete
	return out, s
}

type aliveKey struct {
	life     time.Duration
	scenario Scenario
}

// Alive returns the future items that have not expired, if each stays for life. The caller must not modify the result.
func (f *Future) Alive(life time.Duration, s Scenario) Series {
	if f.create == nil && f.rates[s] == f.rates[Likely] {
		s = Likely
	}
	key := aliveKey{life: life, scenario: s}
	if f.alive == nil {
		f.alive = map[aliveKey]Series{}
	}
	if f.alive[key] == nil && (f.create != nil || f.rates[s] > 0) {
		alive := make(Series, len(grid))
		for i, t := range grid {
			alive[i] = f.between(max(t-life.Seconds(), 0), t, s)
		}
		f.alive[key] = alive
	}
	return f.alive[key]
}

// A Forecast is the number of items of one leak that have not expired, over time. It is not safe for concurrent use.
type Forecast struct {
	Curve *Curve
	// Unseen is the assumed rate before the start of the curve. If Future repeats a day, so does that time.
	Unseen float64
	// The leak creates the given Share of the items of Future.
	Future *Future
	Share  float64
	Life   time.Duration

	remaining Series
}

// Created returns the number of items that are created between two times, in the past or in the likely future.
func (f *Forecast) Created(from, to time.Time) float64 {
	future := func(t time.Time) float64 { return f.Future.created(t.Sub(f.Curve.To).Seconds(), Likely) }
	return f.past(unix(from), unix(to)) + f.Share*max(future(to)-future(from), 0)
}

// past returns the items that were created between two past times, including those assumed before the curve's start.
func (f *Forecast) past(from, to float64) float64 {
	c := f.Curve
	unseenTo := max(min(unix(c.From), to), from)
	if f.Unseen == 0 || f.Future.Period != duration(day) {
		return c.sum(from, to) + f.Unseen*(unseenTo-from)
	}
	// A mean rate would add items in the hours of the pause, on top of a whole run.
	start := unix(c.To) - day
	until := func(t float64) float64 {
		days := math.Floor((t - start) / day)
		return days*c.sum(start, start+day) + c.sum(start, t-days*day)
	}
	return c.sum(from, to) + until(unseenTo) - until(from)
}

// Held returns the number of items a time before the end of the curve.
func (f *Forecast) Held(ago time.Duration) float64 {
	at := unix(f.Curve.To) - ago.Seconds()
	return f.past(at-f.Life.Seconds(), at)
}

// Remaining returns how many of the present items are left over time. The caller must not modify the result.
func (f *Forecast) Remaining() Series {
	if f.remaining == nil {
		f.remaining = make(Series, len(grid))
		for i, end := 0, unix(f.Curve.To); i < len(grid) && grid[i] < f.Life.Seconds(); i++ {
			f.remaining[i] = f.past(end+grid[i]-f.Life.Seconds(), end)
		}
	}
	return f.remaining
}
