package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

func init() {
	addFeature(historyFeature{
		name: "compaction", needs: []string{"producers"},
		start: func(h *simHistory, _ *rand.Rand) {
			h.addTopic(&ledgerTopic{
				name: "users", partitions: 1, compacts: true, tombstones: 15 * time.Second,
				settings: map[string]string{"max.compaction.lag.ms": "15000"},
			})
		},
	})
	addFeature(historyFeature{
		name: "retention", needs: []string{"producers"},
		start: func(h *simHistory, rng *rand.Rand) {
			h.addTopic(&ledgerTopic{name: "events", partitions: 2, retention: oneOf(rng, 30*time.Second, 30*time.Second, 2*day)})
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
	change := h.deleteTopic(p.topic)
	h.decide(change, h.ottla("topic", "delete", p.topic.name).fate())
	if rng.IntN(3) == 0 {
		h.createTopicAgain(rng)
	}
	return true
}

func (h *simHistory) createTopicAgain(rng *rand.Rand) bool {
	missing := slices.DeleteFunc(slices.Clone(h.topics), func(t *ledgerTopic) bool { return t.reserved || h.exists(t) })
	if len(missing) == 0 {
		return false
	}
	t := oneOf(rng, missing...)
	args := []string{"topic", "create", t.name, "--partitions", strconv.Itoa(int(t.partitions))}
	for _, setting := range t.creationSettings() {
		args = append(args, "--set", setting)
	}
	change := h.createTopic(t)
	h.decide(change, h.ottla(args...).fate())
	return true
}
