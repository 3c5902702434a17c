package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/volume"
)

// This file runs the histories of a cluster with a database.

var errDatabaseFails = errors.New("the database is away (injected)")

var databaseFaults = []volumeFault{
	{"database cut", func(h *volumeHistory, id int32) { h.c.cutDatabase(id) }},
	{"database outage", func(h *volumeHistory, _ int32) { h.c.interruptDatabase(h.rng.IntN(2) == 0) }},
	badDatabase,
}

var badDatabase = volumeFault{"bad database", func(h *volumeHistory, _ int32) {
	h.c.note("lose and delay requests to the database")
	h.c.o.database.SetFaults(12, h.rng.Uint64(), 3*time.Second)
}}

var lastingDatabaseFaults = []lastingFault{
	{"database cut", untilEnd(func(h *volumeHistory, id int32) { h.c.cutDatabase(id) }), false},
	{"database outage", untilEnd(func(h *volumeHistory, _ int32) { h.c.interruptDatabase(h.rng.IntN(2) == 0) }), false},
	formerPrimary,
}

// At store level 2, a volume cannot commit without the database.
var lastingLevel2Faults = []lastingFault{
	{"database cut at level 2", untilEnd(func(h *volumeHistory, id int32) { h.c.cutDatabase(id) }), true},
	{"database outage at level 2", untilEnd(func(h *volumeHistory, _ int32) { h.interrupt(h.c.interruptDatabase) }), false},
}

var formerPrimary = lastingFault{"former primary returns", untilEnd((*volumeHistory).returnToFormerPrimary), false}

// returnToFormerPrimary loses a zone with the primary, the controller, and perhaps another broker. The promoted standby
// lacks rows of each volume, which only the heartbeats and the surviving owners know. Later the primary returns.
func (h *volumeHistory) returnToFormerPrimary(other int32) {
	c, db, controller := h.c, h.c.o.database, h.controller()
	c.note("the standby and the bundles fall behind")
	h.refuse(errStoreFails, func(r storeRequest) bool { return r.op == "create" && strings.Contains(r.name, "log/") })
	elapse(time.Second) // for the uploads in progress
	standby := db.Clone()
	h.probeAll("while the standby lags")
	elapse(4*time.Second + upTo(h.rng, time.Second)) // for the heartbeats
	c.kill(controller)
	if c.o.brokers > 2 && h.rng.IntN(2) == 0 {
		c.kill(other)
	}
	c.interruptDatabase(true)
	primary := db.Clone()
	c.note("promote the standby")
	standby.Promote()
	db.Restore(standby)
	c.healDatabase()
	h.endRefusals()
	c.within(failoverMax, "a takeover refuses the standby", func() error {
		if err := volume.CheckDatabase(c.t.Context(), c.store, standby, 0); !errors.Is(err, volume.ErrRowsLost) {
			return fmt.Errorf("the check of the standby returned %q, want ErrRowsLost", fmt.Sprint(err))
		}
		return nil
	})
	elapse(upTo(h.rng, 20*time.Second))
	c.note("the former primary returns")
	if h.rng.IntN(2) == 0 { // as for a new URL
		for _, id := range c.ids() {
			if c.isRunning(id) {
				c.stop(id) // Its volumes may have opened tails on the standby.
			}
		}
	}
	db.Restore(primary)
	h.startAll()
	h.probeWithin("after the return of the former primary", 2*failoverMax)
	h.awaitBalance()
}

// interruptDatabase makes all requests to the database fail or hang, until healDatabase.
func (c *simCluster) interruptDatabase(fails bool) {
	if fails {
		c.note("fail all requests to the database")
		c.o.database.SetError(errDatabaseFails)
		return
	}
	for _, id := range c.ids() {
		c.cutDatabase(id)
	}
}

// healDatabase ends all faults of the database, if the cluster has one.
func (c *simCluster) healDatabase() {
	if db := c.o.database; db != nil {
		db.SetError(nil)
		db.SetFaults(0, 0, 0)
		c.update(func() { clear(c.databaseCuts) })
	}
}

// anyFault returns a random brief fault. With a database, about a third of them affect that.
func (h *volumeHistory) anyFault() volumeFault {
	all := volumeFaults
	if h.c.o.database != nil {
		all = slices.Concat(all, databaseFaults, databaseFaults)
	}
	return all[h.rng.IntN(len(all))]
}

// anyLastingFault returns a random lasting fault. With a database, acknowledgements continue into an outage of the
// store, which TestFastLogOutageOfStore checks instead.
func (h *volumeHistory) anyLastingFault() lastingFault {
	all := lastingFaults
	if h.c.o.database != nil {
		all = slices.Concat(all, lastingDatabaseFaults, lastingDatabaseFaults)
		all = slices.DeleteFunc(all, func(f lastingFault) bool { return f.name == "store outage" })
	}
	return all[h.rng.IntN(len(all))]
}

func TestFastLogHistories(t *testing.T) {
	for _, seed := range soakSeeds(t, 1, 1, 4) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			withVolumeHistoryOn(t, simOptions{database: logdb.NewMem()}, seed, newTally(), func(h *volumeHistory) {
				h.inject(badDatabase, 0) // a short history may draw no fault of the database
				h.injectRandomly(longtest.Or(2, 20))
				h.endure(formerPrimary)
			})
		})
	}
}

func TestFastLogLastingFaults(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("set LONG_TESTS=1; the tests of fastlog_test.go have these faults under a smaller load")
	}
	each := func(level int, faults []lastingFault) {
		for _, f := range faults {
			for _, seed := range soakSeeds(t, 1, 0, 3) {
				t.Run(fmt.Sprint(f.name, "/seed", seed), func(t *testing.T) {
					withVolumeHistoryOn(t, simOptions{database: logdb.NewMem(), level: level}, seed, newTally(), func(h *volumeHistory) {
						h.growTo(historyVolumes)
						h.endure(f)
					})
				})
			}
		}
	}
	each(2, lastingLevel2Faults)
	each(volume.SwitchLevel, lastingDatabaseFaults)
}
