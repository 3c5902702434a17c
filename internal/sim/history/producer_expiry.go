package history

import (
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// The default of producer.id.expiration.ms is a day of running time, which no history reaches. With a short one, the
// brokers forget idle producers. They must still recognize the retries of those whose records they retain.

const (
	producerExpiration = 30 * time.Second
	// forgottenProducers counts, at the end of a history, those that the running brokers have forgotten.
	forgottenProducers = "limits: producers forgotten after their expiration"
)

func init() {
	addFeature(historyFeature{
		name:  "producer expiry",
		given: "compaction",
		share: 0.25,
		needs: []string{"compaction"},
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.Settings = append(o.Settings, fmt.Sprint("producer.id.expiration.ms=", producerExpiration.Milliseconds()))
		},
		start: func(h *simHistory, _ *rand.Rand) { h.ExpireProducersAfter(producerExpiration) },
		steps: []historyStep{
			{name: "run a periodic job", kind: byApplication, weight: 2, do: (*simHistory).runPeriodicJob},
		},
		finish: func(h *simHistory) {
			count, _ := h.C.Scrape().Sum("ottla_producer_forgotten_total")
			h.tally.add(forgottenProducers, int(count))
		},
	})
}

// runPeriodicJob updates a compacted topic a few times, each time with new producers.
func (h *simHistory) runPeriodicJob(rng *rand.Rand) bool {
	const name = "a periodic job"
	p := ledger.Place{Topic: h.topicNamed(usersTopic)}
	if !h.Exists(p.Topic) {
		return false
	}
	for range 2 + rng.IntN(2) {
		pause := oneOf(rng, producerExpiration/2, producerExpiration*3/2)
		h.say("%s writes to %v with new producers, and %v pass", name, p, pause)
		for range 1 + rng.IntN(2) {
			h.runApp(name, 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
			h.stopApp(name)
		}
		world.Elapse(pause)
	}
	return true
}
