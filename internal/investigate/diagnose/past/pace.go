package past

import (
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

const (
	curveSteps = 336
	// ShownMax is the longest past that a verdict shows.
	ShownMax = 42 * calc.Day
)

// Activity indicates whether a leak continues. To find out, a scan samples the topic twice and looks for producers that
// appeared in between.
type Activity string

// The values of Activity.
const (
	Running Activity = "running"
	Stopped Activity = "stopped"
	// Unmeasured means that the current rate is unknown, for example because the topic was sampled only once or writes
	// were blocked. Any reported rate comes from older records.
	Unmeasured Activity = "unknown"
)

// Pace describes whether a leak is active, and the interval over which its rate was measured.
type Pace struct {
	Activity Activity `json:"activity"`
	// From and To are the times at which the scan sampled the topic. If the current rate was not measured, they span
	// the older records that the rate was computed from.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Last is when the last new producer was seen. It is set only if the leak has stopped or is paused.
	Last time.Time `json:"last,omitzero"`
	// Paused is set if the leak is silent, but not for clearly longer than in earlier pauses. Activity is then
	// "unknown". If the silence lasts until Recheck, the leak has stopped.
	Paused  bool      `json:"paused,omitempty"`
	Recheck time.Time `json:"recheck,omitzero"`
	// Mean is set if the leak comes in bursts, and its rates are means that include the pauses.
	Mean bool `json:"mean,omitempty"`
}

// Intermittent reports whether the rates that p describes are means, which differ from those during the scan. p may be
// nil.
func (p *Pace) Intermittent() bool { return p != nil && (p.Mean || p.Paused) }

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

// Shown returns how much of the past a verdict shows: the leak, and a little of the time before it.
func (t *Trend) Shown() time.Duration {
	age := min(t.Curve.To.Sub(t.Onset), ShownMax)
	return max(min(age+age/7, t.Curve.To.Sub(t.Curve.From), ShownMax), time.Second)
}

// Published returns the trend's curve for the verdict, or nil if it has no history.
func (t *Trend) Published() *Curve {
	if !t.Recorded() {
		return nil
	}
	// A step of a few samples would show mostly chance.
	steps := curveSteps
	if t.Rhythm.Period < calc.Day {
		steps = min(steps, max(t.Samples/8, 24))
	}
	step := t.Shown() / time.Duration(steps)
	if period := t.Rhythm.Period; period > 0 && step > period/4 { // Each step must have the same number of bursts.
		step = (step + period - 1).Truncate(period)
		steps = max(int(t.Shown()/step), 1)
	}
	from := t.Curve.To.Add(-step * time.Duration(steps))
	c := &Curve{
		From:         calc.Dated(from),
		StepSeconds:  step.Seconds(),
		Rhythm:       t.rhythm(),
		WeeklyGrowth: calc.Finite(t.Future.Growth),
		Basis:        t.basis,
	}
	for range steps {
		c.PerSecond = append(c.PerSecond, calc.Finite(t.Curve.Rate(from, from.Add(step))))
		from = from.Add(step)
	}
	return c
}

func (t *Trend) rhythm() string {
	switch {
	case t.Rhythm.Words != "":
		return t.Rhythm.Words
	case t.Blurred:
		return ""
	case t.Bursts:
		return "in bursts, up to " + phrase.Duration(t.Pause) + " apart"
	}
	return "steady"
}
