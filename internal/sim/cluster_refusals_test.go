package sim

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// withColdTopic runs test on one broker. The closed segments of both partitions of the topic "old" are only in the
// store, for the partition of the new volume. Batch i of each partition has the timestamp i+1.
func withColdTopic(t *testing.T, test func(t *testing.T, c *simCluster, k *simClient)) {
	simulate(t, simOptions{brokers: 1, settings: []string{"log.segment.bytes=2000000"}}, func(t *testing.T, c *simCluster) {
		k := c.client()
		k.createTopic("old", 2)
		for i := range int32(12) {
			k.produce("old", i%2, buildBatch(-1, -1, -1, 1, int64(i/2+1), 900_000))
		}
		if err := volume.Grow(t.Context(), c.store, 1, 2); err != nil {
			t.Fatal(err)
		}
		elapse(15 * time.Second)
		test(t, c, k)
	})
}

// failDataReads makes the reads of file data fail with err, and counts them.
func failDataReads(c *simCluster, err error) *atomic.Int32 {
	reads := new(atomic.Int32)
	c.onStore(func(r storeRequest) error {
		if r.op != "get" || !strings.Contains(r.name, "data/") {
			return nil
		}
		reads.Add(1)
		return err
	})
	return reads
}

func TestLookupByTimeEndsWithItsRequest(t *testing.T) {
	for _, timestamp := range []int64{2, 4, -3} { // the first segment, a later one, and the largest timestamp
		withColdTopic(t, func(t *testing.T, c *simCluster, k *simClient) {
			reads := failDataReads(c, objects.ErrRefused)
			k.timeout = 500 * time.Millisecond
			for p := range int32(2) {
				req, part := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
				part.Partition, part.Timestamp = p, timestamp
				req.Version, req.ReplicaID = 7, -1
				req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "old", Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
				_, _ = k.at(1, req) // the client gives up
			}
			elapse(time.Second)
			if reads.Swap(0) == 0 {
				t.Fatalf("timestamp %d: no lookup needed the store", timestamp)
			}
			if elapse(10 * time.Second); reads.Load() > 0 {
				t.Errorf("timestamp %d: %d reads after the client has gone", timestamp, reads.Load())
			}
			if lines := c.logged("level=ERROR"); len(lines) > 0 {
				t.Errorf("timestamp %d: %s", timestamp, lines)
			}
		})
	}
}

// TestHangingObjectFailsBeforeClientTimesOut matters because a fetch that times out also returns nothing for its other
// partitions.
func TestHangingObjectFailsBeforeClientTimesOut(t *testing.T) {
	for _, timeout := range []time.Duration{10 * time.Second, 30 * time.Second} {
		withColdTopic(t, func(t *testing.T, c *simCluster, k *simClient) {
			for p := range int32(2) {
				k.must(toBroker(1), readRequest("old", p, 0)) // so that the next read is large
			}
			failDataReads(c, errHangs)
			k.timeout = timeout
			for round := range 4 {
				var err error
				for p := range int32(2) {
					_, result := k.at(1, readRequest("old", p, 1))
					err = errors.Join(err, result)
				}
				if round > 0 && !errors.Is(err, kerr.KafkaStorageError) {
					t.Fatalf("timeout %v, round %d: %v", timeout, round, err)
				}
				elapse(6 * time.Second)
			}
			c.onStore(nil)
			for p := range int32(2) {
				k.must(toBroker(1), readRequest("old", p, 1))
			}
		})
	}
}

func TestSplitWaitsUntilChildrenAreAllowed(t *testing.T) {
	for _, op := range []string{"create", "get"} {
		simulate(t, simOptions{brokers: 1, settings: []string{"http.listener=HOST:9464"}}, func(t *testing.T, c *simCluster) {
			c.client().createTopic("t", 2)
			failRequests(c, func(r storeRequest) bool { return r.op == op && strings.HasPrefix(r.name, "v/") })
			if err := volume.Grow(t.Context(), c.store, 1, 2); err != nil {
				t.Fatal(err)
			}
			for range 60 {
				elapse(time.Second)
				if status, page := consolePage(c, 1, "", "/readyz"); status != http.StatusOK {
					t.Fatalf("refused %s: /readyz: %d %s", op, status, page)
				}
			}
			awaitWrites(c, time.Second)
			awaitLogged(c, time.Second, "failed to split a volume", 1)
			c.onStore(nil)
			awaitLogged(c, 20*time.Second, "volumes=2 paused", 1)
			awaitWrites(c, 10*time.Second)
		})
	}
}
