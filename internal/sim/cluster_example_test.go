package sim

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
)

// TestSimulatedCluster lets the controller fail in each way, while clients write, commit offsets and start
// transactional producers.
func TestSimulatedCluster(t *testing.T) {
	simulate(t, simOptions{brokers: 3, latency: likeS3}, func(t *testing.T, c *simCluster) {
		const writers = 4
		k := c.client()
		k.createTopic("t", writers)
		var clients sync.WaitGroup
		done := make(chan struct{})
		finish := sync.OnceFunc(func() { close(done); clients.Wait() })
		defer finish()
		var written [writers]int
		for p := range int32(writers) {
			pid := k.newProducer()
			clients.Go(func() { written[p] = keepWriting(c, p, pid, done) })
		}
		for range longtest.Or(1, 25) {
			for _, fail := range []func(int32){c.kill, c.freeze, c.cutStore, c.stop} {
				elapse(4 * time.Second)
				old := k.locate(toController())
				fail(old)
				c.within(20*time.Second, "another controller", func() error {
					if id, err := k.lookUpAt(old%3+1, toController()); err != nil || id != old {
						return err
					}
					return fmt.Errorf("it is still broker %d", old)
				})
				c.heal(old)
				c.start(old)
				c.awaitServing(old)
			}
		}
		finish()
		for p, want := range written {
			if got := len(k.batches("t", int32(p))); got != want || got == 0 {
				t.Errorf("partition %d has %d batches, and %d were acknowledged", p, got, want)
			}
		}
		if n := c.takeCounts(); sumOf(n.requests) == 0 || n.calls["follow"] == 0 {
			t.Errorf("counts: %v", n)
		}
	})
}

// keepWriting writes to a partition of topic t until done is closed. It returns the number of acknowledged batches.
func keepWriting(c *simCluster, partition int32, pid int64, done <-chan struct{}) (written int) {
	k, name := c.client(), fmt.Sprint("app-", partition)
	for {
		_, err := k.do(toLeader("t", partition), appendRequest("t", partition, batchOf(pid, 0, int64(written), 1, 0)))
		if err == nil {
			written++
			_, err = k.do(toGroup(name), &kmsg.OffsetCommitRequest{Version: 8, Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: int64(written)}}},
			}})
		}
		if err == nil {
			_, err = k.do(toTransaction(name), &kmsg.InitProducerIDRequest{Version: 2, TransactionalID: &name, TransactionTimeoutMillis: 60_000})
		}
		if err != nil {
			c.t.Errorf("%s: %v", name, err)
			return written
		}
		select {
		case <-done:
			return written
		case <-time.After(500 * time.Millisecond):
		}
	}
}
