package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// retentionRound is longer than the interval at which the brokers of a history apply retention.
const retentionRound = 15 * time.Second

func init() {
	addFeature(historyFeature{
		name:  "imports",
		share: 0.25,
		given: "settings",
		needs: []string{"settings"},
		steps: []historyStep{
			{name: "try a new cluster", kind: byOperator, weight: 1, do: (*simHistory).tryNewCluster},
		},
	})
}

// tryNewCluster imports a copy of the primary into an empty store. The configuration of the new broker was written
// separately, and may have another default. Each topic must keep its records, unless the broker warns of it.
func (h *simHistory) tryNewCluster(rng *rand.Rand) bool {
	defer h.rest()
	h.restWithoutResuming()
	b := h.newBackup(rng)
	if b == nil || b.unreliable || h.t.Failed() {
		return false
	}
	c := h.C.Neighbour(world.Options{
		Brokers:  1,
		IDsAfter: secondBrokerID - 1,
		Seed:     h.plan.seed,
		Settings: slices.Clone(worldSettings),
	})
	setStaticRetention(c, anyRetention(rng))
	h.unpack(b, c, secondBrokerID)
	h.Report("delete the copy", h.laptop.RemoveAll(b.dir))
	h.say("the operator starts a broker on that store, with %s=%s", defaultRetentionKey, staticRetention(c))
	c.StartBrokers()
	defer h.stopSecondBroker(c)
	h.awaitLeaders(c)
	world.Elapse(retentionRound)

	warnings := strings.Join(c.Logged(changedDefaultWarning), "")
	h.auditImport(c, b, warnings)
	if h.hasOwnRetention() || !h.MayBe(h.defaultRetention(), "") { // Both override the files.
		h.auditImportedRetentions(c, b)
	}
	if rng.IntN(2) == 0 && !h.t.Failed() {
		h.auditImport(c, b, warnings+h.replaceImportedBroker(rng, c, unreserved(b.topics)))
	}
	return true
}

// auditImport checks the records of the topics that no warning names.
func (h *simHistory) auditImport(c *world.Cluster, b *historyBackup, warnings string) {
	k := h.ClientOf(c)
	defer k.Close()
	k.Patience = auditPatience
	for _, t := range unreserved(b.topics) {
		if !mentions(warnings, t.Name) {
			h.Report("the import of "+t.Name, h.AuditCopy(k, t, b.began))
		}
	}
}

func (h *simHistory) auditImportedRetentions(c *world.Cluster, b *historyBackup) {
	k := h.ClientOf(c)
	defer k.Close()
	k.Patience = auditPatience
	for _, t := range unreserved(b.topics) {
		h.Report("the import of "+t.Name, h.AuditValueOfCopy(k, retentionOf(h.Ledger, t), b.began))
	}
}

// absentBrokerWarning names the topics whose records only a former broker has kept.
const absentBrokerWarning = "the settings of an absent broker keep records"

// replaceImportedBroker gives the broker of the new cluster a retention of its own, and the cluster another one. A
// broker with a new id and an empty disk then takes its place. It returns the warnings that the operator gets.
func (h *simHistory) replaceImportedBroker(rng *rand.Rand, c *world.Cluster, topics []*ledger.Topic) (warnings string) {
	for _, args := range [][]string{
		{"broker", "alter", onlyBrokerOf(c), "--set", defaultRetentionKey + "=" + unlimited},
		{"broker", "alter", "--set", defaultRetentionKey + "=" + anyRetention(rng)},
	} {
		r := h.tell(simCommand{site: c, args: args})
		if r.code != 0 {
			h.Report("broker alter", fmt.Errorf("the command fails without a fault: %s", r.output()))
		}
		warnings += lossesIn(r.stderr)
	}
	h.say("the operator replaces the broker of the new cluster with one that has another id")
	before := h.retentionsOn(c, topics)
	c.Stop(secondBrokerID)
	c.Start(secondBrokerID + 1)
	h.awaitLeaders(c)
	world.Elapse(retentionRound)
	logged := strings.Join(c.Logged(absentBrokerWarning), "")
	// The records show nothing yet, because the retention of a replaced broker remains in effect for an hour.
	for t, retention := range h.retentionsOn(c, topics) {
		if ledger.IsShorter(retention, before[t]) && !t.Compacts && !mentions(logged, t.Name) {
			h.Report("the new broker",
				ledger.RuleClaim.Broken("no warning says that %s now has a retention of %v", t.Name, retention))
		}
	}
	return warnings + logged
}

// retentionsOn returns the retention in effect of each topic that a cluster has.
func (h *simHistory) retentionsOn(c *world.Cluster, topics []*ledger.Topic) map[*ledger.Topic]time.Duration {
	k := h.ClientOf(c)
	defer k.Close()
	k.Patience = auditPatience
	all := map[*ledger.Topic]time.Duration{}
	for _, t := range topics {
		s, err := describeTopicSetting(k, t, retentionKey)
		h.Report(retentionName(t), err)
		if s.value != "" {
			all[t] = retentionIn(s.value)
		}
	}
	return all
}
