package history

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/fixture"
)

// TestHistories runs histories in this process, until one fails. docs/internals/histories.md lists the variables that
// select them.
func TestHistories(t *testing.T) {
	first, count := numberFromEnv(t, "SEED", 0), numberFromEnv(t, "SEEDS", shortSeeds)
	if isWorker {
		go watchMemory(t.Context())
	}
	setting, having, total := settingFromEnv(t), listFromEnv("HAVING"), newTally()
	if os.Getenv("SEED") == "" && os.Getenv("SEEDS") == "" {
		longtest.Slow(t)
		setting.steps = cmp.Or(setting.steps, longtest.IfPlain(shortSteps/2, shortSteps))
	}
	for seed := first; seed < first+count && !t.Failed(); seed++ {
		plan := planHistory(seed, setting)
		lacksFeature := slices.ContainsFunc(having, func(name string) bool { return !plan.has(name) })
		if !lacksFeature && !slices.ContainsFunc(listFromEnv("TAKING"), plan.lacksStep) {
			runSeed(t, plan, total)
		}
	}
	if t.Failed() {
		return // The story stays at the end.
	}
	for _, name := range slices.Sorted(maps.Keys(total.counts)) {
		t.Logf("%s: %d", name, total.counts[name])
	}
}

// runSetting runs the histories of a setting, and returns their events. The short form has short fixed seeds, and the
// long form long times SOAK. The race detector makes a history much slower, so it gets the first seed only.
func runSetting(t *testing.T, setting historySetting, short, long int) *eventTally {
	t.Helper()
	seeds := fixture.SoakSeeds(t, 0, short, long)
	if longtest.Race {
		seeds = seeds[:1]
	}
	total := newTally()
	skipped := uint64(0)
	for _, seed := range seeds {
		plan := planHistory(seed+skipped, setting)
		for slices.ContainsFunc(setting.havingSteps, plan.lacksStep) {
			skipped++
			plan = planHistory(seed+skipped, setting)
		}
		if !runSeed(t, plan, total) {
			break
		}
	}
	return total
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
