package forecast

import (
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

const (
	// NearlySame is the ratio up to which the ends of a range count as one time.
	NearlySame = 1.2
	// LevelNoise is the share by which the peaks of a leak that has levelled off may differ.
	LevelNoise = 0.05
	// WideFactor is the ratio of its ends from which a range is worth narrowing by a measurement.
	WideFactor = 3
	// Horizon is the longest time left that words give. Weeks of history say little about a later time.
	Horizon = 60 * calc.Day
)

// A Range is the time until a heap is full. An end is 0 if the heap is full now, and curve.Forever if the leaks level
// off first.
type Range struct{ Soonest, Latest time.Duration }

// RangeOf returns the range whose ends have the given form in JSON.
func RangeOf(soonest, latest float64) Range {
	return Range{Soonest: timeOf(soonest), Latest: timeOf(latest)}
}

// Seconds returns the ends in their form in JSON.
func (r Range) Seconds() (soonest, latest float64) { return secondsOf(r.Soonest), secondsOf(r.Latest) }

// End returns the last end that is within Horizon, or else the earlier one.
func (r Range) End() time.Duration {
	if r.Latest > Horizon {
		return r.Soonest
	}
	return max(r.Soonest, r.Latest)
}

// timeOf is the inverse of secondsOf.
func timeOf(seconds float64) time.Duration {
	if seconds < 0 {
		return curve.Forever
	}
	return evidence.Duration(seconds)
}

// secondsOf returns a time left in its form in JSON.
func secondsOf(d time.Duration) float64 {
	if d >= curve.Forever {
		return -1
	}
	return d.Seconds()
}

// OpenEnded reports whether the late end is of no use: it is beyond Horizon, or days after an early end of "now".
func (r Range) OpenEnded() bool {
	return r.Latest > Horizon || (r.Soonest < time.Minute && r.Latest >= calc.Day)
}

// Certain reports whether the heap fills even at the late end of the range.
func (r Range) Certain() bool { return !r.OpenEnded() }

// AtWorst returns the early end as a part of a sentence.
func (r Range) AtWorst() string {
	if r.Soonest < time.Minute {
		return "at any moment"
	}
	return "in " + phrase.Duration(r.Soonest) + " at worst"
}

// Wide reports whether the ends are so far apart that they call for different plans.
func (r Range) Wide() bool {
	return r.Soonest <= Horizon && r.Latest > calc.Scaled(r.Soonest, WideFactor)+time.Hour
}

// When returns a range that starts within Horizon as a part of a sentence. A forecast is not exact to less than a
// minute.
func (r Range) When() string {
	switch {
	case r.Latest < time.Minute, r.Soonest < time.Minute && r.OpenEnded():
		return "at any moment"
	case r.OpenEnded():
		return "in " + phrase.Duration(r.Soonest) + " or later"
	case r.Soonest < time.Minute:
		return "within " + phrase.Duration(r.Latest)
	case r.Latest < calc.Scaled(r.Soonest, NearlySame):
		return "in " + phrase.Duration(r.Soonest)
	}
	return "in " + phrase.SpansInWords(r.Soonest.Seconds(), r.Latest.Seconds())
}

// Words returns the range for the cell of a table, in the words of the headline.
func (r Range) Words() string {
	switch {
	case r.Soonest == curve.Forever:
		return "never"
	case r.Soonest > Horizon:
		return "over " + phrase.Duration(Horizon)
	case r.Latest == curve.Forever:
		return Range{r.Soonest, r.Soonest}.Words() + " or never"
	}
	return strings.TrimPrefix(r.When(), "in ")
}
