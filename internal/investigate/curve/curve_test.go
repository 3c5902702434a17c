package curve

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"ottla/internal/investigate/evidence"
)

// monday is a Monday, 00:00 UTC.
const monday = 2960*week + 4*day

func office(t float64) float64 {
	if math.Mod(t, week) < 5*day && math.Mod(t, day) >= 8*hour && math.Mod(t, day) < 18*hour {
		return 0.1
	}
	return 0
}

// counted returns the full history of a Poisson process. Its rate, at most 1, depends on the time since monday.
func counted(end float64, rate func(t float64) float64) *evidence.History {
	var slots evidence.Slots
	r := rand.New(rand.NewPCG(1, 2))
	for t := 0.0; t < end; t += r.ExpFloat64() {
		if r.Float64() < rate(t) {
			slots.Add(int64(1000 * (monday + t)))
		}
	}
	return &evidence.History{From: 1000 * monday, To: int64(1000 * (monday + end)), Complete: true, Samples: slots.Samples(1)}
}

func near(t *testing.T, name string, got, want, tolerance float64) {
	t.Helper()
	if !(math.Abs(got-want) <= tolerance) {
		t.Errorf("%s is %.2f, want %.2f +- %.2f", name, got, want, tolerance)
	}
}

func TestChanceIsNoPause(t *testing.T) {
	for _, rate := range []float64{0.002, 0.02, 1} {
		s := Of(counted(3*day, func(float64) float64 { return rate })).Shape(0)
		if s.Pause > 0 || s.Bursts || unix(s.End) != monday+3*day {
			t.Errorf("at %v a second: %+v", rate, s)
		}
	}
}

func TestRestartsNeitherDateALeakNorSplitItsPauses(t *testing.T) {
	s := Of(counted(20*day, func(t float64) float64 {
		if math.Mod(t, day) < 5 { // A healthy application restarts each midnight.
			return 1
		}
		return office(t) * math.Min(math.Floor(t/week), 1)
	})).Shape(0)
	near(t, "the onset", unix(s.Onset)-monday, week+8*hour, 5*minute)
	near(t, "the last item", unix(s.Last)-monday, 18*day+18*hour, 5*minute)
	near(t, "the longest pause", s.Pause.Seconds(), 62*hour, 10*minute)
	if s.Rhythm.Words != "weekdays, 08:00 to 18:00 UTC" {
		t.Errorf("the rhythm is %q", s.Rhythm.Words)
	}
}

func TestFirstWeekendIsExpected(t *testing.T) {
	c := Of(counted(week+7*hour, office))
	s := c.Shape(0)
	if !s.End.Add(s.Patience).After(c.To) {
		t.Errorf("the leak counts as stopped after %.0f hours", s.Patience.Hours())
	}
	near(t, "the next day's peak", c.Future(&s, 0).Alive(duration(day), Likely).Peak(0, duration(day)), 3600, 300)
}

func TestForecastHasExpiryAndGrowth(t *testing.T) {
	for _, slope := range []float64{0, 0.02} {
		c := Of(counted(3*week, func(t float64) float64 { return 0.05 + slope*t/week }))
		s := c.Shape(0)
		f := Forecast{Curve: c, Future: c.Future(&s, 0), Share: 1, Life: duration(week)}
		for _, weeks := range []float64{-1, 0, 0.5, 3} {
			want := (0.05 + slope*(2.5+weeks)) * week
			near(t, "the number of items", f.Created(c.To.Add(duration((weeks-1)*week)), c.To.Add(duration(weeks*week))), want, 0.05*want)
		}
	}
}

func TestLaterHistoriesOnlyExtendTheFirst(t *testing.T) {
	sample := func(at, n int64) evidence.Sample { return evidence.Sample{From: at, To: at, New: n, Weight: 1} }
	c := Of(&evidence.History{From: 5000, To: 8000, Samples: []evidence.Sample{sample(6000, 1)}},
		&evidence.History{From: 1000, To: 9000, Samples: []evidence.Sample{sample(2000, 10), sample(6000, 100), sample(8500, 1000)}})
	if c.From.Unix() != 1 || c.To.Unix() != 9 || math.Round(c.sum(0, 9)) != 1011 {
		t.Errorf("got %v items from %v to %v", c.sum(0, 9), c.From, c.To)
	}
}

func TestRhythmShowsThroughATrickle(t *testing.T) {
	c := Of(counted(15*day, func(t float64) float64 { return 5*office(t) + 0.05 }))
	s := c.Shape(0)
	if s.Rhythm.Words != "mostly weekdays, 08:00 to 18:00 UTC" || s.Pause > 10*time.Minute {
		t.Errorf("got %+v", s)
	}
	near(t, "the rate of the busiest hours", c.Busiest(6*time.Hour, c.From)/(6*hour), 0.55, 0.03)
}

func TestOldStormHidesNoLeak(t *testing.T) {
	for _, at := range []float64{day, 10 * day} {
		h := counted(13*day, func(t float64) float64 { return 10 * office(t) })
		storm := int64(1000 * (monday + at))
		h.Samples = append(h.Samples, evidence.Sample{From: storm, To: storm + 1000*hour, New: 1e7, Weight: 1, Partition: -1})
		near(t, "the last item", unix(Of(h).Shape(0).Last)-monday, 11*day+18*hour, minute)
	}
}

func TestOldOutageIsNeitherPauseNorGrowth(t *testing.T) {
	c := Of(counted(16*day, func(t float64) float64 {
		if t > 4*day && t < 6*day {
			return 0
		}
		return 0.1
	}))
	if s := c.Shape(0); s.Patience > 0 || c.Future(&s, 0).Growth > 0 {
		t.Errorf("got %+v, growing by %.2f", s, c.Future(&s, 0).Growth)
	}
}

func TestEndOfOneDayIsNoEnd(t *testing.T) {
	h := counted(6*day, office)
	h.From, h.Complete = 1000*(monday+4*day+12*hour), false
	if s := Of(h).Shape(0); unix(s.End.Add(s.Patience)) < monday+week+8*hour {
		t.Errorf("the leak counts as stopped after %.0f hours", s.Patience.Hours())
	}
}

func TestHolidayIsNotRepeated(t *testing.T) {
	c := Of(counted(3*week, func(t float64) float64 { return office(t) * float64(order(t < 17*day)) }))
	s := c.Shape(0)
	near(t, "the next week", c.Future(&s, 0).created(week, Likely), 18_000, 900)
}

func TestNewLevelContinues(t *testing.T) {
	for _, factor := range []float64{0.4, 2.5} {
		c := Of(counted(16*day, func(t float64) float64 { return 0.1 * (1 + (factor-1)*float64(order(t > 14.5*day))) }))
		s := c.Shape(0)
		near(t, "the next week", c.Future(&s, 0).created(week, Likely), 0.1*factor*week, 0.01*factor*week)
	}
}

func TestMonthlyJobReturns(t *testing.T) {
	c := Of(counted(45*day, func(t float64) float64 { return float64(order(math.Mod(t, 30*day) < day)) }))
	s := c.Shape(0)
	if s.Rhythm.Words != "monthly" || s.Patience < 30*duration(day) || unix(s.Onset) > monday+hour {
		t.Fatalf("got %+v", s)
	}
	near(t, "the days until the next run", c.Future(&s, 0).Alive(duration(day), Likely).Until(day/2).Hours()/24, 15.5, 0.3)
}

// ofDays returns the future of a leak that has the given rate on each day.
func ofDays(rates []float64) *Future {
	c := Of(counted(float64(len(rates))*day, func(t float64) float64 { return rates[int(t/day)] }))
	s := c.Shape(0)
	return c.Future(&s, 0)
}

func TestUnevenDaysAreNoGrowth(t *testing.T) {
	f := ofDays([]float64{
		0.08, 0.12, 0.09, 0.13, 0.07, 0.11, 0.10,
		0.12, 0.07, 0.13, 0.08, 0.11, 0.07, 0.10,
		0.11, 0.13, 0.14, 0.10, 0.14, 0.12, 0.09,
	})
	near(t, "the weekly growth", f.Growth, 0, 0)
	near(t, "the fourth week", f.created(4*week, Likely)-f.created(3*week, Likely), 0.83*day, 0.03*day)
	if high := f.created(4*week, High) - f.created(3*week, High); high < day {
		t.Errorf("the fourth week has at most %.0f items, want the high scenario to allow for growth", high)
	}
}

func TestSlowGrowthOfAnOldLeakIsPossible(t *testing.T) {
	var rates []float64
	for d := range 50 {
		rates = append(rates, 0.1*(1+0.02*float64(d)/7))
	}
	f := ofDays(rates)
	if want, high := 0.1*week*(1+0.02*59.6/7), f.created(2*week, High)-f.created(week, High); high < 0.99*want {
		t.Errorf("the second week has at most %.0f items, want %.0f", high, want)
	}
}

func TestRunAfterFebruaryMayBeLate(t *testing.T) {
	c := Of(counted(45*day, func(t float64) float64 { return float64(order(math.Mod(t, 28*day) < day)) }))
	s := c.Shape(0)
	f := c.Future(&s, 0)
	until := func(s Scenario) float64 { return f.Alive(duration(day), s).Until(day/2).Hours() / 24 }
	near(t, "the days until an early run", until(High), 8.3, 0.2)
	near(t, "the days until a late run", until(Low), 14.7, 0.2)
}

func TestWeekendIsNoEarlierLevel(t *testing.T) {
	c := Of(counted(19*day, func(t float64) float64 { return office(t)*(1+0.4*t/week) + 0.002/math.Pow(1+t/week, 3) }))
	s := c.Shape(0)
	near(t, "the weekly growth", c.Future(&s, 0).Growth, 0.25, 0.1)
}

func TestDistantFutureHasNoNewPeaks(t *testing.T) {
	c := Of(counted(3*week, func(t float64) float64 { return 0.5 + 0.4*math.Cos(2*math.Pi*t/day) }))
	s := c.Shape(0)
	alive := c.Future(&s, 0).Alive(duration(day), Likely)
	near(t, "the highest peak", alive.Peak(0, Forever), alive.Peak(0, duration(2*week)), 0.01*0.5*day)
}

// order returns 1 for true, and 0 for false.
func order(b bool) int {
	if b {
		return 1
	}
	return 0
}

// A read has a few dozen records, which a fast leak writes in a small part of a second.
func TestSmallSamplesOfFastLeakAreNoStrays(t *testing.T) {
	const (
		perSecond  = 1000
		sampleSize = 25
		seconds    = 30
	)
	h := &evidence.History{From: 1000 * monday, To: 1000 * (monday + seconds), Complete: true}
	for from := h.From; from < h.To; from += sampleSize {
		to := from + sampleSize - 1
		h.Samples = append(h.Samples, evidence.Sample{From: from, To: to, New: sampleSize, Weight: 1, Span: sampleSize})
	}
	s := Of(h).Shape(perSecond)
	near(t, "the count", s.Count, perSecond*seconds, perSecond)
	near(t, "the onset", unix(s.Onset)-monday, 0, 1)
}
