package cases

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// failRequests makes the matching requests to the store fail.
func failRequests(c *world.Cluster, match func(world.StoreRequest) bool) {
	c.OnStore(func(r world.StoreRequest) error {
		if !r.Done && match(r) {
			return objects.ErrRefused
		}
		return nil
	})
}

// acksOneFor sends a batch with acks=1 every 100 ms, and returns how long after the start each was acknowledged.
func acksOneFor(k *world.Client, d time.Duration) (acknowledged []time.Duration) {
	for start := time.Now(); time.Since(start) < d; world.Elapse(100 * time.Millisecond) {
		req := world.AppendRequest("t", 0, fixture.BatchOf(-1, -1, -1, 1, 0))
		req.Acks = 1
		if _, err := k.Try(world.ToLeader("t", 0), req); err == nil {
			acknowledged = append(acknowledged, time.Since(start))
		}
	}
	return acknowledged
}

func TestAcksOneWaitsForOverdueCommit(t *testing.T) {
	// After an idle time, the commit loop waits for an ownership check, so no commit starts.
	for _, idle := range []time.Duration{0, 7 * time.Second} {
		world.Simulate(t, world.Options{Brokers: 1}, func(t *testing.T, c *world.Cluster) {
			k := c.Client()
			k.CreateTopic("t", 1)
			before := len(acksOneFor(k, time.Second))
			c.CutStore(1)
			world.Elapse(idle)
			time.AfterFunc(10*time.Second, func() { c.Heal(1) })
			times := acksOneFor(k, 11*time.Second)
			for _, at := range times {
				if at+idle > 3200*time.Millisecond && at < 10*time.Second {
					t.Fatalf("acknowledged %v into the outage", at+idle)
				}
			}
			if len(times) == 0 || times[len(times)-1] < 10*time.Second {
				t.Errorf("nothing was acknowledged after the outage: %v", times)
			}
			world.Elapse(time.Second)
			if got := len(k.Batches("t", 0)); got != before+len(times) {
				t.Errorf("%d batches are stored, and %d were acknowledged", got, before+len(times))
			}
		})
	}
}

func TestAcksOneContinuesOnSlowStore(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 1)
		acksOneFor(k, time.Second)
		var sent sync.Map // A hook cannot be cancelled, so delaying the resends too would lengthen the commit.
		c.OnStore(func(r world.StoreRequest) error {
			if _, again := sent.LoadOrStore(r.Op+r.Name, nil); r.Op == "create" && !again {
				world.Elapse(4 * time.Second)
			}
			return nil
		})
		if n := len(acksOneFor(k, 20*time.Second)); n < 120 { // 3 of every 4 seconds are 150
			t.Errorf("%d of 200 batches were acknowledged", n)
		}
	})
}

// awaitWrites fails the test unless both partitions of topic t take a batch within the limit.
func awaitWrites(c *world.Cluster, limit time.Duration) {
	c.T.Helper()
	k := c.Client()
	k.Timeout = time.Second
	defer k.Close()
	c.Within(limit, "write to all partitions", func() (err error) {
		for p := int32(0); p < 2 && err == nil; p++ {
			_, err = k.Try(world.ToLeader("t", p), world.AppendRequest("t", p, fixture.BatchOf(-1, -1, -1, 1, 0)))
		}
		return err
	})
}

func awaitLogged(c *world.Cluster, limit time.Duration, text string, lines int) {
	c.T.Helper()
	c.Within(limit, text, func() error {
		if n := len(c.Logged(text)); n < lines {
			return fmt.Errorf("%d lines", n)
		}
		return nil
	})
}

func TestUnreadableObjectDelaysNothing(t *testing.T) {
	for name, act := range map[string]func(*world.Cluster){
		"stop": func(c *world.Cluster) { c.Stop(1) },
		"consumer gone": func(c *world.Cluster) {
			world.Elapse(time.Second)
			failRequests(c, func(r world.StoreRequest) bool {
				if r.Op == "get" && strings.Contains(r.Name, "data/") {
					c.T.Errorf("%s is still being read", r.Name)
				}
				return false
			})
			world.Elapse(5 * time.Second)
		},
		"split": func(c *world.Cluster) {
			if err := volume.Grow(c.T.Context(), c.Store, 2, 4); err != nil {
				c.T.Fatal(err)
			}
			awaitLogged(c, 20*time.Second, "volumes=4 paused", 2)
			c.OnStore(nil) // The objects also hold the catalog, which the children need.
			awaitWrites(c, 10*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Simulate(t, world.Options{Brokers: 1}, func(t *testing.T, c *world.Cluster) {
				k := c.Client()
				k.CreateTopic("t", 2)
				k.CreateTopic("old", 2)
				for i := range int32(8) {
					k.Produce("old", i%2, fixture.PaddedBatch(-1, -1, -1, 1, 500_000))
				}
				if err := volume.Grow(t.Context(), c.Store, 1, 2); err != nil {
					t.Fatal(err)
				}
				world.Elapse(15 * time.Second)
				var refused atomic.Bool
				failRequests(c, func(r world.StoreRequest) bool {
					fails := r.Op == "get" && strings.Contains(r.Name, "data/")
					refused.CompareAndSwap(false, fails)
					return fails
				})
				k.Timeout = time.Second
				for p := range int32(2) {
					_, _ = k.At(1, world.ReadRequest("old", p, 1)) // the consumer gives up
				}
				if !refused.Load() {
					t.Fatal("no read needed the store")
				}
				start := time.Now()
				if act(c); time.Since(start) > 20*time.Second {
					t.Errorf("took %v", time.Since(start))
				}
			})
		})
	}
}

func TestStuckSplitIsAbandoned(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1, Settings: []string{"http.listener=HOST:9464"}}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 2)
		k.Produce("t", 1, fixture.BatchOf(-1, -1, -1, 1, 0))
		const commits = "v/1/log/f" // not the probe that precedes the split
		failRequests(c, func(r world.StoreRequest) bool { return r.Op == "create" && strings.HasPrefix(r.Name, commits) })
		if err := volume.Grow(t.Context(), c.Store, 1, 2); err != nil {
			t.Fatal(err)
		}
		world.Elapse(15 * time.Second)
		if status, page := consolePage(c, 1, "", "/readyz"); status != http.StatusServiceUnavailable {
			t.Errorf("/readyz: %d %s", status, page)
		}
		awaitLogged(c, 10*time.Second, "abandoned a volume", 1)
		c.OnStore(nil)
		k.Must(world.ToLeader("t", 1), world.ReadRequest("t", 1, 1)) // out of range if the batch is lost
		awaitWrites(c, 10*time.Second)
	})
}

func TestStopEndsDuringOutage(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1}, func(t *testing.T, c *world.Cluster) {
		c.Client().CreateTopic("t", 2)
		awaitWrites(c, 10*time.Second)
		c.CutStore(1)
		start := time.Now()
		if c.Stop(1); time.Since(start) > 90*time.Second {
			t.Errorf("took %v", time.Since(start))
		}
	})
}

// TestReplacedOwnerReleasesProducers cuts an owner off from the store, so that it cannot read its successor's fence.
// One of the two partitions is on the controller.
func TestReplacedOwnerReleasesProducers(t *testing.T) {
	for partition := range int32(2) {
		t.Run(fmt.Sprint(partition), func(t *testing.T) {
			world.Simulate(t, world.Options{Brokers: 2, Settings: []string{"store.volumes=2"}}, func(t *testing.T, c *world.Cluster) {
				k, waiting := c.Client(), c.Client()
				k.CreateTopic("t", 2)
				world.Elapse(time.Minute)
				owner, other := k.Locate(world.ToLeader("t", partition)), k.Locate(world.ToLeader("t", 1-partition))
				if owner == other {
					t.Fatal("one broker has both volumes")
				}
				write := func(k *world.Client, id int32) error {
					req := world.AppendRequest("t", partition, fixture.BatchOf(-1, -1, -1, 1, 0))
					req.TimeoutMillis = 30_000
					resp, err := k.At(id, req)
					if err != nil {
						return err
					}
					return world.ErrorIn(resp)
				}
				c.CutStore(owner)
				defer c.Heal(owner)
				world.Elapse(7 * time.Second) // The client's own timeout must not end the request.
				released := make(chan error, 1)
				go func() { released <- write(waiting, owner) }()
				c.Within(20*time.Second, "the takeover", func() error { return write(k, other) })
				served := time.Now()
				if err := <-released; err == nil || time.Since(served) > 2*time.Second {
					t.Errorf("the request ended %v after the takeover, with %v", time.Since(served), err)
				}
				awaitLogged(c, 2*time.Second, "another broker has taken over", 1)
			})
		})
	}
}
