package cases

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// resumeMax is how soon after the end of an outage writes must work again.
const resumeMax = 10 * time.Second

// fastLog is a cluster with a database, in which each broker has one volume, and each volume one partition of topic t.
type fastLog struct {
	*world.Cluster
	k       *world.Client
	pid     int64
	written []int // the acknowledged batches of each partition
}

// withFastLog runs a test at level 2, where the volumes depend on the database. fastlog_switch_test.go has level 3.
func withFastLog(t *testing.T, o world.Options, test func(f *fastLog)) {
	o.Level = 2
	withFastLogAt(t, o, test)
}

func withFastLogAt(t *testing.T, o world.Options, test func(f *fastLog)) {
	o.Latency, o.Settings = world.LikeS3, []string{fmt.Sprint("store.volumes=", o.Brokers)}
	world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) {
		f := &fastLog{Cluster: c, k: c.Client(), written: make([]int, o.Brokers)}
		f.k.CreateTopic("t", o.Brokers)
		f.pid, f.k.Timeout = f.k.NewProducer(), time.Second
		f.awaitBalance()
		f.writeAll(world.RecoveryMax)
		test(f)
	})
}

// write makes one attempt to append a partition's next batch.
func (f *fastLog) write(partition int32) error {
	_, err := f.k.Try(world.ToLeader("t", partition), world.AppendRequest("t", partition, fixture.BatchOf(f.pid, 0, int64(f.written[partition]), 1, 0)))
	if err == nil {
		f.written[partition]++
	}
	return err
}

// writeAll requires that each partition acknowledges a batch within the limit.
func (f *fastLog) writeAll(limit time.Duration) {
	f.T.Helper()
	end := time.Now().Add(limit)
	for p := range f.O.Brokers {
		f.Within(time.Until(end), fmt.Sprint("write to partition ", p), func() error { return f.write(p) })
	}
}

func (f *fastLog) checkRecords() {
	f.T.Helper()
	for p, want := range f.written {
		if got := len(f.k.Batches("t", int32(p))); got != want {
			f.T.Errorf("partition %d has %d batches, and %d were acknowledged", p, got, want)
		}
	}
}

func (f *fastLog) leaders() (ids []int32) {
	for p := range f.O.Brokers {
		ids = append(ids, f.k.Locate(world.ToLeader("t", p)))
	}
	return ids
}

func (f *fastLog) awaitBalance() {
	f.T.Helper()
	f.Within(world.BalanceMax, "balance", func() error {
		if ids := f.leaders(); !slices.Equal(slices.Sorted(slices.Values(ids)), f.IDs()) {
			return fmt.Errorf("the leaders are %v", ids)
		}
		return nil
	})
}

// epochs returns the epoch of each volume.
func (f *fastLog) epochs() (all []int32) {
	for number := range uint32(f.O.Brokers) {
		last, err := volume.LastOf(f.T.Context(), f.Store, number)
		if err != nil {
			f.T.Fatal(err)
		}
		all = append(all, last.Epoch)
	}
	return all
}

func (f *fastLog) checkEpochs(want []int32) {
	f.T.Helper()
	if got := f.epochs(); !slices.Equal(got, want) {
		f.T.Errorf("the epochs of the volumes have changed from %v to %v", want, got)
	}
}

// awaitHeartbeat waits until the database in a broker's heartbeat matches.
func (f *fastLog) awaitHeartbeat(id int32, what string, matches func(member.Database) bool) {
	f.T.Helper()
	f.Within(world.FailoverMax, fmt.Sprintf("the heartbeat of broker %d %s", id, what), func() error {
		all, err := member.Entries(f.T.Context(), f.Store)
		if !slices.ContainsFunc(all, func(e member.Entry) bool { return e.ID == id && e.Database != nil && matches(*e.Database) }) {
			return errors.Join(err, errors.New("it does not"))
		}
		return nil
	})
}

func hasProblem(d member.Database) bool { return d.Problem != "" }

func hasNoProblem(d member.Database) bool { return d.Problem == "" && !d.Lost }

func hasLostRows(d member.Database) bool {
	return d.Lost && strings.Contains(d.Problem, volume.ErrRowsLost.Error())
}

func TestFastLogAcknowledgesWithoutUpload(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 1, Database: logdb.NewMem()}, func(f *fastLog) {
		for range 20 {
			f.writeAll(world.LikeS3.Write / 2)
		}
		f.Kill(1)
		f.LoseDisk(1)
		f.Start(1)
		f.checkRecords()
	})
}

func TestFastLogOutageOfDatabase(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 3, Database: logdb.NewMem()}, func(f *fastLog) {
		epochs := f.epochs()
		for i, seconds := range longtest.Or([]int{7, 40}, []int{3, 4, 5, 6, 7, 8, 9, 10, 12, 15, 40, 41, 300}) {
			outage := time.Duration(seconds) * time.Second
			f.InterruptDatabase(i%2 == 0)
			if f.write(0) == nil {
				f.T.Error("a batch was acknowledged without the database")
			}
			if world.Elapse(outage); outage > resumeMax {
				f.awaitHeartbeat(2, "has a problem", hasProblem)
			}
			f.HealDatabase()
			f.writeAll(resumeMax)
			world.Elapse(resumeMax)
			f.checkEpochs(epochs)
		}
		f.awaitHeartbeat(2, "has no problem", hasNoProblem)
		f.checkRecords()
	})
}

func TestFastLogControllerDiesDuringOutage(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 3, Database: logdb.NewMem()}, func(f *fastLog) {
		f.InterruptDatabase(true)
		f.Kill(1)
		world.Elapse(15 * time.Second)
		f.TakeCounts()
		if world.Elapse(30 * time.Second); world.SumOf(f.TakeCounts().Requests) > 300 {
			f.T.Error("the standbys poll the store while they cannot take over")
		}
		f.HealDatabase()
		f.writeAll(resumeMax)
		f.checkRecords()
	})
}

func TestFastLogOutageOfStore(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 2, Database: logdb.NewMem()}, func(f *fastLog) {
		epochs := f.epochs()
		f.OnStore(func(world.StoreRequest) error { return world.ErrStoreFails })
		for range 8 {
			f.writeAll(time.Second)
			world.Elapse(5 * time.Second)
		}
		world.Elapse(15 * time.Second)
		for p := range f.O.Brokers {
			if f.write(p) == nil {
				f.T.Errorf("partition %d acknowledges after 55 s without the store", p)
			}
		}
		f.OnStore(nil)
		f.writeAll(resumeMax)
		world.Elapse(resumeMax)
		f.checkEpochs(epochs)
		f.checkRecords()
	})
}

func TestFastLogBrokerWithoutDatabase(t *testing.T) {
	victims := longtest.Or(map[string][]int32{"cut": {1}, "wrong": {2}}, map[string][]int32{"cut": {1, 2}, "wrong": {1, 2}})
	for name, fault := range map[string]func(*fastLog, int32){
		"cut":   func(f *fastLog, id int32) { f.CutDatabase(id) },
		"wrong": func(f *fastLog, id int32) { f.UseDatabase(id, logdb.NewMem()) },
	} {
		for _, victim := range victims[name] {
			t.Run(fmt.Sprint(name, victim), func(t *testing.T) {
				withFastLog(t, world.Options{Brokers: 2, Database: logdb.NewMem()}, func(f *fastLog) {
					fault(f, victim)
					f.writeAll(world.FailoverMax)
					f.awaitHeartbeat(victim, "has a problem", hasProblem)
					epochs := f.epochs()
					if world.Elapse(world.FailoverMax); slices.Contains(f.leaders(), victim) {
						f.T.Errorf("the leaders are %v", f.leaders())
					}
					f.checkEpochs(epochs)
					f.Heal(victim)
					f.UseDatabase(victim, f.O.Database)
					f.awaitBalance()
					f.awaitHeartbeat(victim, "has no problem", hasNoProblem)
					f.writeAll(world.RecoveryMax)
					f.checkRecords()
				})
			})
		}
	}
}

// TestFastLogCutDuringTakeover cuts a standby off between its fence in the store and that in the database.
func TestFastLogCutDuringTakeover(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 3, Database: logdb.NewMem()}, func(f *fastLog) {
		first := make(chan int32, 1)
		f.Kill(1)
		f.OnStore(func(r world.StoreRequest) error {
			if r.Done && r.Op == "create" && strings.HasPrefix(r.Name, "log/") {
				select {
				case first <- r.Broker:
					f.CutDatabase(r.Broker)
				default:
				}
			}
			return nil
		})
		f.writeAll(world.FailoverMax)
		all, err := member.Entries(f.T.Context(), f.Store)
		if err != nil || slices.ContainsFunc(all, func(e member.Entry) bool { return e.State == member.TakesOver && hasProblem(*e.Database) }) {
			f.T.Errorf("broker %d is still taking over: %v", <-first, err)
		}
		f.checkRecords()
	})
}

func TestFastLogLostRowsWithLiveOwner(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 2, Database: logdb.NewMem(), MayExit: true}, func(f *fastLog) {
		standby := f.O.Database.Clone()
		f.writeAll(time.Second)
		f.O.Database.Restore(standby)
		f.checkStopped()
		f.Stop(2)
		f.Start(2)
		f.AwaitExit(2, volume.ErrRowsLost)
	})
}

// checkStopped requires that the brokers keep running, and report lost rows instead of serving.
func (f *fastLog) checkStopped() {
	f.T.Helper()
	for range 2 {
		world.Elapse(20 * time.Second)
		for p := range f.O.Brokers {
			if f.write(p) == nil {
				f.T.Errorf("partition %d acknowledges although rows are lost", p)
			}
		}
		for _, id := range f.IDs() {
			if f.awaitHeartbeat(id, "reports lost rows", hasLostRows); !f.IsRunning(id) {
				f.T.Errorf("broker %d has exited", id)
			}
		}
	}
}

// TestFastLogLostRowsWithDeadOwner loses rows of which only a heartbeat knows, until the former primary returns.
func TestFastLogLostRowsWithDeadOwner(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 1, Database: logdb.NewMem()}, func(f *fastLog) {
		f.OnStore(func(r world.StoreRequest) error {
			if r.Op == "create" {
				return world.ErrStoreFails
			}
			return nil
		})
		world.Elapse(time.Second)
		standby := f.O.Database.Clone()
		f.writeAll(time.Second)
		world.Elapse(4 * time.Second)
		f.Kill(1)
		f.LoseDisk(1)
		f.OnStore(nil)
		primary := f.O.Database.Clone()
		f.O.Database.Restore(standby)
		f.Start(1)
		f.checkStopped()
		f.O.Database.Restore(primary)
		// This needs a takeover, and the broker pauses for up to 16 s between its attempts.
		f.writeAll(world.FailoverMax)
		f.checkRecords()
	})
}

// TestFastLogLostRowsReportedLate cuts an owner off from the store, so that the next owner cannot know its last rows.
func TestFastLogLostRowsReportedLate(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 2, Database: logdb.NewMem(), MayExit: true}, func(f *fastLog) {
		partition := int32(slices.Index(f.leaders(), 2))
		world.Elapse(5 * time.Second)
		f.CutStore(2)
		world.Elapse(time.Second)
		f.UseDatabase(2, f.O.Database.Clone()) // a primary whose standby, which broker 1 uses, gets no further rows
		for range 3 {
			f.Within(time.Second, "write to the former primary", func() error { return f.write(partition) })
		}
		f.CutPeers(2)
		f.Within(world.FailoverMax, "takeover", func() error {
			_, err := f.k.At(1, world.AppendRequest("t", partition, fixture.BatchOf(-1, -1, -1, 1, 0)))
			return err
		})
		f.UseDatabase(2, f.O.Database)
		f.Heal(2)
		f.awaitBalance()
		world.Elapse(world.FailoverMax)
		f.awaitHeartbeat(f.leaders()[partition], "reports lost rows", hasLostRows)
		if lines := f.Logged("a volume has continued without commits"); len(lines) == 0 || len(lines) > 2 {
			f.T.Errorf("the loss is logged as %q, want one line for each owner", lines)
		}
	})
}

// holdBundles fails one broker's writes to the logs in the store.
func (f *fastLog) holdBundles(id int32) {
	f.OnStore(func(r world.StoreRequest) error {
		if !r.Done && r.Broker == id && r.Op == "create" && strings.Contains(r.Name, "log/") {
			return world.ErrStoreFails
		}
		return nil
	})
}

// TestFastLogEachServerLacksRows stops the volume of one broker on a promoted standby. The other broker continues
// there, and dies before its next bundle.
func TestFastLogEachServerLacksRows(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 2, Database: logdb.NewMem(), MayExit: true}, func(f *fastLog) {
		stopped, continued := int32(slices.Index(f.leaders(), 1)), int32(slices.Index(f.leaders(), 2))
		world.Elapse(5 * time.Second)
		f.holdBundles(1)
		standby := f.O.Database.Clone()
		f.Within(time.Second, "write to the primary", func() error { return f.write(stopped) })
		world.Elapse(4 * time.Second)
		f.Kill(1)
		primary := f.O.Database.Clone()
		f.O.Database.Restore(standby)
		f.awaitHeartbeat(2, "reports lost rows", hasLostRows)
		f.holdBundles(2)
		f.Within(resumeMax, "write to the standby", func() error { return f.write(continued) })
		f.Kill(2)
		f.OnStore(nil)
		f.Start(2)
		f.AwaitExit(2, volume.ErrRowsLost)

		f.O.Database.Restore(primary)
		o := volume.Options{Store: f.Store, Database: f.O.Database, Local: disk.NewMem(), Dir: "/loss"}
		if _, err := volume.AcceptLoss(f.T.Context(), o, func(disk.FS, string, *volume.Loss) error { return nil }); err != nil {
			f.T.Fatal(err)
		}
		f.Start(1)
		f.Start(2)
		f.writeAll(world.FailoverMax)
		f.checkRecords()
	})
}

func TestFastLogRefusesToStart(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 2, Database: logdb.NewMem(), MayExit: true}, func(f *fastLog) {
		f.Kill(2)
		f.OnStore(func(r world.StoreRequest) error {
			if r.Broker == 2 && (r.Name == "b/2" && r.Op == "put" || strings.HasPrefix(r.Name, "id/")) {
				f.T.Errorf("a broker that must not start has made the request %v", r)
			}
			return nil
		})
		for db, want := range map[*logdb.Mem]error{nil: volume.ErrNoDatabase, logdb.NewMem(): volume.ErrRowsLost} {
			f.UseDatabase(2, db)
			f.Start(2)
			f.AwaitExit(2, want)
		}
	})
}

// TestFastLogForgottenBrokers has an owner of each kind of volume, and a standby that is never asked to serve.
func TestFastLogForgottenBrokers(t *testing.T) {
	withFastLog(t, world.Options{Brokers: 2, MayExit: true}, func(f *fastLog) {
		if err := member.Drain(f.T.Context(), f.Store, 4); err != nil {
			f.T.Fatal(err)
		}
		f.Start(4)
		f.AwaitServing(4)
		db := logdb.NewMem()
		f.UseDatabase(3, db)
		f.Start(3)
		f.AwaitExit(3, volume.ErrNotMoved)
		if _, err := volume.MoveLog(f.T.Context(), f.Store, db); err != nil {
			f.T.Fatal(err)
		}
		f.Start(3)
		f.AwaitExit(1, volume.ErrNoDatabase)
		f.AwaitExit(2, volume.ErrNoDatabase)
		f.AwaitExit(4, volume.ErrNoDatabase)
		f.writeAll(world.FailoverMax)
		f.checkRecords()
	})
}
