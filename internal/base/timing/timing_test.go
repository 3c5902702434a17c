package timing

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Nanosecond)
		defer cancel()
		for _, c := range []struct {
			d, takes time.Duration
			active   bool
		}{{-1, 0, true}, {2, 2, true}, {9, 3, false}, {0, 0, false}} {
			start := time.Now()
			if active := Sleep(ctx, c.d); active != c.active || time.Since(start) != c.takes {
				t.Errorf("got %t after %v, want %+v", active, time.Since(start), c)
			}
		}
	})
}

func TestEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var got []float64
		start := time.Now()
		Every(ctx, 2*time.Second, func(now time.Time) { got = append(got, now.Sub(start).Seconds()) })
		if !slices.Equal(got, []float64{2, 4}) {
			t.Errorf("got calls after %v seconds, want 2 and 4", got)
		}
	})
}
