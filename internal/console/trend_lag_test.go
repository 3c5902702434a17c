package console

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// TestLagTrend simulates a topic with 100 records per second, and a page that is opened at any time between commits.
func TestLagTrend(t *testing.T) {
	for name, c := range map[string]struct {
		backlog, before, after float64 // the consumer's rate changes from before to after at second 0
		opened, from           float64 // the seconds at which the page is opened, and from which it must show want
		want                   string
	}{
		"keeps up":         {0, 100, 100, 0, 75, "steady"},
		"keeps its lag":    {1e12, 100, 100, 0, 75, "steady"},
		"is stuck":         {0, 0, 0, 0, 75, "growing"},
		"gets stuck":       {0, 100, 0, -200, 140, "growing"},
		"is slow":          {0, 70, 70, 0, 135, "growing"},
		"catches up":       {1e6, 150, 150, 0, 135, "shrinking"},
		"recovers quickly": {1e6, 0, 1000, -200, 80, "shrinking"},
	} {
		for _, interval := range []float64{0.1, 5, 30, 60} {
			for seed := range uint64(20) {
				random, trend := rand.New(rand.NewPCG(seed, 0)), lagTrend{}
				phase := random.Float64() * interval
				for at, pause := c.opened, 1.2; at < 600; at, pause = at+pause, 2.5+random.Float64()/5 {
					commit := math.Floor((at-phase)/interval)*interval + phase
					lag := math.Floor(c.backlog + 100*at - c.before*min(commit, 0) - c.after*max(commit, 0))
					got := outlook(int64(lag), trend.observe(lag, 100*at, time.UnixMilli(int64(at*1000))))
					early := at < c.from && (c.want != "steady" || got == "measuring…" || got == "caught up")
					if !early && !strings.HasPrefix(got, c.want) {
						t.Errorf("a consumer that %s and commits every %v s, seed %d, second %.0f: %s", name, interval, seed, at, got)
						break
					}
				}
			}
		}
	}
}

// TestLagTrendAtAnySampleRate checks a consumer that keeps up. Samples that are almost in step with its commits see the
// lag only rise, or only fall, for minutes.
func TestLagTrendAtAnySampleRate(t *testing.T) {
	for _, interval := range []float64{0.1, 0.5, 1, 2.6, 5, 30, 60} {
		for _, pause := range []float64{0.99, 2.505, 3, 4, 4.97, 5.03, 10.1, 19, 29.5, 31, 59} {
			for _, phase := range []float64{0, 0.3, 0.6, 0.99} {
				var trend lagTrend
				for at := phase * interval; at < 600; at += pause {
					got := trend.observe(math.Floor(1000*math.Mod(at, interval)), 1000*at, time.UnixMilli(int64(at*1000)))
					if got.PerSecond != 0 {
						t.Errorf("a commit every %v s, a sample every %v s, phase %v, second %.0f: %+v", interval, pause, phase, at, got)
						break
					}
				}
			}
		}
	}
}

func TestPastTrend(t *testing.T) {
	var written, stuck, sawTooth curve
	for i := range written {
		written[i], stuck[i], sawTooth[i] = 100, float64(3000*i), float64(3000*i%5500)
	}
	if got := outlook(1, Trend{Known: true}.orPast(pastTrend(&stuck, &written))); got != "growing by 100/s" {
		t.Errorf("stuck: %s", got)
	}
	if got := pastTrend(&sawTooth, &written); got.Known {
		t.Errorf("saw-tooth: %+v", got)
	}
	written[historySteps-3] = math.NaN()
	if got := pastTrend(&stuck, &written); got.Known {
		t.Errorf("with a gap: %+v", got)
	}
}
