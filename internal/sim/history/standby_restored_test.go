package history

import (
	"math/rand/v2"
	"testing"
	"time"

	"ottla/internal/sim/world"
)

// The primary's only topic is a copy, so no leader epoch is near the clock. The backup has an earlier copy of it.
func TestStandbyNoticesRestoreOfCopiedTopics(t *testing.T) {
	script := historyStep{"script", byOperator, 1, func(h *simHistory, rng *rand.Rand) bool {
		h.rest()
		h.startStandby(rng)
		p := permissions[0]
		h.restoreTopicFromBackup(rng)
		h.setByCommand(rng, aclOf(h.Ledger, p), granted, p.command("add")...)
		world.Elapse(time.Second)
		withGrant := h.newBackup(rng)
		h.restoreTopicFromBackup(rng)
		h.setByCommand(rng, aclOf(h.Ledger, p), "", p.command("remove", "--execute")...)
		h.awaitStandby()
		h.backups.kept = []*historyBackup{withGrant}
		h.restoreEverything(rng) // Its audit fails if the standby has the grant again.
		return true
	}}
	plan := planHistory(0, historySetting{always: []string{"acls", "restores", "standby"}, only: true})
	plan.steps = []plannedStep{{historyStep: script, feature: "restores"}}
	total := newTally()
	runHistory(t, plan, total)
	requireEvents(t, total, "standby: the primary was restored")
}
