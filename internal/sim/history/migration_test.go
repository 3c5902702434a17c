package history

import (
	"maps"
	"slices"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/fixture"
)

func TestCutOverProvesItself(t *testing.T) {
	longtest.Slow(t)
	features := []string{"migration", "transactions", "groups", "partitions", "settings", "record deletions"}
	const histories = 100
	setting := historySetting{always: features, only: true, steps: 30}
	total := runSetting(t, setting, 8, histories)
	requireEvents(t, total, moveFinished, moveRefused)
	if !longtest.Enabled() || longtest.Race || t.Failed() {
		return
	}
	moves := total.counts[moveFinished] + total.counts[moveFinishedDespiteHarm] + total.counts[moveRefused]
	least := map[string]int{moveFinished: moves / 4, moveFinishedDespiteHarm: moves / 20, moveRefused: moves / 4}
	// Only about a quarter of all moves are harmless, so many ranges of seeds have too few. Further histories make up
	// for them, up to as many again.
	seeds := fixture.SoakSeeds(t, 0, 0, 2*histories)
	spare := seeds[len(seeds)/2:]
	for _, outcome := range slices.Sorted(maps.Keys(least)) {
		n := least[outcome]
		for total.counts[outcome] < n && len(spare) > 0 && !t.Failed() {
			runSeed(t, planHistory(spare[0], setting), total)
			spare = spare[1:]
		}
		t.Logf("%s: %d, after %d histories", outcome, total.counts[outcome], len(seeds)-len(spare))
		if total.counts[outcome] < n {
			t.Errorf("too few moves have the outcome %q, want %d", outcome, n)
		}
	}
}
