package history

import (
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const (
	// slowTopic closes a small segment for nearly each write, so the broker merges its segments.
	slowTopic = "meters"
	// slowSegmentTime is its segment.ms. Merging needs a retention of 64 times that.
	slowSegmentTime = time.Second
	// trickleWrites is a little more than the fewest segments that are merged.
	trickleWrites = 12
)

func init() {
	addFeature(historyFeature{
		name:  "slow topics",
		share: 0.25,
		needs: []string{"producers"},
		start: (*simHistory).addSlowTopic,
		steps: []historyStep{{name: "a trickle", kind: byApplication, weight: 2, do: (*simHistory).trickle}},
		finish: func(h *simHistory) {
			h.tally.add("slow topics: merges", len(h.C.Logged("merged small segments")))
		},
	})
}

func (h *simHistory) addSlowTopic(rng *rand.Rand) {
	h.addTopic(&ledger.Topic{
		Name:       slowTopic,
		Partitions: 1,
		Retention:  oneOf(rng, 0, 2*time.Minute, 2*time.Minute, 2*world.Day),
		Settings: map[string]string{
			"segment.ms":           fmt.Sprint(slowSegmentTime.Milliseconds()),
			ledger.SegmentBytesKey: "1048576",
		},
	})
}

func (h *simHistory) trickle(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(slowTopic)}
	if !h.Exists(p.Topic) {
		return false
	}
	h.say("a producer writes to %v about once a second", p)
	h.runApp("the producer", 0, func(k *ledger.Client) error {
		for range trickleWrites {
			if err := h.writeRecords(k, p, rng); err != nil {
				return err
			}
			world.Elapse(slowSegmentTime + time.Millisecond)
		}
		return nil
	})
	return true
}
