package history

import (
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/node/clustertool"
	"ottla/internal/sim/world"
)

// TestMoveLogWhileOwnersStop tests a new database while the tails close. No owner is left, but no row is missing.
func TestMoveLogWhileOwnersStop(t *testing.T) {
	longtest.Slow(t)
	test := historyStep{"test a database", byOperator, 1, func(h *simHistory, rng *rand.Rand) bool {
		h.faulty = true
		for _, id := range h.C.IDs() {
			time.AfterFunc(time.Millisecond, func() { h.C.Terminate(id) })
		}
		r := h.ottla("cluster", "move-log", "--log", h.newDatabase(rng).url)
		if r.code != 0 || !strings.Contains(r.stdout, "volume 0: the store is complete") {
			h.t.Errorf("move-log has exited with %d, and printed: %s", r.code, r.output())
		}
		return true
	}}
	plan := planHistory(0, historySetting{always: []string{"database"}, only: true})
	plan.steps = []plannedStep{{historyStep: test, feature: "database"}}
	runHistory(t, plan, newTally())
}

// TestMoveLogWhileClusterGrows tests the database and a promoted replica again and again while volumes are split. For a
// moment no heartbeat lists such a volume, which is no reason to stop the brokers.
func TestMoveLogWhileClusterGrows(t *testing.T) {
	longtest.Slow(t)
	test := historyStep{"test a database", byOperator, 1, func(h *simHistory, _ *rand.Rand) bool {
		logger := slog.New(slog.DiscardHandler)
		replica := h.C.O.Database.Clone()
		replica.Promote()
		var servers []clustertool.Database
		for _, server := range []*logdb.Mem{h.C.O.Database, replica} {
			db, err := h.openDatabase(h.serverOf(server).url, logger)
			if err != nil {
				h.t.Fatal(err)
			}
			servers = append(servers, db)
		}
		h.startGrowth(historyVolumes)
		var commands sync.WaitGroup
		for range 24 {
			for i, db := range servers {
				o := clustertool.MoveOptions{Location: h.C.Location, Database: db, FS: h.laptop, Logger: logger}
				commands.Go(func() {
					if moved, err := clustertool.MoveLog(h.t.Context(), o); err != nil {
						h.t.Errorf("move-log has found %v on server %d, and failed: %v", moved.Tails, i, err)
					}
				})
			}
			world.Elapse(250 * time.Millisecond)
		}
		commands.Wait()
		return true
	}}
	for _, seed := range []uint64{2, 11, 29} { // With these seeds and pauses, a heartbeat falls into a split.
		plan := planHistory(seed, historySetting{always: []string{"database", "growth"}, only: true})
		pause := time.Duration(seed) * 200 * time.Millisecond
		plan.steps = []plannedStep{{historyStep: test, feature: "database", pause: pause}}
		runHistory(t, plan, newTally())
	}
}
