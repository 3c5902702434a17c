package world

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/fixture"
)

// TestSimulatedCluster lets the controller fail in each way, while clients write, commit offsets and start
// transactional producers.
func TestSimulatedCluster(t *testing.T) {
	Simulate(t, Options{Brokers: 3, Latency: LikeS3}, func(t *testing.T, c *Cluster) {
		const writers = 4
		k := c.Client()
		k.CreateTopic("t", writers)
		var clients sync.WaitGroup
		done := make(chan struct{})
		finish := sync.OnceFunc(func() { close(done); clients.Wait() })
		defer finish()
		var written [writers]int
		for p := range int32(writers) {
			pid := k.NewProducer()
			clients.Go(func() { written[p] = keepWriting(c, p, pid, done) })
		}
		for range longtest.Or(1, 25) {
			for _, fail := range []func(int32){c.Kill, c.Freeze, c.CutStore, c.Stop} {
				Elapse(4 * time.Second)
				old := k.Locate(ToController())
				fail(old)
				c.Within(20*time.Second, "another controller", func() error {
					if id, err := k.LookUpAt(old%3+1, ToController()); err != nil || id != old {
						return err
					}
					return fmt.Errorf("it is still broker %d", old)
				})
				c.Heal(old)
				c.Start(old)
				c.AwaitServing(old)
			}
		}
		finish()
		for p, want := range written {
			if got := len(k.Batches("t", int32(p))); got != want || got == 0 {
				t.Errorf("partition %d has %d batches, and %d were acknowledged", p, got, want)
			}
		}
		if n := c.TakeCounts(); SumOf(n.Requests) == 0 || n.Calls["follow"] == 0 {
			t.Errorf("counts: %v", n)
		}
	})
}

// keepWriting writes to a partition of topic t until done is closed. It returns the number of acknowledged batches.
func keepWriting(c *Cluster, partition int32, pid int64, done <-chan struct{}) (written int) {
	k, name := c.Client(), fmt.Sprint("app-", partition)
	for {
		_, err := k.Do(ToLeader("t", partition), AppendRequest("t", partition, fixture.BatchOf(pid, 0, int64(written), 1, 0)))
		if err == nil {
			written++
			_, err = k.Do(ToGroup(name), &kmsg.OffsetCommitRequest{Version: 8, Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: int64(written)}}},
			}})
		}
		if err == nil {
			_, err = k.Do(ToTransaction(name), &kmsg.InitProducerIDRequest{Version: 2, TransactionalID: &name, TransactionTimeoutMillis: 60_000})
		}
		if err != nil {
			c.T.Errorf("%s: %v", name, err)
			return written
		}
		select {
		case <-done:
			return written
		case <-time.After(500 * time.Millisecond):
		}
	}
}
