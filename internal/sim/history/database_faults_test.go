package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/base/versions"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// At store level 2, a volume cannot commit without the database.
var lastingLevel2Faults = []enduredFault{
	{name: "database cut at level 2", inject: (*simHistory).cutOffDatabase, unfit: true},
	{name: "database outage at level 2", inject: func(h *simHistory, rng *rand.Rand, _ int32) {
		h.say("the database is away")
		h.interrupt(rng, h.C.InterruptDatabase)
	}},
}

// TestFastLogLastingFaults has each lasting fault of the database, whereas a random history may have none of a kind.
func TestFastLogLastingFaults(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("set LONG_TESTS=1; the tests of fastlog_test.go have these faults under a smaller load")
	}
	each := func(level int, faults []enduredFault) {
		atLevel := &historyFeature{
			name:      fmt.Sprint("level ", level),
			configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) { o.Level = level },
		}
		for _, f := range faults {
			endure := historyStep{f.name, byFault, 1, func(h *simHistory, rng *rand.Rand) bool {
				if !h.balanced() {
					h.t.Error("the cluster cannot have a lasting fault")
					return false
				}
				h.endure(f, rng, oneOf(rng, h.C.IDs()...))
				return true
			}}
			t.Run(f.name, func(t *testing.T) {
				for _, seed := range fixture.SoakSeeds(t, 1, 0, 3) {
					plan := planHistory(seed, historySetting{always: []string{"database", "lasting faults", "load"}, only: true})
					plan.features = append(slices.Clip(plan.features), atLevel)
					plan.steps = []plannedStep{{historyStep: endure, feature: "lasting faults", seed: seed}}
					runSeed(t, plan, newTally())
				}
			})
		}
	}
	each(2, lastingLevel2Faults)
	each(versions.LogSwitch.Level(), lastingDatabaseFaults)
}
