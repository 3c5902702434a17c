package history

import (
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/fixture"
)

// TestFastLogHistories has a cluster whose database fails, dies and moves.
func TestFastLogHistories(t *testing.T) {
	longtest.Slow(t)
	always := []string{"database faults", "failovers", "database moves", "crashes"}
	if longtest.Enabled() {
		always = append(always, "load", "network faults", "store faults", "growth", "lasting faults")
	}
	for _, seed := range fixture.SoakSeeds(t, 0, 1, 10) {
		plan := planHistory(seed, historySetting{always: always, only: true, steps: longtest.Or(8, 60)})
		for _, name := range always[:3] { // A short history may draw none of their steps.
			plan.steps = append(plan.steps, plannedStep{historyStep: featureNamed(name).steps[0], feature: name, seed: seed})
		}
		runSeed(t, plan, newTally())
	}
}
