package cases

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestColdPartitionsAreReadInParallel checks the times, the results and the bytes read of a Fetch and a ListOffsets
// request for partitions that are only in the store.
func TestColdPartitionsAreReadInParallel(t *testing.T) {
	const partitions, batchBytes, latency = 48, 30_000, 25 * time.Millisecond
	o := world.Options{Brokers: 1, Latency: world.StoreLatency{Read: latency}}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", partitions)
		for i := range int64(6 * partitions) {
			k.Produce("t", int32(i%partitions), fixture.BuildBatch(-1, -1, -1, 1, 1000+i/partitions, batchBytes))
		}
		world.Elapse(volume.CheckpointAgeDefault + time.Minute)
		var read atomic.Int64
		c.OnStore(func(r world.StoreRequest) error {
			if r.Op == "get" && !r.Done && strings.Contains(r.Name, "data/") {
				read.Add(r.Length)
			}
			return nil
		})
		cold := func(req kmsg.Request) kmsg.Response {
			c.Stop(1)
			c.Start(1)
			k.Must(world.ToLeader("t", 0), world.ReadRequest("t", 0, 6))
			world.Elapse(5 * time.Second)
			read.Store(0)
			start := time.Now()
			resp := k.Must(world.ToLeader("t", 0), req)
			if took := time.Since(start); took > 12*latency || read.Load() == 0 {
				t.Errorf("%T took %v, and read %d bytes", req, took, read.Load())
			}
			return resp
		}
		fetch, list := world.ReadRequest("t", 0, 0), kmsg.NewPtrListOffsetsRequest()
		fetch.Topics[0].Partitions, fetch.MaxBytes = nil, 20*4*(batchBytes+200)
		list.Version, list.ReplicaID, list.Topics = 7, -1, []kmsg.ListOffsetsRequestTopic{{Topic: "t"}}
		for p := range int32(partitions) {
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, world.ReadRequest("t", p, 2).Topics[0].Partitions[0])
			fetch.Topics[0].Partitions[p].PartitionMaxBytes = 4 * (batchBytes + 200)
			list.Topics[0].Partitions = append(list.Topics[0].Partitions,
				kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: 1001 + int64(p%4)})
		}
		for i, p := range cold(fetch).(*kmsg.FetchResponse).Topics[0].Partitions {
			if n := len(p.RecordBatches) / batchBytes; p.Partition != int32(i) || i < 20 && n != 4 || i >= 20 && n != 0 {
				t.Errorf("place %d has %d batches of partition %d", i, n, p.Partition)
			}
		}
		// Each partition also costs a few small reads to find its position.
		if read.Load() > int64(fetch.MaxBytes)+partitions*64<<10 {
			t.Errorf("%d bytes were read for a response of %d", read.Load(), fetch.MaxBytes)
		}
		for i, p := range cold(list).(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
			if p.Partition != int32(i) || p.Offset != int64(1+i%4) {
				t.Errorf("place %d has offset %d of partition %d", i, p.Offset, p.Partition)
			}
		}
	})
}
