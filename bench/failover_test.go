package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/timing"
)

func TestPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPauses()
		began := time.Now()
		run := func(seconds int, stalled stream) {
			for range seconds {
				timing.Sleep(t.Context(), time.Second)
				for s := range newPauses().last {
					if s != stalled {
						fmt.Fprint(p, "a line of a log\n", s.role)
						fmt.Fprintln(p, "", s.partition)
					}
				}
			}
		}
		run(1, stream{roleNew, 0})
		if p.checkFlowing(began) == nil {
			t.Error("a client without any record counts as flowing")
		}
		const failed = 1
		p.reset()
		run(12, stream{roleNew, failed})
		run(60, stream{roleProducer, failed})
		run(94, stream{roleOrphan, failed})
		run(49, stream{roleOrphan, 2})
		if p.checkFlowing(began) == nil {
			t.Error("a client that has stalled again counts as flowing")
		}
		run(1, stream{})
		if err := p.checkFlowing(began); err != nil {
			t.Error(err)
		}
		if p.checkFlowing(time.Now()) == nil {
			t.Error("the observation ends before its time")
		}
		for i, want := range []float64{13, 61, 1, 95, 50} {
			if got := p.longestOf(frozenRows[i], failed).Seconds(); got != want {
				t.Errorf("%s: %v s, want %v", frozenRows[i].title, got, want)
			}
		}
	})
}
