package diagnose

import (
	"math"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// Curve shows the new entries, transactional ids or groups of a leak over time, up to the end of the scan.
type Curve struct {
	From        time.Time `json:"from"`
	StepSeconds float64   `json:"step_seconds"`
	// PerSecond has the mean rate in each step, the oldest first. There are at most 336 steps.
	PerSecond []float64 `json:"per_second"`
	// Rhythm is a phrase such as "steady", "hourly" or "weekdays, 08:00 to 18:00 UTC". It is empty if unknown.
	Rhythm string `json:"rhythm,omitempty"`
	// WeeklyGrowth is the change against the week before, such as 0.3 for 30 % more. It is 0 unless it is significant.
	WeeklyGrowth float64        `json:"weekly_growth,omitempty"`
	Basis        evidence.Basis `json:"basis"`
}

// HeapPoint is the memory that short-lived clients take on a heap at some time. Least and Most bound the forecast, and
// equal Bytes in the past.
type HeapPoint struct {
	At    time.Time `json:"at"`
	Bytes float64   `json:"bytes"`
	Least float64   `json:"bytes_least"`
	Most  float64   `json:"bytes_most"`
}

const (
	curveSteps  = 336
	courseSteps = 168 // on each side of the present
	// shownMax is the longest past that a verdict shows, in seconds.
	shownMax = 42 * 86400.0
)

// shown returns how much of the past a verdict shows: the leak, and a little of the time before it.
func (t *trend) shown() float64 {
	return max(min(1.15*(t.curve.To-t.Onset), t.curve.To-t.curve.From, shownMax), 1)
}

// published returns the trend's curve for the verdict, or nil if it has no history.
func (t *trend) published() *Curve {
	if !t.recorded() {
		return nil
	}
	// A step of a few samples would show mostly chance.
	steps := curveSteps
	if t.Rhythm.Period < day.Seconds() {
		steps = min(steps, max(t.Samples/8, 24))
	}
	step := t.shown() / float64(steps)
	if period := t.Rhythm.Period; period > 0 && step > period/4 { // Each step must have the same number of bursts.
		step = math.Ceil(step/period) * period
		steps = max(int(t.shown()/step), 1)
	}
	from := t.curve.To - step*float64(steps)
	c := &Curve{From: momentOf(1000 * from), StepSeconds: step, Rhythm: t.rhythm(), WeeklyGrowth: finite(t.future.Growth), Basis: t.basis}
	for i := range steps {
		c.PerSecond = append(c.PerSecond, finite(t.curve.Rate(from+float64(i)*step, from+float64(i+1)*step)))
	}
	return c
}

func (t *trend) rhythm() string {
	switch {
	case t.Rhythm.Words != "":
		return t.Rhythm.Words
	case t.Bursts:
		return "in bursts, up to " + phrase.SpanInWords(t.Pause) + " apart"
	}
	return "steady"
}

// course returns Verdict.Course.
func (f *findings) course() (points []HeapPoint) {
	past := 0.0
	for _, t := range f.trends() {
		if t.recorded() {
			past = max(past, t.shown())
		}
	}
	if past == 0 || len(f.heap) == 0 || len(f.heap[0].Parts) == 0 {
		return nil
	}
	l, future := f.loaded[f.heap[0].Broker], max(past/2, 1.25*min(f.life.Seconds, outlook))
	if soonest, latest := f.heap[0].judgedUntilFull(); soonest >= 0 {
		future = max(1.25*max(soonest, latest), past/5)
	}
	for i := -courseSteps; i <= courseSteps; i++ {
		t := float64(i) / courseSteps * future
		if i < 0 {
			t = float64(i) / courseSteps * past
		}
		p := HeapPoint{At: momentOf(1000 * (f.at() + t)), Bytes: l.held(t, curve.Likely)}
		p.Least, p.Most = min(l.held(t, curve.Low), p.Bytes), max(l.held(t, curve.High), p.Bytes)
		points = append(points, p)
	}
	return points
}

// trends returns the trends of all leaks that have one.
func (f *findings) trends() (all []*trend) {
	for _, t := range f.ranked {
		all = append(all, t.trend)
	}
	for _, l := range f.leftovers {
		if l.Leaks {
			all = append(all, l.trend)
		}
	}
	return slices.DeleteFunc(all, func(t *trend) bool { return t == nil })
}

// repeats reports whether the forecast repeats the past of a leak.
func (f *findings) repeats() bool {
	return slices.ContainsFunc(f.trends(), func(t *trend) bool { return t.future.Repeats() })
}
