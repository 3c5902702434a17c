package transactor

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/partition"
)

// TestReplacedWhileWaiting checks that a request does not get stale state if the topic is recreated while it waits for
// the per-id lock.
func TestReplacedWhileWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := must(openWorld(disk.NewMem(), &blocks{}))
		must(w.c.Init(t.Context(), "x", noProducer, timeoutMillis))
		first := must(w.c.acquire(t.Context(), "x"))
		waited := make(chan error)
		go func() {
			l, err := w.c.acquire(t.Context(), "x")
			if err == nil {
				l.release()
			}
			waited <- err
		}()
		synctest.Wait()
		at := txn.Partition{Topic: Topic, Index: partition.ForName("x", statePartitions)}
		w.add(Topic, at.Index, 100) // replace the partition
		if _, _, err := w.c.shard(t.Context(), "x"); !errors.Is(err, kerr.NotCoordinator) {
			t.Errorf("after the topic was replaced: %v", err)
		}
		first.release()
		if err := <-waited; !errors.Is(err, kerr.NotCoordinator) {
			t.Errorf("got %v, want %v", err, kerr.NotCoordinator)
		}
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
	})
}

// A transaction lists its partitions by name. So a topic that is recreated before the transaction ends gets the marker,
// as in Kafka 4.4.0.
func TestMarkerReachesRecreatedTopic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		who := must(w.c.Init(t.Context(), "x", noProducer, timeoutMillis))
		if err := w.write("x", who, 0, 0); err != nil {
			t.Fatal(err)
		}
		if err := w.part(txn.Partition{Topic: "a"}).Delete(); err != nil {
			t.Fatal(err)
		}
		w.add("a", 0, 100)
		if err := w.part(txn.Partition{Topic: "a"}).Load(t.Context()); err != nil {
			t.Fatal(err)
		}
		must(w.c.End(t.Context(), "x", who, txn.VersionBumps, true))
		synctest.Wait()
		log := must(w.part(txn.Partition{Topic: "a"}).Backlog(t.Context(), 0, partition.Search{}, false))
		if log.End != 1 {
			t.Errorf("the new partition ends at %d, want 1", log.End)
		}
	})
}
