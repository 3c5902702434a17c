package diagnose

import (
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
