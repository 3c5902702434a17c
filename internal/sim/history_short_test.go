package sim

import (
	"fmt"
	"testing"

	"ottla/internal/base/longtest"
)

// runSetting runs the histories of a setting, and returns their events. The short form has short fixed seeds, and the
// long form long times SOAK. The race detector makes a history ten times as slow, so it gets the first seed only.
func runSetting(t *testing.T, setting historySetting, short, long int) *eventTally {
	t.Helper()
	seeds := soakSeeds(t, 0, short, long)
	if longtest.Race {
		seeds = seeds[:1]
	}
	total := newTally()
	for _, seed := range seeds {
		if !runSeed(t, planHistory(seed, setting), total) {
			break
		}
	}
	return total
}

// runSeed runs a history as a subtest, and reports whether it has passed.
func runSeed(t *testing.T, plan *historyPlan, total *eventTally) bool {
	return t.Run(fmt.Sprint("seed", plan.seed), func(t *testing.T) { runHistory(t, plan, total) })
}

// requireEvents fails if the histories of runSetting have lacked one of the events, and so have not tested it.
func requireEvents(t *testing.T, total *eventTally, names ...string) {
	t.Helper()
	if t.Failed() || longtest.Race {
		return
	}
	for _, name := range names {
		if total.counts[name] == 0 {
			t.Errorf("no history had the event %q", name)
		}
	}
}
