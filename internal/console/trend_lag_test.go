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
		for _, interval := range []float64{5, 30, 60} {
			for seed := range uint64(20) {
				random, trend := rand.New(rand.NewPCG(seed, 0)), lagTrend{}
				phase := random.Float64() * interval
				for at, pause := c.opened, 1.2; at < 600; at, pause = at+pause, 2.5+random.Float64()/5 {
					commit := math.Floor((at-phase)/interval)*interval + phase
					lag := math.Floor(c.backlog + 100*at - c.before*min(commit, 0) - c.after*max(commit, 0))
					got := outlook(int64(lag), trend.observe(lag, time.UnixMilli(int64(at*1000))))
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

// TestLagTrendOfRareSamples checks a consumer that commits every 5 seconds, with samples that see its lag only fall.
// Once they have fallen for 75 seconds, they cannot be told from a consumer that catches up.
func TestLagTrendOfRareSamples(t *testing.T) {
	for _, pause := range []int64{4, 19} {
		var trend lagTrend
		for at := int64(4); at < 75; at += pause {
			if got := trend.observe(float64(at%5*40), time.Unix(at, 0)); got.PerSecond != 0 {
				t.Fatalf("a sample every %d s, second %d: %+v", pause, at, got)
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
