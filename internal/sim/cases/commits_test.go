package cases

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// These tests pin the table of docs/reference/cluster.md#latency. Only the store takes time on the fake clock, so the
// duration of an operation shows how many requests to the store it has waited for, one after the other.

// waitCase is an operation of a client.
type waitCase struct {
	name string
	// commits and checks are the commits and ownership checks that it waits for, with one volume and with three.
	commits, checks [2]int
	// prepare returns the operation. The cluster rests in between, unless follows is set.
	prepare func(x *waitBench) func() error
	follows bool
}

var waitCases = []waitCase{
	{name: "produce", commits: [2]int{1, 1}, prepare: (*waitBench).produce},
	{name: "fetch of a new record", commits: [2]int{1, 1}, prepare: (*waitBench).fetchNew},
	{name: "offset commit", commits: [2]int{1, 1}, prepare: (*waitBench).commitOffset},
	{name: "idempotent InitProducerId", prepare: (*waitBench).initIdempotent},
	{name: "transactional InitProducerId", commits: [2]int{1, 1}, prepare: (*waitBench).initTransactional},
	{name: "transaction version 1", commits: [2]int{5, 6}, checks: [2]int{0, 2}, prepare: transactionIn(1), follows: true},
	{name: "transaction version 2", commits: [2]int{3, 6}, checks: [2]int{0, 1}, prepare: transactionIn(2), follows: true},
	{name: "classic rebalance", commits: [2]int{1, 1}, checks: [2]int{3, 3}, prepare: (*waitBench).rebalanceClassic},
	{name: "consumer rebalance", commits: [2]int{4, 4}, prepare: (*waitBench).rebalanceConsumer},
	{name: "share fetch", checks: [2]int{1, 1}, prepare: (*waitBench).shareFetch},
	{name: "share acknowledgement", commits: [2]int{1, 1}, prepare: (*waitBench).shareAcknowledge},
	{name: "share fetch with acknowledgements", commits: [2]int{1, 1}, prepare: (*waitBench).shareFetchAgain},
}

// logDelay delays the requests for the logs of all volumes.
type logDelay struct{ write, read atomic.Int64 }

func delayLogs(c *world.Cluster) *logDelay {
	d := &logDelay{}
	c.OnStore(func(r world.StoreRequest) error {
		wait := d.read.Load()
		if r.Op == "create" {
			wait = d.write.Load()
		}
		if wait > 0 && !r.Done && strings.Contains(r.Name, "log/") {
			world.Elapse(time.Duration(wait))
		}
		return nil
	})
	return d
}

func (d *logDelay) set(write, read time.Duration) {
	d.write.Store(int64(write))
	d.read.Store(int64(read))
}

// durations runs an operation a few times, and returns the shortest and the longest time.
func (x *waitBench) durations(w waitCase) (shortest, longest time.Duration) {
	var all []time.Duration
	for range 3 {
		operation := w.prepare(x)
		if !w.follows {
			world.Elapse(230 * time.Millisecond)
		}
		start := time.Now()
		x.check(operation())
		all = append(all, time.Since(start))
	}
	return slices.Min(all), slices.Max(all)
}

// withWaitBench runs test with one volume and with three. column is the index into the counts of a waitCase.
func withWaitBench(t *testing.T, interval time.Duration, test func(x *waitBench, column int)) {
	for column, volumes := range []int32{1, 3} {
		t.Run(fmt.Sprint(volumes, " volumes"), func(t *testing.T) {
			o := world.Options{Brokers: volumes, Settings: []string{
				fmt.Sprint("store.volumes=", volumes), fmt.Sprint("store.commit.interval.ms=", interval.Milliseconds()),
				"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
			}}
			world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) { test(newWaitBench(c, volumes), column) })
		})
	}
}

func TestCommitsOfOperations(t *testing.T) {
	const interval, upload, gathering = volume.IntervalDefault, 200 * time.Millisecond, 20 * time.Millisecond
	withWaitBench(t, interval, func(x *waitBench, column int) {
		x.delay.set(upload, 0)
		for _, w := range waitCases { // Background work may get in the way, so the shortest time counts.
			if d, _ := x.durations(w); int(d/upload) != w.commits[column] || d%upload > gathering {
				x.C.T.Errorf("%s, idle: took %v, want %d commits of %v", w.name, d, w.commits[column], upload)
			}
		}
		// Under steady writes, a commit starts in each interval, and each step must end with the next one.
		x.delay.set(0, 0)
		defer x.writeSteadily()()
		for _, w := range waitCases {
			if _, d := x.durations(w); d > time.Duration(w.commits[column])*interval+gathering {
				x.C.T.Errorf("%s, under writes: took %v, want %d commits, %v apart", w.name, d, w.commits[column], interval)
			}
		}
	})
}

func TestOperationsWaitOnlyForTheStore(t *testing.T) {
	const read = 10 * time.Millisecond
	withWaitBench(t, 0, func(x *waitBench, column int) {
		for _, w := range waitCases {
			x.delay.set(0, 0)
			if _, d := x.durations(w); d > 0 {
				x.C.T.Errorf("%s took %v on a store without delay", w.name, d)
			}
			x.delay.set(0, read)
			if d, _ := x.durations(w); d > time.Duration(w.checks[column])*read {
				x.C.T.Errorf("%s took %v, want at most %d ownership checks of %v", w.name, d, w.checks[column], read)
			}
		}
	})
}

// TestOutdatedAdmissionsShareOneCall lets a transaction's batches overtake the markers of the previous one, which makes
// their admissions void. Each further call to the coordinator would wait for an ownership check.
func TestOutdatedAdmissionsShareOneCall(t *testing.T) {
	withWaitBench(t, 0, func(x *waitBench, _ int) {
		x.C.OnCall(func(call world.PeerCall) (f peers.Fault) {
			if call.Name == "mark" {
				f.Delay = time.Millisecond
			}
			return f
		})
		transact := transactionIn(2)(x)
		x.C.TakeCounts()
		x.check(transact())
		others := len(x.leaders) - 1
		if got, want := x.C.TakeCounts().Calls["begin"], 2*others+min(others, 1); got != want {
			x.C.T.Errorf("%d calls, want %d: two from each other broker, and one for the offset", got, want)
		}
	})
}

// writeSteadily writes to each volume several times in an interval, until the returned function is called.
func (x *waitBench) writeSteadily() (stop func()) {
	k, done := x.C.Client(), make(chan error)
	var stopped atomic.Bool
	go func() {
		var err error
		for err == nil && !stopped.Load() && timing.Sleep(x.C.T.Context(), 30*time.Millisecond) {
			for p := range x.noise.Partitions {
				req := world.AppendRequest(x.noise.Name, p, fixture.BatchOf(-1, -1, -1, 1, 0))
				req.Acks = 1
				_, failed := k.Try(world.ToLeader(x.noise.Name, p), req)
				err = errors.Join(err, failed)
			}
		}
		done <- err
	}()
	return func() {
		stopped.Store(true)
		x.Report("steady writes", <-done)
	}
}

// TestDefaultProducerFillsEachCommit sends as the Java producer does by default: five requests of 16 KB are in flight,
// and each response releases the next one shortly afterwards.
func TestDefaultProducerFillsEachCommit(t *testing.T) {
	const inFlight, commits = 5, 20
	world.Simulate(t, world.Options{Brokers: 1}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 1)
		pid := k.NewProducer()
		k.Produce("t", 0, fixture.BatchOf(pid, 0, 0, 1, 0))
		delayLogs(c).set(50*time.Millisecond, 0)
		raw := world.RawClient(k.Conns[1])
		c.TakeCounts()
		start := time.Now()
		for i := range inFlight * (commits + 1) {
			req := world.AppendRequest("t", 0, fixture.PaddedBatch(pid, 0, int64(i+1), 1, 16_000))
			if i >= inFlight {
				resp, err := raw.ResponseTo(req, raw.LastID-inFlight+1)
				if err == nil {
					err = world.ErrorIn(resp)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			world.Elapse(time.Millisecond)
			if err := raw.Send(req); err != nil {
				t.Fatal(err)
			}
		}
		d, creates := time.Since(start), c.TakeCounts().Requests["create"]
		if d > (commits+1)*volume.IntervalDefault || creates > commits+1 {
			t.Errorf("%d requests took %v and %d uploads, want %d commits", inFlight*commits, d, creates, commits)
		}
	})
}
