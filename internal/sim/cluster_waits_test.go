package sim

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
)

// failRequests makes the matching requests to the store fail.
func failRequests(c *simCluster, match func(storeRequest) bool) {
	c.onStore(func(r storeRequest) error {
		if !r.done && match(r) {
			return objects.ErrRefused
		}
		return nil
	})
}

// acksOneFor sends a batch with acks=1 every 100 ms, and returns how long after the start each was acknowledged.
func acksOneFor(k *simClient, d time.Duration) (acknowledged []time.Duration) {
	for start := time.Now(); time.Since(start) < d; elapse(100 * time.Millisecond) {
		req := appendRequest("t", 0, batchOf(-1, -1, -1, 1, 0))
		req.Acks = 1
		if _, err := k.try(toLeader("t", 0), req); err == nil {
			acknowledged = append(acknowledged, time.Since(start))
		}
	}
	return acknowledged
}

func TestAcksOneWaitsForOverdueCommit(t *testing.T) {
	// After an idle time, the commit loop waits for an ownership check, so no commit starts.
	for _, idle := range []time.Duration{0, 7 * time.Second} {
		simulate(t, simOptions{brokers: 1}, func(t *testing.T, c *simCluster) {
			k := c.client()
			k.createTopic("t", 1)
			before := len(acksOneFor(k, time.Second))
			c.cutStore(1)
			elapse(idle)
			time.AfterFunc(10*time.Second, func() { c.heal(1) })
			times := acksOneFor(k, 11*time.Second)
			for _, at := range times {
				if at+idle > 3200*time.Millisecond && at < 10*time.Second {
					t.Fatalf("acknowledged %v into the outage", at+idle)
				}
			}
			if len(times) == 0 || times[len(times)-1] < 10*time.Second {
				t.Errorf("nothing was acknowledged after the outage: %v", times)
			}
			elapse(time.Second)
			if got := len(k.batches("t", 0)); got != before+len(times) {
				t.Errorf("%d batches are stored, and %d were acknowledged", got, before+len(times))
			}
		})
	}
}

func TestAcksOneContinuesOnSlowStore(t *testing.T) {
	simulate(t, simOptions{brokers: 1}, func(t *testing.T, c *simCluster) {
		k := c.client()
		k.createTopic("t", 1)
		acksOneFor(k, time.Second)
		var sent sync.Map // A hook cannot be cancelled, so delaying the resends too would lengthen the commit.
		c.onStore(func(r storeRequest) error {
			if _, again := sent.LoadOrStore(r.op+r.name, nil); r.op == "create" && !again {
				elapse(4 * time.Second)
			}
			return nil
		})
		if n := len(acksOneFor(k, 20*time.Second)); n < 120 { // 3 of every 4 seconds are 150
			t.Errorf("%d of 200 batches were acknowledged", n)
		}
	})
}

// awaitWrites fails the test unless both partitions of topic t take a batch within the limit.
func awaitWrites(c *simCluster, limit time.Duration) {
	c.t.Helper()
	k := c.client()
	k.timeout = time.Second
	defer k.close()
	c.within(limit, "write to all partitions", func() (err error) {
		for p := int32(0); p < 2 && err == nil; p++ {
			_, err = k.try(toLeader("t", p), appendRequest("t", p, batchOf(-1, -1, -1, 1, 0)))
		}
		return err
	})
}

func awaitLogged(c *simCluster, limit time.Duration, text string, lines int) {
	c.t.Helper()
	c.within(limit, text, func() error {
		if n := len(c.logged(text)); n < lines {
			return fmt.Errorf("%d lines", n)
		}
		return nil
	})
}

func TestUnreadableObjectDelaysNothing(t *testing.T) {
	for name, act := range map[string]func(*simCluster){
		"stop": func(c *simCluster) { c.stop(1) },
		"consumer gone": func(c *simCluster) {
			elapse(time.Second)
			failRequests(c, func(r storeRequest) bool {
				if r.op == "get" && strings.Contains(r.name, "data/") {
					c.t.Errorf("%s is still being read", r.name)
				}
				return false
			})
			elapse(5 * time.Second)
		},
		"split": func(c *simCluster) {
			if err := volume.Grow(c.t.Context(), c.store, 2, 4); err != nil {
				c.t.Fatal(err)
			}
			awaitLogged(c, 20*time.Second, "volumes=4 paused", 2)
			c.onStore(nil) // The objects also hold the catalog, which the children need.
			awaitWrites(c, 10*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, simOptions{brokers: 1}, func(t *testing.T, c *simCluster) {
				k := c.client()
				k.createTopic("t", 2)
				k.createTopic("old", 2)
				for i := range int32(8) {
					k.produce("old", i%2, paddedBatch(-1, -1, -1, 1, 500_000))
				}
				if err := volume.Grow(t.Context(), c.store, 1, 2); err != nil {
					t.Fatal(err)
				}
				elapse(15 * time.Second)
				var refused atomic.Bool
				failRequests(c, func(r storeRequest) bool {
					fails := r.op == "get" && strings.Contains(r.name, "data/")
					refused.CompareAndSwap(false, fails)
					return fails
				})
				k.timeout = time.Second
				for p := range int32(2) {
					_, _ = k.at(1, readRequest("old", p, 1)) // the consumer gives up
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
	simulate(t, simOptions{brokers: 1, settings: []string{"http.listener=HOST:9464"}}, func(t *testing.T, c *simCluster) {
		k := c.client()
		k.createTopic("t", 2)
		k.produce("t", 1, batchOf(-1, -1, -1, 1, 0))
		const commits = "v/1/log/f" // not the probe that precedes the split
		failRequests(c, func(r storeRequest) bool { return r.op == "create" && strings.HasPrefix(r.name, commits) })
		if err := volume.Grow(t.Context(), c.store, 1, 2); err != nil {
			t.Fatal(err)
		}
		elapse(15 * time.Second)
		if status, page := consolePage(c, 1, "", "/readyz"); status != http.StatusServiceUnavailable {
			t.Errorf("/readyz: %d %s", status, page)
		}
		awaitLogged(c, 10*time.Second, "abandoned a volume", 1)
		c.onStore(nil)
		k.must(toLeader("t", 1), readRequest("t", 1, 1)) // out of range if the batch is lost
		awaitWrites(c, 10*time.Second)
	})
}

func TestStopEndsDuringOutage(t *testing.T) {
	simulate(t, simOptions{brokers: 1}, func(t *testing.T, c *simCluster) {
		c.client().createTopic("t", 2)
		awaitWrites(c, 10*time.Second)
		c.cutStore(1)
		start := time.Now()
		if c.stop(1); time.Since(start) > 90*time.Second {
			t.Errorf("took %v", time.Since(start))
		}
	})
}
