package history

import (
	"math/rand/v2"

	"ottla/internal/sim/ledger"
)

func init() {
	addFeature(historyFeature{
		name:  "seeks",
		needs: []string{"producers"},
		steps: []historyStep{{name: "seek by time", kind: byApplication, weight: 3, do: (*simHistory).seekByTime}},
	})
}

// seekByTime is how an application starts to reprocess. A lookup that lands too far skips records in silence.
func (h *simHistory) seekByTime(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	// A record's own time is where a lookup is most easily off by one.
	times := h.TimestampsIn(p)
	if len(times) == 0 {
		return false
	}
	millis := oneOf(rng, times...) + oneOf[int64](rng, -1, 0, 0, 1)
	if rng.IntN(4) == 0 {
		millis = ledger.LargestTimestamp
	}
	h.say("a consumer seeks to the timestamp %d in %v", millis, p)
	h.runApp("a consumer", 0, func(k *ledger.Client) error { return k.CheckSeek(p, millis) })
	return true
}
