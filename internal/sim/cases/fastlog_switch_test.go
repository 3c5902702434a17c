package cases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// This file tests a cluster at level 3, whose volumes switch between the database and the store.

func withSwitching(t *testing.T, o world.Options, test func(f *fastLog)) {
	o.Database = logdb.NewMem()
	withFastLogAt(t, o, func(f *fastLog) {
		f.awaitTails(true, world.ReturnMax)
		test(f)
	})
}

// awaitTails waits until the tails of all volumes are open, or closed.
func (f *fastLog) awaitTails(open bool, limit time.Duration) {
	f.T.Helper()
	f.Within(limit, fmt.Sprint("open tails: ", open), func() error {
		for number := range uint32(f.O.Brokers) {
			if last, err := volume.LastOf(f.T.Context(), f.Store, number); err != nil || (last.Database != "") != open {
				return fmt.Errorf("volume %d is %+v, %w", number, last, err)
			}
		}
		return nil
	})
}

// wantFast requires that the volumes return to the database, and acknowledge without an upload.
func (f *fastLog) wantFast() {
	f.T.Helper()
	f.awaitTails(true, world.ReturnMax)
	f.writeAll(world.RecoveryMax) // A new owner reads the partition from the store first.
	started := time.Now()
	if f.writeAll(world.RecoveryMax); time.Since(started) > time.Duration(f.O.Brokers)*world.LikeS3.Write/2 {
		f.T.Errorf("the writes took %v, want less than uploads", time.Since(started))
	}
}

func (f *fastLog) wantNoVoid() {
	f.T.Helper()
	f.Within(time.Minute, "deletion of the void rows", func() error {
		for number := range uint32(f.O.Brokers) {
			if void, err := volume.VoidOf(f.T.Context(), f.Store, number); err != nil || len(void) > 0 {
				return fmt.Errorf("volume %d lists %v, %w", number, void, err)
			}
		}
		return nil
	})
}

func TestSwitchDuringOutage(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 3}, func(f *fastLog) {
		epochs := f.epochs()
		for i, seconds := range longtest.Or([]int{4, 60}, []int{1, 2, 3, 4, 5, 7, 10, 15, 40, 41, 300}) {
			f.InterruptDatabase(i%2 == 0)
			f.writeAll(world.SwitchMax)
			for range seconds / 4 {
				world.Elapse(4 * time.Second)
				f.writeAll(2 * time.Second)
			}
			f.HealDatabase()
			f.wantFast()
		}
		f.wantNoVoid()
		f.checkEpochs(epochs)
		f.checkRecords()
		if len(f.Logged("commits to the store instead of the database")) == 0 {
			f.T.Error("no broker has logged why it is slow")
		}
	})
}

func TestSwitchKeepsRecordsWithAcks1(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 1}, func(f *fastLog) {
		f.InterruptDatabase(false)
		for range 40 {
			request := world.AppendRequest("t", 0, fixture.BatchOf(f.pid, 0, int64(f.written[0]), 1, 0))
			request.Acks = 1
			f.Within(world.SwitchMax, "write with acks=1", func() error {
				_, err := f.k.Try(world.ToLeader("t", 0), request)
				return err
			})
			f.written[0]++
			world.Elapse(500 * time.Millisecond)
		}
		f.Stop(1)
		f.UseDatabase(1, nil)
		f.Start(1)
		f.checkRecords()
	})
}

func TestSwitchAfterLossyFailover(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 2}, func(f *fastLog) {
		epochs, standby := f.epochs(), f.O.Database.Clone()
		f.writeAll(time.Second)
		standby.Promote()
		f.O.Database.Restore(standby)
		f.writeAll(world.SwitchMax)
		f.wantFast()
		f.checkEpochs(epochs)
		f.checkRecords()
		if lines := f.Logged("level=ERROR"); len(lines) > 0 {
			f.T.Errorf("nothing is lost, but the log has %q", lines)
		}
	})
}

// A store with several volumes stops instead; see failover_test.go.
func TestSwitchReportsPossibleLoss(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 1}, func(f *fastLog) {
		world.Elapse(5 * time.Second)
		f.Kill(1)
		f.O.Database.Promote()
		f.Start(1)
		f.writeAll(world.FailoverMax)
		if lines := f.Logged("its last acknowledged commits may be lost"); len(lines) != 1 {
			f.T.Errorf("the failover is logged as %q, want one line", lines)
		}
		if list, err := f.Store.Get(f.T.Context(), "losses.txt", 0, -1); len(list) == 0 {
			f.T.Errorf("the list of losses is empty: %v", err)
		}
	})
}

func TestSwitchWaitsForRowsOfDeadOwner(t *testing.T) {
	for _, victim := range []int32{1, 2} {
		t.Run(fmt.Sprint("broker ", victim), func(t *testing.T) {
			withSwitching(t, world.Options{Brokers: 2}, func(f *fastLog) {
				partition := int32(slices.Index(f.leaders(), victim))
				f.holdBundles(victim)
				f.writeAll(time.Second)
				f.Kill(victim)
				f.InterruptDatabase(true)
				f.OnStore(nil)
				if world.Elapse(time.Minute); f.write(partition) == nil {
					f.T.Error("the volume is served without its rows")
				}
				if len(f.Logged("it needs a database")) == 0 {
					f.T.Error("no broker has logged what the volume waits for")
				}
				f.HealDatabase()
				f.writeAll(resumeMax)
				f.checkRecords()
			})
		})
	}
}

func TestSwitchWhileOneBrokerIsCutOff(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 2}, func(f *fastLog) {
		f.CutDatabase(2)
		f.writeAll(world.SwitchMax)
		f.awaitTails(false, 2*world.SwitchMax)
		f.Kill(1)
		f.writeAll(world.FailoverMax)
		f.Heal(2)
		f.Start(1)
		f.awaitBalance()
		f.wantFast()
		f.checkRecords()
	})
}

func TestRollingChangeOfDatabase(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 3}, func(f *fastLog) {
		former := f.O.Database
		for _, db := range []*logdb.Mem{logdb.NewMem(), nil, logdb.NewMem()} {
			for _, id := range f.IDs() {
				f.Stop(id)
				f.UseDatabase(id, db)
				f.Start(id)
				f.AwaitServing(id)
				f.writeAll(world.RecoveryMax)
				if world.Elapse(5 * time.Second); id < f.O.Brokers {
					f.awaitTails(false, 0)
				}
			}
			if f.awaitBalance(); db != nil {
				f.wantFast()
			}
			if f.wantNoVoid(); former != nil && len(former.Data()) > 0 {
				f.T.Errorf("the former database still has %d bytes", len(former.Data()))
			}
			former = db
		}
		f.checkRecords()
	})
}

func TestUpgradeToLevel3(t *testing.T) {
	for _, outage := range []bool{false, true} {
		t.Run(fmt.Sprint("outage ", outage), func(t *testing.T) {
			withFastLog(t, world.Options{Brokers: 3, Database: logdb.NewMem()}, func(f *fastLog) {
				epochs := f.epochs()
				if outage {
					f.InterruptDatabase(true)
					world.Elapse(time.Minute)
				}
				if err := member.Upgrade(f.T.Context(), f.Store, 3, func(e member.Entry) { f.T.Errorf("broker %d is old", e.ID) }); err != nil {
					f.T.Fatal(err)
				}
				f.writeAll(world.FailoverMax)
				f.HealDatabase()
				world.Elapse(world.ReturnMax)
				f.wantFast()
				f.InterruptDatabase(true)
				if f.writeAll(world.SwitchMax); !outage {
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
				o := world.Options{
					Brokers: 2, Latency: world.LikeS3, Level: level, Database: logdb.NewMem(), MayExit: true,
					Settings: []string{"store.volumes=4", "store.shutdown.linger.ms=10000"},
				}
				world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
					k := c.Client()
					k.CreateTopic("t", 4)
					world.Elapse(world.BalanceMax)
					if down != "store" {
						c.InterruptDatabase(false)
					}
					if down != "database" {
						c.CutStore(1)
					}
					started := time.Now()
					if c.Stop(1); time.Since(started) > world.StopMax-10*time.Second {
						t.Errorf("the stop took %v, want %v with a margin", time.Since(started), world.StopMax)
					}
				})
			})
		}
	}
}
