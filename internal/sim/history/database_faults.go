package history

import (
	"math/rand/v2"
	"time"

	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name:  "database faults",
		given: "database",
		share: 0.4,
		needs: []string{"database"},
		steps: []historyStep{
			{name: "cut", kind: byFault, weight: 1, do: brieflyOrUntilRest((*simHistory).cutOffDatabase)},
			{name: "outage", kind: byFault, weight: 1, do: brieflyOrUntilRest((*simHistory).interruptDatabase)},
			{
				name:   "lost requests",
				kind:   byFault,
				weight: 2,
				do:     brieflyOrUntilRest((*simHistory).loseDatabaseRequests),
			},
		},
	})
	enduredFaults = append(enduredFaults, lastingDatabaseFaults...)
}

// The brokers commit to the store while these faults last.
var lastingDatabaseFaults = []enduredFault{
	{name: "database cut", inject: (*simHistory).cutOffDatabase, applies: (*simHistory).canBypassDatabase},
	{name: "database outage", inject: (*simHistory).interruptDatabase, applies: (*simHistory).canBypassDatabase},
}

func (h *simHistory) canBypassDatabase() bool { return h.C.O.Database != nil && h.C.O.Level != 2 }

// brieflyOrUntilRest returns a step that injects a fault into the site's database, if it has one.
func brieflyOrUntilRest(inject func(*simHistory, *rand.Rand, int32)) func(*simHistory, *rand.Rand) bool {
	return func(h *simHistory, rng *rand.Rand) bool {
		if h.C.O.Database == nil {
			return false
		}
		inject(h, rng, oneOf(rng, h.C.IDs()...))
		if rng.IntN(2) == 0 {
			h.produce(rng)
			world.Elapse(world.UpTo(rng, 8*time.Second))
			h.say("the database works again")
			h.C.HealDatabase()
		}
		return true
	}
}

func (h *simHistory) cutOffDatabase(_ *rand.Rand, id int32) {
	h.say("broker %d no longer reaches the database", id)
	h.C.CutDatabase(id)
}

func (h *simHistory) interruptDatabase(rng *rand.Rand, _ int32) {
	switch rng.IntN(3) {
	case 0:
		h.say("the database is down")
		h.C.InterruptDatabase(true)
	case 1:
		h.say("the database hangs")
		h.C.InterruptDatabase(false)
	default:
		h.say("the database is full")
		h.C.FillDatabase(true)
	}
}

func (h *simHistory) loseDatabaseRequests(rng *rand.Rand, _ int32) {
	h.say("requests to the database get lost, or arrive late")
	h.C.O.Database.SetFaults(faultyRequestOdds, rng.Uint64(), faultyRequestDelay)
}
