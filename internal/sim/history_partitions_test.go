package sim

import (
	"math/rand/v2"
	"strconv"
)

// partitionsMax keeps the audits short.
const partitionsMax = 5

func init() {
	addFeature(historyFeature{
		name: "partitions", needs: []string{"producers"}, order: -80,
		start: (*simHistory).followPartitions,
		steps: []historyStep{{"add a partition", byOperator, 2, (*simHistory).addPartition}},
		quiet: (*simHistory).completePartitions,
	})
}

func (l *ledger) partitionCountOf(t *ledgerTopic) *ledgerValue {
	return l.value(ledgerValue{
		name: "the number of partitions of " + t.name, kind: "setting", topic: t, home: toController(),
		read: func(k *ledgerClient) (string, error) {
			count, err := k.partitionsOf(t)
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
		h.setKnown(h.partitionCountOf(t), countText(t.partitions))
	}
	h.creationHooks = append(h.creationHooks, func(t *ledgerTopic, change *ledgerChange) {
		if !t.reserved {
			h.set(h.partitionCountOf(t), countText(t.partitions), change)
		}
	})
}

// addPartition tells the applications of the new partition only once it surely exists.
func (h *simHistory) addPartition(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found || p.topic.partitions >= partitionsMax {
		return false
	}
	t, v := p.topic, h.partitionCountOf(p.topic)
	count := countText(t.partitions + 1)
	h.setByCommand(rng, v, count, "topic", "alter", t.name, "--partitions", count)
	if !h.mayBe(v, countText(t.partitions)) && h.mayBe(v, count) {
		t.partitions++
	}
	return true
}

// completePartitions finds out which additions have taken effect. The operator repeats those that a reported loss or
// a restore has undone, because the applications count on them.
func (h *simHistory) completePartitions() {
	h.awaitLateRequests()
	k := h.client()
	defer k.close()
	k.patience = auditPatience
	for _, t := range h.topics {
		if t.reserved {
			continue
		}
		v := h.partitionCountOf(t)
		got, err := h.auditValue(k, v, true)
		h.report("audit", err)
		if got == "" || err != nil {
			continue
		}
		count, _ := strconv.ParseInt(got, 10, 32) // countText wrote it.
		if int32(count) >= t.partitions {
			t.partitions = int32(count)
			continue
		}
		change := h.send(toController())
		h.set(v, countText(t.partitions), change)
		r := h.ottla("topic", "alter", t.name, "--partitions", countText(t.partitions))
		h.decide(change, r.fate())
		if r.code != 0 {
			h.report("topic alter", ruleWayOut.broken("%s", r.stderr))
		}
	}
}
