package backoff

import (
	"testing"
	"time"
)

func TestFailures(t *testing.T) {
	const s = time.Second
	type step struct{ quiet, want time.Duration } // quiet is the time since the end of the last pause
	for limit, steps := range map[time.Duration][]step{
		20 * s:  {{0, 3 * s}, {0, 6 * s}, {-s, 12 * s}, {0, 20 * s}, {59 * s, 20 * s}, {60 * s, 3 * s}, {0, 6 * s}},
		300 * s: {{0, 3 * s}, {299 * s, 6 * s}, {300 * s, 3 * s}},
		s:       {{0, s}, {0, s}},
	} {
		var b Failures
		now := time.Unix(1e9, 0)
		if b.Pausing(now) {
			t.Error("the zero value pauses")
		}
		for i, step := range steps {
			now = now.Add(step.quiet)
			if got := b.Next(now, 3*s, limit); got != step.want {
				t.Errorf("limit %v, failure %d: a pause of %v, want %v", limit, i, got, step.want)
			}
			if now = now.Add(step.want); !b.Pausing(now.Add(-1)) || b.Pausing(now) {
				t.Errorf("limit %v, failure %d: the pause does not end after %v", limit, i, step.want)
			}
		}
	}
}
