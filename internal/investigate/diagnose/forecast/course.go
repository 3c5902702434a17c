package forecast

import (
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
)

// HeapPoint is the memory that short-lived clients take on a heap at some time. Least and Most bound the forecast, and
// equal Bytes in the past.
type HeapPoint struct {
	At    time.Time `json:"at"`
	Bytes float64   `json:"bytes"`
	Least float64   `json:"bytes_least"`
	Most  float64   `json:"bytes_most"`
}

const courseSteps = 168 // on each side of the present

// Course returns Verdict.Course.
func (f *Forecast) Course() (points []HeapPoint) {
	if f.Worst == nil || len(f.Worst.Parts) == 0 || len(f.Worst.Load.All().Terms) == 0 {
		return nil
	}
	past := time.Minute
	for _, t := range f.trends() {
		past = max(past, t.Shown())
	}
	l := f.Worst.Load
	future := max(past/2, min(f.Life.Expiration(), curve.Outlook)*5/4)
	// If the heap fills, the forecast ends a little after that.
	if left := f.Worst.TimeLeft(); left.Soonest <= Horizon {
		future = min(max(calc.Scaled(left.End(), 1.25), past/5), Horizon)
	}
	ahead := ProjectionOf(l)
	for i := time.Duration(courseSteps); i > 0; i-- {
		bytes := l.Held(past / courseSteps * i)
		at := calc.Dated(f.Scan.Ended.Add(-past / courseSteps * i))
		points = append(points, HeapPoint{At: at, Bytes: bytes, Least: bytes, Most: bytes})
	}
	for i := range time.Duration(courseSteps + 1) {
		t := future / courseSteps * i
		bytes := ahead.likely.At(t)
		points = append(points, HeapPoint{
			At:    calc.Dated(f.Scan.Ended.Add(t)),
			Bytes: bytes,
			Least: min(ahead.Low.At(t), bytes),
			Most:  max(ahead.High.At(t), bytes),
		})
	}
	return points
}
