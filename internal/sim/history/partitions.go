package history

import (
	"math/rand/v2"
	"strconv"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// partitionsMax keeps the audits short.
const partitionsMax = 5

func init() {
	addFeature(historyFeature{
		name:  "partitions",
		needs: []string{"producers"},
		order: -80,
		start: (*simHistory).followPartitions,
		steps: []historyStep{{name: "add a partition", kind: byOperator, weight: 2, do: (*simHistory).addPartition}},
		quiet: (*simHistory).completePartitions,
	})
}

func partitionCountOf(l *ledger.Ledger, t *ledger.Topic) *ledger.Value {
	return l.Value(ledger.Value{
		Name:  "the number of partitions of " + t.Name,
		Kind:  "setting",
		Topic: t,
		Home:  world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			count, err := k.PartitionsOf(t)
			if count == 0 {
				return "", err
			}
			return countText(count), err
		},
	})
}

func countText(n int32) string { return strconv.Itoa(int(n)) }

func (h *simHistory) followPartitions(*rand.Rand) {
	for _, t := range unreserved(h.topics) {
		h.SetKnown(partitionCountOf(h.Ledger, t), countText(t.Partitions))
	}
	h.CreationHooks = append(h.CreationHooks, func(t *ledger.Topic, change *ledger.Change) {
		if !t.Reserved {
			h.Set(partitionCountOf(h.Ledger, t), countText(t.Partitions), change)
		}
	})
}

// addPartition tells the applications of the new partition only once it surely exists.
func (h *simHistory) addPartition(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found || p.Topic.Partitions >= partitionsMax {
		return false
	}
	t := p.Topic
	v := partitionCountOf(h.Ledger, t)
	count := countText(t.Partitions + 1)
	h.setByCommand(rng, v, count, "topic", "alter", t.Name, "--partitions", count)
	if !h.MayBe(v, countText(t.Partitions)) && h.MayBe(v, count) {
		t.Partitions++
	}
	return true
}

// completePartitions finds out which additions have taken effect. The operator repeats those that a reported loss or
// a restore has undone, because the applications count on them.
func (h *simHistory) completePartitions() {
	h.awaitLateRequests()
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	for _, t := range h.topics {
		if t.Reserved {
			continue
		}
		v := partitionCountOf(h.Ledger, t)
		got, err := h.AuditValue(k, v, true)
		h.Report("audit", err)
		if got == "" || err != nil {
			continue
		}
		count, _ := strconv.ParseInt(got, 10, 32) // countText wrote it.
		if int32(count) >= t.Partitions {
			t.Partitions = int32(count)
			continue
		}
		change := h.Send(world.ToController())
		h.Set(v, countText(t.Partitions), change)
		r := h.ottla("topic", "alter", t.Name, "--partitions", countText(t.Partitions))
		h.Decide(change, r.fate())
		if r.code != 0 {
			h.Report("topic alter", ledger.RuleWayOut.Broken("%s", r.stderr))
		}
	}
}
