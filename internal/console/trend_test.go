package console

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestTrends checks that a rate reflects the last 30 seconds, and that unused samples are dropped.
func TestTrends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all trends
		value, got := 0.0, Trend{}
		for second := range 120 {
			if got = all.observe([3]string{"a"}, value, time.Now()); got.Known != (second > 0) || second == 59 && got.PerSecond != 10 {
				t.Errorf("after %d s: %+v", second, got)
			}
			value += map[bool]float64{true: 10, false: -2}[second < 60]
			<-time.After(time.Second)
		}
		if text := outlook(600, got); text != "shrinking by 2.0/s, catches up in 5 min" {
			t.Error(text)
		}
		<-time.After(2 * trendKeep)
		all.Lock()
		defer all.Unlock()
		if all.samples != nil {
			t.Errorf("%d samples are kept", len(all.samples))
		}
	})
}
