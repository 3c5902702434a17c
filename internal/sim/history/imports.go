package history

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/sim/world"
)

// retentionRound is longer than the interval at which the brokers of a history apply retention.
const retentionRound = 15 * time.Second

func init() {
	addFeature(historyFeature{
		name: "imports", share: 0.25, given: "settings", needs: []string{"settings"},
		steps: []historyStep{{"try a new cluster", byOperator, 1, (*simHistory).tryNewCluster}},
	})
}

// tryNewCluster imports a copy of the primary into an empty store. The configuration of the new broker was written
// separately, and may have another default. Each topic must keep its records, unless the broker warns of it.
func (h *simHistory) tryNewCluster(rng *rand.Rand) bool {
	defer h.rest()
	h.restWithoutResuming()
	b := h.newBackup(rng)
	if b == nil || b.needsRepair || h.t.Failed() {
		return false
	}
	c := h.C.Neighbour(world.Options{
		Brokers: 1, IDsAfter: secondBrokerID - 1, Seed: h.plan.seed, Settings: slices.Clone(worldSettings),
	})
	setStaticRetention(c, anyRetention(rng))
	h.unpack(b, c, secondBrokerID)
	h.Report("delete the copy", h.laptop.RemoveAll(b.dir))
	h.say("the operator starts a broker on that store, with %s=%s", defaultRetentionKey, staticRetention(c))
	c.StartBrokers()
	defer h.stopSecondBroker(c)
	h.awaitLeaders(c)
	world.Elapse(retentionRound)

	k := h.ClientOf(c)
	defer k.Close()
	k.Patience = auditPatience
	warnings := strings.Join(c.Logged(changedDefaultWarning), "")
	for _, t := range unreserved(b.topics) {
		if !mentions(warnings, t.Name) {
			h.Report("the import of "+t.Name, h.AuditCopy(k, t, b.began))
		}
	}
	return true
}
