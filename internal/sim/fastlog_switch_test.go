package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// This file tests a cluster at level 3, whose volumes switch between the database and the store.

const (
	// switchMax is how soon the owners must commit to the store when the database fails.
	switchMax = 10 * time.Second
	// returnMax is how soon they must return to a database that works, after any number of failures.
	returnMax = 40 * time.Second
	// stopMax is the time that the unit and the chart allow for a stop.
	stopMax = 90 * time.Second
)

func withSwitching(t *testing.T, o simOptions, test func(f *fastLog)) {
	o.database = logdb.NewMem()
	withFastLogAt(t, o, func(f *fastLog) {
		f.awaitTails(true, returnMax)
		test(f)
	})
}

// awaitTails waits until the tails of all volumes are open, or closed.
func (f *fastLog) awaitTails(open bool, limit time.Duration) {
	f.t.Helper()
	f.within(limit, fmt.Sprint("open tails: ", open), func() error {
		for number := range uint32(f.o.brokers) {
			if last, err := volume.LastOf(f.t.Context(), f.store, number); err != nil || (last.Database != "") != open {
				return fmt.Errorf("volume %d is %+v, %w", number, last, err)
			}
		}
		return nil
	})
}

// wantFast requires that the volumes return to the database, and acknowledge without an upload.
func (f *fastLog) wantFast() {
	f.t.Helper()
	f.awaitTails(true, returnMax)
	f.writeAll(recoveryMax) // A new owner reads the partition from the store first.
	started := time.Now()
	if f.writeAll(recoveryMax); time.Since(started) > time.Duration(f.o.brokers)*likeS3.write/2 {
		f.t.Errorf("the writes took %v, want less than uploads", time.Since(started))
	}
}

func (f *fastLog) wantNoVoid() {
	f.t.Helper()
	f.within(time.Minute, "deletion of the void rows", func() error {
		for number := range uint32(f.o.brokers) {
			if void, err := volume.VoidOf(f.t.Context(), f.store, number); err != nil || len(void) > 0 {
				return fmt.Errorf("volume %d lists %v, %w", number, void, err)
			}
		}
		return nil
	})
}

func TestSwitchDuringOutage(t *testing.T) {
	withSwitching(t, simOptions{brokers: 3}, func(f *fastLog) {
		epochs := f.epochs()
		for i, seconds := range longtest.Or([]int{4, 60}, []int{1, 2, 3, 4, 5, 7, 10, 15, 40, 41, 300}) {
			f.interruptDatabase(i%2 == 0)
			f.writeAll(switchMax)
			for range seconds / 4 {
				elapse(4 * time.Second)
				f.writeAll(2 * time.Second)
			}
			f.healDatabase()
			f.wantFast()
		}
		f.wantNoVoid()
		f.checkEpochs(epochs)
		f.checkRecords()
		if len(f.logged("commits to the store instead of the database")) == 0 {
			f.t.Error("no broker has logged why it is slow")
		}
	})
}

func TestSwitchKeepsRecordsWithAcks1(t *testing.T) {
	withSwitching(t, simOptions{brokers: 1}, func(f *fastLog) {
		f.interruptDatabase(false)
		for range 40 {
			request := appendRequest("t", 0, batchOf(f.pid, 0, int64(f.written[0]), 1, 0))
			request.Acks = 1
			f.within(switchMax, "write with acks=1", func() error {
				_, err := f.k.try(toLeader("t", 0), request)
				return err
			})
			f.written[0]++
			elapse(500 * time.Millisecond)
		}
		f.stop(1)
		f.useDatabase(1, nil)
		f.start(1)
		f.checkRecords()
	})
}

func TestSwitchAfterLossyFailover(t *testing.T) {
	withSwitching(t, simOptions{brokers: 2}, func(f *fastLog) {
		epochs, standby := f.epochs(), f.o.database.Clone()
		f.writeAll(time.Second)
		standby.Promote()
		f.o.database.Restore(standby)
		f.writeAll(switchMax)
		f.wantFast()
		f.checkEpochs(epochs)
		f.checkRecords()
		if lines := f.logged("level=ERROR"); len(lines) > 0 {
			f.t.Errorf("nothing is lost, but the log has %q", lines)
		}
	})
}

// A store with several volumes stops instead; see failover_test.go.
func TestSwitchReportsPossibleLoss(t *testing.T) {
	withSwitching(t, simOptions{brokers: 1}, func(f *fastLog) {
		elapse(5 * time.Second)
		f.kill(1)
		f.o.database.Promote()
		f.start(1)
		f.writeAll(failoverMax)
		if lines := f.logged("its last acknowledged commits may be lost"); len(lines) != 1 {
			f.t.Errorf("the failover is logged as %q, want one line", lines)
		}
		if list, err := f.store.Get(f.t.Context(), "losses.txt", 0, -1); len(list) == 0 {
			f.t.Errorf("the list of losses is empty: %v", err)
		}
	})
}

func TestSwitchWaitsForRowsOfDeadOwner(t *testing.T) {
	for _, victim := range []int32{1, 2} {
		t.Run(fmt.Sprint("broker ", victim), func(t *testing.T) {
			withSwitching(t, simOptions{brokers: 2}, func(f *fastLog) {
				partition := int32(slices.Index(f.leaders(), victim))
				f.holdBundles(victim)
				f.writeAll(time.Second)
				f.kill(victim)
				f.interruptDatabase(true)
				f.onStore(nil)
				if elapse(time.Minute); f.write(partition) == nil {
					f.t.Error("the volume is served without its rows")
				}
				if len(f.logged("it needs a database")) == 0 {
					f.t.Error("no broker has logged what the volume waits for")
				}
				f.healDatabase()
				f.writeAll(resumeMax)
				f.checkRecords()
			})
		})
	}
}

func TestSwitchWhileOneBrokerIsCutOff(t *testing.T) {
	withSwitching(t, simOptions{brokers: 2}, func(f *fastLog) {
		f.cutDatabase(2)
		f.writeAll(switchMax)
		f.awaitTails(false, 2*switchMax)
		f.kill(1)
		f.writeAll(failoverMax)
		f.heal(2)
		f.start(1)
		f.awaitBalance()
		f.wantFast()
		f.checkRecords()
	})
}

func TestRollingChangeOfDatabase(t *testing.T) {
	withSwitching(t, simOptions{brokers: 3}, func(f *fastLog) {
		former := f.o.database
		for _, db := range []*logdb.Mem{logdb.NewMem(), nil, logdb.NewMem()} {
			for _, id := range f.ids() {
				f.stop(id)
				f.useDatabase(id, db)
				f.start(id)
				f.awaitServing(id)
				f.writeAll(recoveryMax)
				if elapse(5 * time.Second); id < f.o.brokers {
					f.awaitTails(false, 0)
				}
			}
			if f.awaitBalance(); db != nil {
				f.wantFast()
			}
			if f.wantNoVoid(); former != nil && len(former.Data()) > 0 {
				f.t.Errorf("the former database still has %d bytes", len(former.Data()))
			}
			former = db
		}
		f.checkRecords()
	})
}

func TestUpgradeToLevel3(t *testing.T) {
	for _, outage := range []bool{false, true} {
		t.Run(fmt.Sprint("outage ", outage), func(t *testing.T) {
			withFastLog(t, simOptions{brokers: 3, database: logdb.NewMem()}, func(f *fastLog) {
				epochs := f.epochs()
				if outage {
					f.interruptDatabase(true)
					elapse(time.Minute)
				}
				if err := member.Upgrade(f.t.Context(), f.store, 3, func(e member.Entry) { f.t.Errorf("broker %d is old", e.ID) }); err != nil {
					f.t.Fatal(err)
				}
				f.writeAll(failoverMax)
				f.healDatabase()
				elapse(returnMax)
				f.wantFast()
				f.interruptDatabase(true)
				if f.writeAll(switchMax); !outage {
					f.checkEpochs(epochs)
				}
				f.checkRecords()
			})
		})
	}
}

// TestStopEnds has the chart's time to linger, and stops the controller, which also has another volume.
func TestStopEnds(t *testing.T) {
	for _, level := range []int{2, 3} {
		for _, down := range longtest.IfPlain([]string{"both"}, []string{"database", "store", "both"}) {
			t.Run(fmt.Sprint("level ", level, " without ", down), func(t *testing.T) {
				o := simOptions{
					brokers: 2, latency: likeS3, level: level, database: logdb.NewMem(), mayExit: true,
					settings: []string{"store.volumes=4", "store.shutdown.linger.ms=10000"},
				}
				simulate(t, o, func(t *testing.T, c *simCluster) {
					k := c.client()
					k.createTopic("t", 4)
					elapse(balanceMax)
					if down != "store" {
						c.interruptDatabase(false)
					}
					if down != "database" {
						c.cutStore(1)
					}
					started := time.Now()
					if c.stop(1); time.Since(started) > stopMax-10*time.Second {
						t.Errorf("the stop took %v, want %v with a margin", time.Since(started), stopMax)
					}
				})
			})
		}
	}
}
