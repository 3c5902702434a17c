package cases

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// withColdTopic runs test on one broker. The closed segments of both partitions of the topic "old" are only in the
// store, for the partition of the new volume. Batch i of each partition has the timestamp i+1.
func withColdTopic(t *testing.T, test func(t *testing.T, c *world.Cluster, k *world.Client)) {
	world.Simulate(t, world.Options{Brokers: 1, Settings: []string{"log.segment.bytes=2000000"}}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("old", 2)
		for i := range int32(12) {
			k.Produce("old", i%2, fixture.BuildBatch(-1, -1, -1, 1, int64(i/2+1), 900_000))
		}
		if err := volume.Grow(t.Context(), c.Store, 1, 2); err != nil {
			t.Fatal(err)
		}
		world.Elapse(15 * time.Second)
		test(t, c, k)
	})
}

// failDataReads makes the reads of file data fail with err, and counts them.
func failDataReads(c *world.Cluster, err error) *atomic.Int32 {
	reads := new(atomic.Int32)
	c.OnStore(func(r world.StoreRequest) error {
		if r.Op != "get" || !strings.Contains(r.Name, "data/") {
			return nil
		}
		reads.Add(1)
		return err
	})
	return reads
}

func TestLookupByTimeEndsWithItsRequest(t *testing.T) {
	for _, timestamp := range []int64{2, 4, -3} { // the first segment, a later one, and the largest timestamp
		withColdTopic(t, func(t *testing.T, c *world.Cluster, k *world.Client) {
			reads := failDataReads(c, objects.ErrRefused)
			k.Timeout = 500 * time.Millisecond
			for p := range int32(2) {
				req, part := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
				part.Partition, part.Timestamp = p, timestamp
				req.Version, req.ReplicaID = 7, -1
				req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "old", Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
				_, _ = k.At(1, req) // the client gives up
			}
			world.Elapse(time.Second)
			if reads.Swap(0) == 0 {
				t.Fatalf("timestamp %d: no lookup needed the store", timestamp)
			}
			if world.Elapse(10 * time.Second); reads.Load() > 0 {
				t.Errorf("timestamp %d: %d reads after the client has gone", timestamp, reads.Load())
			}
			if lines := c.Logged("level=ERROR"); len(lines) > 0 {
				t.Errorf("timestamp %d: %s", timestamp, lines)
			}
		})
	}
}

// TestHangingObjectFailsBeforeClientTimesOut matters because a fetch that times out also returns nothing for its other
// partitions.
func TestHangingObjectFailsBeforeClientTimesOut(t *testing.T) {
	for _, timeout := range []time.Duration{10 * time.Second, 30 * time.Second} {
		withColdTopic(t, func(t *testing.T, c *world.Cluster, k *world.Client) {
			for p := range int32(2) {
				k.Must(world.ToBroker(1), world.ReadRequest("old", p, 0)) // so that the next read is large
			}
			failDataReads(c, world.ErrHangs)
			k.Timeout = timeout
			for round := range 4 {
				var err error
				for p := range int32(2) {
					_, result := k.At(1, world.ReadRequest("old", p, 1))
					err = errors.Join(err, result)
				}
				if round > 0 && !errors.Is(err, kerr.KafkaStorageError) {
					t.Fatalf("timeout %v, round %d: %v", timeout, round, err)
				}
				world.Elapse(6 * time.Second)
			}
			c.OnStore(nil)
			for p := range int32(2) {
				k.Must(world.ToBroker(1), world.ReadRequest("old", p, 1))
			}
		})
	}
}

func TestSplitWaitsUntilChildrenAreAllowed(t *testing.T) {
	for _, op := range []string{"create", "get"} {
		world.Simulate(t, world.Options{Brokers: 1, Settings: []string{"http.listener=HOST:9464"}}, func(t *testing.T, c *world.Cluster) {
			c.Client().CreateTopic("t", 2)
			failRequests(c, func(r world.StoreRequest) bool { return r.Op == op && strings.HasPrefix(r.Name, "v/") })
			if err := volume.Grow(t.Context(), c.Store, 1, 2); err != nil {
				t.Fatal(err)
			}
			for range 60 {
				world.Elapse(time.Second)
				if status, page := consolePage(c, 1, "", "/readyz"); status != http.StatusOK {
					t.Fatalf("refused %s: /readyz: %d %s", op, status, page)
				}
			}
			awaitWrites(c, time.Second)
			awaitLogged(c, time.Second, "failed to split a volume", 1)
			c.OnStore(nil)
			awaitLogged(c, 20*time.Second, "volumes=2 paused", 1)
			awaitWrites(c, 10*time.Second)
		})
	}
}

// TestRejectedQueueChangeHasNoEffect has a dead letter wait in another volume than that of the coordinator.
func TestRejectedQueueChangeHasNoEffect(t *testing.T) {
	withQueuePair(t, 1, func(x volumePair, q *ledger.QueueClient) {
		letters := q.DeadLetters("dlq.jobs", 1)
		q.Run(letters.Use, q.Join, q.Fill)
		k := q.Consumer(x.far.Index)
		k.Mixed = true
		q.Run(k.Hold, k.Acknowledge)
		world.Elapse(2 * time.Minute) // The member expires.
		reject := func(want error) {
			for _, req := range []kmsg.Request{
				q.ResetRequest(func(int32) int64 { return 1000 }),
				&kmsg.DeleteShareGroupOffsetsRequest{GroupID: q.Group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: q.Topic.Name}}},
				&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{q.Group}},
			} {
				if _, err := q.Try(world.ToGroup(q.Group), req); !errors.Is(err, want) {
					x.C.T.Errorf("%s: got %v, want %v", kmsg.NameForKey(req.Key()), err, want)
				}
			}
		}
		reject(kerr.PolicyViolation)
		x.C.OnCall(func(call world.PeerCall) peers.Fault { return peers.Fault{LoseRequest: call.Name == "share-summaries"} })
		reject(kerr.CoordinatorLoadInProgress)
		x.C.OnCall(func(world.PeerCall) peers.Fault { return peers.Fault{} })
		q.Run(letters.Create, letters.CheckConfirmed, q.Join, q.Work, q.Drain, letters.CheckAll)
	})
}

func TestOffsetsOfAllVolumesAreLoggedBeforeTheirTopicIsDeleted(t *testing.T) {
	withQueuePair(t, 2, func(x volumePair, q *ledger.QueueClient) {
		q.Run(q.Reset)
		groups := []string{ledger.NameInShard("a-", 0, 2), ledger.NameInShard("b-", 1, 2)}
		for i, group := range groups {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Version, req.Group, req.Generation = 8, group, -1
			req.Topics = []kmsg.OffsetCommitRequestTopic{
				{Topic: q.Topic.Name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(70 + i)}}},
			}
			q.Must(world.ToGroup(group), req)
		}
		q.Must(world.ToBroker(2), &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"__consumer_offsets"}})
		for _, offset := range []int{70, 71, 2} {
			if want := fmt.Sprintf("offsets=%s,0,%d", q.Topic.Name, offset); len(x.C.Logged(want)) != 1 {
				x.C.T.Errorf("want one line with %s in %q", want, x.C.Logged("before a deletion"))
			}
		}
	})
}
