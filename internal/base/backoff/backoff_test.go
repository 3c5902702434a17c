package backoff

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestPauses(t *testing.T) {
	for _, c := range []struct {
		first, limit time.Duration
		want         []time.Duration
	}{
		{3, 20, []time.Duration{3, 6, 12, 20, 20}},
		{5, 5, []time.Duration{5, 5}},
		{9, 4, []time.Duration{9, 4, 4}},
	} {
		pauses := Doubling(c.first, c.limit)
		for round := range 2 {
			var got []time.Duration
			for range c.want {
				got = append(got, pauses.Next())
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("after %d resets: got %v, want %v", round, got, c.want)
			}
			pauses.Reset()
		}
	}
}

func TestDoubled(t *testing.T) {
	for n, want := range map[int]time.Duration{-1: 3, 0: 3, 1: 6, 2: 12, 3: 13, 62: 13, 64: 13, math.MaxInt: 13} {
		if got := Doubled(3, n, 13); got != want {
			t.Errorf("doubled %d times: got %v, want %v", n, got, want)
		}
	}
	if got := Doubled(3, 0, 2); got != 2 {
		t.Errorf("a pause above the limit: got %v, want 2ns", got)
	}
}
