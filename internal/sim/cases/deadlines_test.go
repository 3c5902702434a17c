package cases

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestClientsPauseBriefly checks the pauses that the manual calls "seconds", on a store with the latency of S3. The
// sections takeover and split of make performance only report them, because there they depend on the machine.
func TestClientsPauseBriefly(t *testing.T) {
	for _, test := range []struct {
		name  string
		limit time.Duration
		event func(c *world.Cluster)
	}{
		{"takeover after a kill", 10 * time.Second, func(c *world.Cluster) { c.Kill(1) }},
		{"handover at a stop", 5 * time.Second, func(c *world.Cluster) { c.Stop(1) }},
		{"split in three", 5 * time.Second, func(c *world.Cluster) {
			if err := volume.Grow(c.T.Context(), c.Store, 1, 3); err != nil {
				c.T.Fatal(err)
			}
			c.Within(time.Minute, "growth", func() error { return world.GrownTo(c.Store, 3) })
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			world.Simulate(t, world.Options{Brokers: 3, Latency: world.LikeS3}, func(t *testing.T, c *world.Cluster) {
				got := longestPause(c, test.event)
				t.Logf("the longest wait for an acknowledgement was %v", got)
				if got > test.limit {
					t.Errorf("a producer waited for %v, want at most %v", got, test.limit)
				}
			})
		})
	}
}

// longestPause returns the longest wait for an acknowledgement on any partition, from before an event until each
// partition has taken a batch well after it.
func longestPause(c *world.Cluster, event func(*world.Cluster)) time.Duration {
	const partitions, aftermath = 6, 10 * time.Second
	k := c.Client()
	k.CreateTopic("t", partitions)
	var producers sync.WaitGroup
	var done atomic.Bool
	finish := func() {
		done.Store(true)
		producers.Wait()
	}
	defer finish()
	longest := make([]time.Duration, partitions)
	for p := range int32(partitions) {
		writer, id := c.Client(), k.NewProducer()
		producers.Go(func() {
			for sequence := int64(0); !done.Load(); sequence++ {
				start := time.Now()
				if _, err := writer.Do(world.ToLeader("t", p), world.AppendRequest("t", p, fixture.BatchOf(id, 0, sequence, 1, 0))); err != nil {
					c.T.Errorf("partition %d: %v", p, err)
					return
				}
				longest[p] = max(longest[p], time.Since(start))
				world.Elapse(100 * time.Millisecond)
			}
		})
	}
	world.Elapse(2 * time.Second)
	event(c)
	world.Elapse(aftermath)
	finish()
	return slices.Max(longest)
}
