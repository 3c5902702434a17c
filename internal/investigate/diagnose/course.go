package diagnose

import (
	"slices"
	"time"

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
	// shownMax is the longest past that a verdict shows.
	shownMax = 42 * day
)

// shown returns how much of the past a verdict shows: the leak, and a little of the time before it.
func (t *trend) shown() time.Duration {
	age := min(t.curve.To.Sub(t.Onset), shownMax)
	return max(min(age+age/7, t.curve.To.Sub(t.curve.From), shownMax), time.Second)
}

// published returns the trend's curve for the verdict, or nil if it has no history.
func (t *trend) published() *Curve {
	if !t.recorded() {
		return nil
	}
	// A step of a few samples would show mostly chance.
	steps := curveSteps
	if t.Rhythm.Period < day {
		steps = min(steps, max(t.Samples/8, 24))
	}
	step := t.shown() / time.Duration(steps)
	if period := t.Rhythm.Period; period > 0 && step > period/4 { // Each step must have the same number of bursts.
		step = (step + period - 1).Truncate(period)
		steps = max(int(t.shown()/step), 1)
	}
	from := t.curve.To.Add(-step * time.Duration(steps))
	c := &Curve{
		From:         dated(from),
		StepSeconds:  step.Seconds(),
		Rhythm:       t.rhythm(),
		WeeklyGrowth: finite(t.future.Growth),
		Basis:        t.basis,
	}
	for range steps {
		c.PerSecond = append(c.PerSecond, finite(t.curve.Rate(from, from.Add(step))))
		from = from.Add(step)
	}
	return c
}

func (t *trend) rhythm() string {
	switch {
	case t.Rhythm.Words != "":
		return t.Rhythm.Words
	case t.Blurred:
		return ""
	case t.Bursts:
		return "in bursts, up to " + inWords(t.Pause) + " apart"
	}
	return "steady"
}

// course returns Verdict.Course.
func (f *findings) course() (points []HeapPoint) {
	if len(f.heap) == 0 || len(f.heap[0].Parts) == 0 || len(f.heap[0].load.all().terms) == 0 {
		return nil
	}
	past := time.Minute
	for _, t := range f.trends() {
		past = max(past, t.shown())
	}
	l := f.heap[0].load
	future := max(past/2, min(f.life.Expiration(), outlook)*5/4)
	// If the heap fills, the forecast ends a little after that.
	if left := f.heap[0].judgedUntilFull(); left.Soonest <= forecastMax {
		future = min(max(scaled(left.end(), 1.25), past/5), forecastMax)
	}
	ahead := projectionOf(l)
	for i := time.Duration(courseSteps); i > 0; i-- {
		bytes := l.held(past / courseSteps * i)
		at := dated(f.scan.Ended.Add(-past / courseSteps * i))
		points = append(points, HeapPoint{At: at, Bytes: bytes, Least: bytes, Most: bytes})
	}
	for i := range time.Duration(courseSteps + 1) {
		t := future / courseSteps * i
		bytes := ahead.likely.At(t)
		points = append(points, HeapPoint{
			At:    dated(f.scan.Ended.Add(t)),
			Bytes: bytes,
			Least: min(ahead.low.At(t), bytes),
			Most:  max(ahead.high.At(t), bytes),
		})
	}
	return points
}

// trends returns the trends of all leaks.
func (f *findings) trends() (all []*trend) {
	for _, t := range f.ranked {
		all = append(all, t.trend)
	}
	for _, l := range f.leftovers {
		if l.Leaks {
			all = append(all, l.trend)
		}
	}
	return all
}

// repeats reports whether the forecast repeats the past of a leak.
func (f *findings) repeats() bool {
	return slices.ContainsFunc(f.trends(), func(t *trend) bool { return t.future.Repeats() })
}
