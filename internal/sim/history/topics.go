package history

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has the features that add a topic with a cleanup policy, and the one that deletes topics by mistake.

const (
	// usersTopic is compacted.
	usersTopic = "users"
	// sensorsTopic is limited only by retention.bytes.
	sensorsTopic = "sensors"
	// removedBySize is the name of a tally.
	removedBySize = "limits: records removed by retention.bytes"
	// compactionLagMax is max.compaction.lag.ms of usersTopic.
	compactionLagMax = 15 * time.Second
	// shortRetention passes while the brokers run.
	shortRetention = 30 * time.Second
	// burstWrites is how often the producer writes in one burst.
	burstWrites = 4
)

func init() {
	addFeature(historyFeature{
		name:  "compaction",
		needs: []string{"producers"},
		start: func(h *simHistory, rng *rand.Rand) { h.addTopic(anyCompactedTopic(rng)) },
	})
	addFeature(historyFeature{
		name:  "size limits",
		share: 0.25,
		needs: []string{"producers"},
		start: func(h *simHistory, rng *rand.Rand) {
			h.addTopic(&ledger.Topic{Name: sensorsTopic, Partitions: 1, Cleanup: anySizeLimit(rng)})
		},
		steps: []historyStep{
			{name: "a burst of readings", kind: byApplication, weight: 2, do: (*simHistory).writeReadings},
		},
		finish: func(h *simHistory) { h.tally.add(removedBySize, h.RemovedBySize(h.topicNamed(sensorsTopic))) },
	})
	addFeature(historyFeature{
		name:  "retention",
		needs: []string{"producers"},
		start: func(h *simHistory, rng *rand.Rand) {
			h.addTopic(&ledger.Topic{
				Name:       "events",
				Partitions: 2,
				Retention:  oneOf(rng, shortRetention, shortRetention, 2*world.Day),
			})
		},
		steps: []historyStep{
			{name: "events outlast their retention", kind: byOperator, weight: 2, do: (*simHistory).outlastRetention},
		},
	})
	addFeature(historyFeature{
		name: "topic deletions",
		steps: []historyStep{
			{name: "delete a topic", kind: byMistake, weight: 1, do: (*simHistory).deleteAnyTopic},
			{name: "create a topic again", kind: byMistake, weight: 3, do: (*simHistory).createTopicAgain},
		},
	})
}

// anySizeLimit draws a retention.bytes of about one segment, or of a few.
func anySizeLimit(rng *rand.Rand) ledger.Cleanup {
	return ledger.Cleanup{RetentionBytes: oneOf[int64](rng, 500, 1500, 3000)}
}

// anyCompactedTopic draws cleanup.policy and min.compaction.lag.ms. Half of the topics also delete, by size or by time.
func anyCompactedTopic(rng *rand.Rand) *ledger.Topic {
	t := &ledger.Topic{Name: usersTopic, Partitions: 1, Compacts: true, Tombstones: 15 * time.Second}
	switch rng.IntN(4) {
	case 0:
		t.Cleanup = anySizeLimit(rng)
		t.AlsoDeletes = true
	case 1:
		t.Retention = oneOf(rng, time.Minute, 2*world.Day)
		t.AlsoDeletes = true
	}
	t.CompactionLag = oneOf(rng, 0, 0, 0, 12*time.Second, 12*time.Second, 2*world.Day)
	if t.CompactionLag <= compactionLagMax { // max.compaction.lag.ms must not be below min.compaction.lag.ms.
		t.Settings = map[string]string{ledger.CompactionLagKey: millisOf(compactionLagMax)}
	}
	return t
}

// writeReadings fills sensorsTopic, so that it exceeds its retention.bytes.
func (h *simHistory) writeReadings(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(sensorsTopic)}
	if !h.Exists(p.Topic) {
		return false
	}
	h.say("a producer writes a burst to %v", p)
	h.writeBurst(p, rng)
	return true
}

// outlastRetention writes events before and after a pause in which the first ones expire. No consumer runs until then.
func (h *simHistory) outlastRetention(rng *rand.Rand) bool {
	p := ledger.AnyPlace(rng, []*ledger.Topic{h.topicNamed("events")})
	if !h.Exists(p.Topic) || p.Topic.Retention != shortRetention || h.inDoubt() {
		return false
	}
	h.say("a producer writes to %v for longer than its retention", p)
	h.writeBurst(p, rng)
	world.Elapse(shortRetention + retentionRound)
	h.writeBurst(p, rng)
	if h.plan.has("groups") {
		h.consumeTopic(rng, p.Topic)
	}
	return true
}

// writeBurst fills a few segments.
func (h *simHistory) writeBurst(p ledger.Place, rng *rand.Rand) {
	for range burstWrites {
		h.runApp("the producer", 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	}
}

// writeToAllTopics writes a burst to one partition of each.
func (h *simHistory) writeToAllTopics(rng *rand.Rand) {
	for _, t := range unreserved(h.topics) {
		if h.Exists(t) {
			h.writeBurst(ledger.AnyPlace(rng, []*ledger.Topic{t}), rng)
		}
	}
}

// sometimes returns the flags for a third of the commands.
func sometimes(rng *rand.Rand, flags ...string) []string {
	if rng.IntN(3) > 0 {
		return nil
	}
	return flags
}

// deleteAnyTopic deletes a topic, and a third of the time immediately creates a missing one.
func (h *simHistory) deleteAnyTopic(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	change := h.DeleteTopic(p.Topic)
	args := append([]string{"topic", "delete", p.Topic.Name}, sometimes(rng, "--if-exists")...)
	h.Decide(change, h.ottla(args...).fate())
	if rng.IntN(3) == 0 {
		h.createTopicAgain(rng)
	}
	return true
}

// createTopicAgain creates one of the missing topics. Reserved topics are left to their features.
func (h *simHistory) createTopicAgain(rng *rand.Rand) bool {
	missing := slices.DeleteFunc(slices.Clone(h.topics), func(t *ledger.Topic) bool {
		return t.Reserved || h.Exists(t)
	})
	if len(missing) == 0 {
		return false
	}
	h.createTopicByCommand(oneOf(rng, missing...))
	return true
}

// createTopicByCommand runs `ottla topic create`, and enters its outcome in the ledger.
func (h *simHistory) createTopicByCommand(t *ledger.Topic) {
	args := []string{"topic", "create", t.Name, "--partitions", strconv.Itoa(int(t.Partitions))}
	for _, setting := range t.CreationSettings() {
		args = append(args, "--set", setting)
	}
	change := h.CreateTopic(t)
	h.Decide(change, h.ottla(args...).fate())
}
