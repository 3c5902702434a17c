package diagnose

import (
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/calc"
)

// A watch keeps histories between its scans. Their times are in milliseconds, and those of a scan in nanoseconds. The
// difference is no silence.
func TestKeptHistoryContinuesToTheEndOfTheScan(t *testing.T) {
	for _, fraction := range []time.Duration{0, time.Nanosecond, 117 * time.Microsecond, 999 * time.Microsecond} {
		s := scanOfLeaks(levelLeak{"sessions", 8, 5 * calc.Day, 2 * calc.Week})
		s.Started = simulatedNow.Add(10 * time.Minute)
		s.Ended = s.Started.Add(time.Minute + fraction)
		v := Diagnose(s)
		if leaks := v.Leaks(); len(leaks) != 1 || leaks[0].Pace.Activity == Stopped {
			t.Errorf("the scan ends %v after a millisecond, and the leak is gone: %s", fraction, v.Sentence)
		}
	}
}
