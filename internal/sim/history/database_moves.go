package history

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name:  "database moves",
		given: "database",
		share: 0.6,
		needs: []string{"database"},
		steps: []historyStep{
			{name: "move the database", kind: byOperator, weight: 2, do: (*simHistory).moveDatabase},
		},
	})
}

// moveDatabase follows "Add, change or remove the database" in docs/cluster/postgres.md.
func (h *simHistory) moveDatabase(rng *rand.Rand) bool {
	if h.C.O.Single {
		return false
	}
	if h.faulty {
		h.rest()
	}
	former := h.C.O.Database
	next := h.nextDatabase(rng)
	if next != nil {
		if r := h.ottla("cluster", "move-log", "--log", h.serverOf(next).url); r.code != 0 {
			h.Report("test the new database", fmt.Errorf("move-log fails: %s", r.stderr))
		}
	}
	dropped := former != nil && rng.IntN(5) == 0
	if dropped {
		h.say("the operator deletes the former database too early")
		former.SetError(world.ErrDatabaseFails)
	}
	h.faulty = true // for requests that are on their way
	for _, id := range h.C.IDs() {
		if !h.C.IsRunning(id) {
			continue
		}
		h.say("the operator restarts broker %d with the new store.log", id)
		h.C.Stop(id)
		h.C.UseDatabase(id, next)
		h.C.Start(id)
		h.C.AwaitServing(id)
		if rng.IntN(2) == 0 {
			h.produce(rng)
		}
	}
	h.C.Update(func() {
		h.C.O.Database = next
		clear(h.C.Databases)
	})
	if dropped {
		h.serverOf(former).outOfReach = true
	}
	h.verifyDatabase(dropped)
	return true
}

// nextDatabase returns a promoted replica of the site's database, an empty one, or nil for none.
func (h *simHistory) nextDatabase(rng *rand.Rand) *logdb.Mem {
	former := h.C.O.Database
	kind := rng.IntN(6)
	switch {
	case former == nil || kind == 0:
		h.say("the operator creates a database")
		return h.newDatabase(rng).Mem
	case kind == 1:
		h.say("the operator decides to do without a database")
		return nil
	}
	for range rng.IntN(4) { // The applications do not pause for it.
		h.produce(rng)
	}
	h.say("the operator promotes a replica of the database")
	replica := former.Clone()
	replica.Promote()
	world.Elapse(world.UpTo(rng, 3*time.Second))
	return replica
}

// verifyDatabase waits until `cluster status` shows an owner for each volume, and no former rows. If a former database
// is gone, the operator says so.
func (h *simHistory) verifyDatabase(formerIsGone bool) {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	h.Report("verify the database", k.Retry(func() error {
		status, err := h.clusterStatus()
		switch {
		case err != nil:
			return err
		case !ownsAll(status):
			return fmt.Errorf("a volume has no owner: %+v", status.Volumes)
		case len(status.Log.FormerRows) == 0:
			return nil
		case formerIsGone:
			r := h.ottla("cluster", "forget-database", "--yes")
			return fmt.Errorf("former rows remain after %q", strings.TrimSpace(r.output()))
		}
		return fmt.Errorf("the volumes %v have former rows", status.Log.FormerRows)
	}))
}
