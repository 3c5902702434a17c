package history

import (
	"testing"

	"ottla/internal/base/longtest"
)

func TestCutOverProvesItself(t *testing.T) {
	longtest.Slow(t)
	features := []string{"migration", "transactions", "groups", "partitions", "settings", "record deletions"}
	// The shares below need about 200 moves. With 60, chance alone moves them by 6 points.
	setting := historySetting{always: features, only: true, steps: 30, havingSteps: []string{"move"}}
	total := runSetting(t, setting, 8, 160)
	requireEvents(t, total, moveFinished, moveRefused)
	if !longtest.Enabled() || longtest.Race || t.Failed() {
		return
	}
	moves := total.counts[moveFinished] + total.counts[moveFinishedDespiteHarm] + total.counts[moveRefused]
	least := map[string]int{moveFinished: moves / 4, moveFinishedDespiteHarm: moves / 20, moveRefused: moves / 4}
	for outcome, n := range least {
		t.Logf("%s: %d of %d", outcome, total.counts[outcome], moves)
		if total.counts[outcome] < n {
			t.Errorf("too few moves have the outcome %q, want %d", outcome, n)
		}
	}
}
