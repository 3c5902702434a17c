package history

import (
	"math/rand/v2"
	"testing"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/sim/world"
)

// A broker that cannot reach its controller keeps serving its copy of the catalog for a while. A list of topics from
// that broker must not make the standby call itself complete. The fault ends as soon as the broker tries to catch up,
// so that no later request of the standby's round fails.
func TestStandbyDistrustsStaleBroker(t *testing.T) {
	script := historyStep{"script", byOperator, 1, func(h *simHistory, rng *rand.Rand) bool {
		h.rest()
		h.startStandby(rng)
		for range newTopicsMax {
			h.awaitStandby()
			status, err := h.clusterStatus()
			h.Report("the status of the primary", err)
			if h.t.Failed() {
				break
			}
			h.C.CutPeers(*status.Volumes[0].Owner)
			h.createNewTopic(rng)
			h.C.OnCall(func(call world.PeerCall) peers.Fault {
				if call.Name == "revision" {
					h.C.Heal(world.EveryBroker)
				}
				return peers.Fault{}
			})
			for range 2 * standbyPoll / time.Second {
				world.Elapse(time.Second)
				h.lookAtStandby()
			}
			h.C.OnCall(nil)
			h.C.Heal(world.EveryBroker)
		}
		return true
	}}
	plan := planHistory(0, historySetting{always: []string{"cluster", "standby"}, only: true})
	plan.steps = []plannedStep{{historyStep: script, feature: "standby"}}
	total := newTally()
	runHistory(t, plan, total)
	requireEvents(t, total, "standby: complete is true")
}
