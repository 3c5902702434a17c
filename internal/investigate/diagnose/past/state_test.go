package past

import (
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// leakOf returns the trend of a leak of one item a second in the chosen hours, which are counted from a Monday.
func leakOf(hours int, holidays holidayRule, active func(hour int) bool) *Trend {
	at := func(hour int) int64 { return time.Date(2026, 11, 2, hour, 0, 0, 0, time.UTC).UnixMilli() }
	h := &evidence.History{From: at(0), To: at(hours), Complete: true}
	for hour := range hours {
		if active(hour) {
			h.Samples = append(h.Samples, evidence.Sample{From: at(hour), To: at(hour + 1), New: 3600, Weight: 1})
		}
	}
	c := curve.Of(h)
	return (&Facts{holidays: holidays}).trendOf(c, c.Shape(0), present{witnessed: true}, byHistory, true)
}

func TestStateOfLeak(t *testing.T) {
	const day = 24
	until := func(end int) func(int) bool { return func(hour int) bool { return hour < end } }
	office := func(hour int) bool { return hour < 21*day && hour/day%7 < 5 && hour%day >= 8 && hour%day < 18 }
	for name, c := range map[string]struct {
		trend *Trend
		state State
		by    Return // only for MayReturn
	}{
		"steady":             {leakOf(10*day, allHolidays, until(10*day)), Runs, NoReturn},
		"repaired":           {leakOf(12*day, allHolidays, until(10*day)), Over, NoReturn},
		"first day":          {leakOf(2*day, allHolidays, until(8)), MayReturn, NextRun},
		"monthly job":        {leakOf(20*day, allHolidays, until(2*day)), MayReturn, RareJob},
		"job of long ago":    {leakOf(40*day, allHolidays, until(2*day)), Over, NoReturn},
		"weekend":            {leakOf(20*day, allHolidays, office), Paused, NoReturn},
		"holiday":            {leakOf(36*day, allHolidays, office), MayReturn, AfterHoliday},
		"assumed repair":     {leakOf(36*day, pausedHolidays, office), Over, NoReturn},
		"after the holidays": {leakOf(55*day, allHolidays, office), Over, NoReturn},
	} {
		if got := c.trend.State(); got != c.state || (got == MayReturn && c.trend.Return != c.by) {
			t.Errorf("%s: state %d with the return %d, want %d with %d", name, got, c.trend.Return, c.state, c.by)
		}
	}
}
