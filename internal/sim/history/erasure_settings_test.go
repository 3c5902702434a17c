package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	loseRequests := func(h *simHistory) { h.C.O.Database.SetFaults(60, h.plan.seed, 3*time.Second) }
	settingFeatures = append(settingFeatures,
		&historyFeature{
			name: strictDeadline, needs: []string{"erasure"},
			configure: func(h *simHistory, _ *rand.Rand, o *world.Options) {
				h.erasure.deadline = ledger.GenerousDeadline
				o.Settings = append(o.Settings, fmt.Sprint("log.erase.deadline.ms=", ledger.GenerousDeadline.Milliseconds()))
			},
			start: func(h *simHistory, _ *rand.Rand) {
				if !h.erasure.mild {
					h.t.Error("the deadline is strict only with mildFeatures")
				}
			},
		},
		&historyFeature{
			name: lossyDatabase, needs: []string{"database"},
			start:     func(h *simHistory, _ *rand.Rand) { loseRequests(h) },
			endFaults: loseRequests,
		},
	)
}

// erasureFeatures remove records in all ways, amid crashes and long outages.
var erasureFeatures = []string{
	"erasure", "transactions", "compaction", "retention", "record deletions", "topic deletions", "crashes", "days",
	strictDeadline,
}

// testErasure checks that each removed record leaves all files, objects and rows before the reported time passes it,
// and within the deadline. All others must stay.
func testErasure(t *testing.T, short, long int, features ...string) *eventTally {
	t.Helper()
	setting := historySetting{always: slices.Concat(erasureFeatures, features), only: true, steps: longtest.Or(30, 120)}
	events := []string{"searches for erased records", "step: crashes: crash"}
	if slices.Contains(features, "growth") {
		setting.havingSteps = []string{"crash", "grow"}
		events = append(events, "step: growth: grow")
	}
	total := runSetting(t, setting, short, long)
	requireEvents(t, total, events...)
	return total
}

func TestErasureOverYears(t *testing.T) {
	longtest.Slow(t)
	t.Run("single", func(t *testing.T) {
		requireEvents(t, testErasure(t, 3, 30, "future dates"), "retried batches", "removed by retention",
			"removed by compaction", "removed by the expiry of tombstones", "deletions of records: committed",
			"step: topic deletions: delete a topic", "step: erasure: erase a user")
	})
	t.Run("cluster", func(t *testing.T) {
		testErasure(t, 1, 10, "cluster", "growth")
	})
}

// TestFastLogErasure also searches the rows of a database that loses requests.
func TestFastLogErasure(t *testing.T) {
	longtest.Slow(t)
	testErasure(t, 1, 10, lossyDatabase, "growth")
}
