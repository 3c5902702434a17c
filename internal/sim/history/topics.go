package history

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name: "compaction", needs: []string{"producers"},
		start: func(h *simHistory, _ *rand.Rand) {
			h.addTopic(&ledger.Topic{
				Name: "users", Partitions: 1, Compacts: true, Tombstones: 15 * time.Second,
				Settings: map[string]string{"max.compaction.lag.ms": "15000"},
			})
		},
	})
	addFeature(historyFeature{
		name: "retention", needs: []string{"producers"},
		start: func(h *simHistory, rng *rand.Rand) {
			h.addTopic(&ledger.Topic{
				Name:       "events",
				Partitions: 2,
				Retention:  oneOf(rng, 30*time.Second, 30*time.Second, 2*world.Day),
			})
		},
	})
	addFeature(historyFeature{name: "topic deletions", steps: []historyStep{
		{"delete a topic", byMistake, 1, (*simHistory).deleteAnyTopic},
		{"create a topic again", byMistake, 3, (*simHistory).createTopicAgain},
	}})
}

func (h *simHistory) deleteAnyTopic(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	change := h.DeleteTopic(p.Topic)
	h.Decide(change, h.ottla("topic", "delete", p.Topic.Name).fate())
	if rng.IntN(3) == 0 {
		h.createTopicAgain(rng)
	}
	return true
}

func (h *simHistory) createTopicAgain(rng *rand.Rand) bool {
	missing := slices.DeleteFunc(slices.Clone(h.topics), func(t *ledger.Topic) bool {
		return t.Reserved || h.Exists(t)
	})
	if len(missing) == 0 {
		return false
	}
	t := oneOf(rng, missing...)
	args := []string{"topic", "create", t.Name, "--partitions", strconv.Itoa(int(t.Partitions))}
	for _, setting := range t.CreationSettings() {
		args = append(args, "--set", setting)
	}
	change := h.CreateTopic(t)
	h.Decide(change, h.ottla(args...).fate())
	return true
}
