package transactor

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// decided reports whether the partition has no open transaction.
func decided(p *partition.Partition) bool {
	s := must(p.State(context.Background()))
	return s.Stable == s.HighWatermark
}

// TestUnwritablePartition checks that a partition that rejects markers blocks neither other partitions nor other
// transactions, and delays requests by at most lockWaitMax. The transaction must complete once the partition recovers.
func TestUnwritablePartition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		closed := must(seglog.OpenStore(seglog.Options{FS: w.fs, Dir: "/closed", FreeBytesMin: -1, Metrics: w.m.Log}))
		if err := closed.Close(); err != nil {
			t.Fatal(err)
		}
		bad, good, other := txn.Partition{Topic: "a", Index: 0}, txn.Partition{Topic: "a", Index: 1}, txn.Partition{Topic: "a", Index: 2}
		healthy := w.parts[bad]
		w.swap(bad, partition.New(partition.Options{
			Topic: "a", Num: 99, Logs: closed, Producers: w.pids, Metrics: w.m.Partitions, Settings: healthy.Settings(),
		}))
		ctx := context.Background()
		x, y := must(w.c.Init(ctx, "x", noProducer, timeoutMillis)), must(w.c.Init(ctx, "y", noProducer, timeoutMillis))
		z := must(w.c.Init(ctx, "z", noProducer, timeoutMillis/4)) // z times out first
		must(w.c.Add(ctx, "x", x, txn.VersionBumps, []txn.Partition{bad}))
		must(w.c.Add(ctx, "z", z, txn.VersionBumps, []txn.Partition{bad}))
		if err := errors.Join(w.write("x", x, 1, 0), w.write("y", y, 2, 0)); err != nil {
			t.Fatal(err)
		}
		if _, err := w.c.End(ctx, "x", x, txn.VersionBumps, true); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		if !decided(w.parts[good]) {
			t.Error("a partition waits for another one")
		}
		pass(timeoutMillis*time.Millisecond + 3*checkInterval)
		if !decided(w.parts[other]) {
			t.Error("the timeout of one transaction waits for another one")
		}
		began := time.Now()
		if _, err := w.c.Init(ctx, "x", noProducer, timeoutMillis); !errors.Is(err, kerr.ConcurrentTransactions) || time.Since(began) > lockWaitMax {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		if got := must(w.c.Describe(ctx, "x")); len(got.Partitions) != 1 || got.Partitions[0] != bad {
			t.Errorf("markers are written for %v again and again", got.Partitions)
		}
		synctest.Wait()
		w.swap(bad, healthy)
		pass(2 * checkInterval)
		if got := must(w.c.Describe(ctx, "x")); got.State != txn.CompleteCommit {
			t.Errorf("got %s, want the transaction to be complete", got.State)
		}
	})
}

// TestMarkerOfHigherCoordinator checks that later transactions still complete after an administrator wrote a marker
// with a high coordinator epoch.
func TestMarkerOfHigherCoordinator(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, a := context.Background(), txn.Partition{Topic: "a"}
		x := must(w.c.Init(ctx, "x", noProducer, timeoutMillis))
		if err := w.write("x", x, 0, 0); err != nil {
			t.Fatal(err)
		}
		ticket, err := w.c.WriteMarker(ctx, a, x, batch.Marker{CoordinatorEpoch: math.MaxInt32}, 0)
		if err == nil {
			err = w.c.AwaitMarker(ctx, ticket)
		}
		if err != nil {
			t.Fatal(err)
		}
		for sequence := range int32(2) {
			if err := w.write("x", x, 0, 1-sequence); err != nil {
				t.Fatal(err)
			}
			x = must(w.c.End(ctx, "x", x, txn.VersionBumps, true)).Next
			pass(time.Second)
			if !decided(w.parts[a]) {
				t.Fatal("a transaction is open for ever")
			}
		}
	})
}

// TestBeginAfterLostRequest checks that Begin and Verify wait until the record that adds the partition is durable, even
// if the request that wrote the record returned early.
func TestBeginAfterLostRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, a := context.Background(), []txn.Partition{{Topic: "a"}}
		x := must(w.c.Init(ctx, "x", noProducer, timeoutMillis))
		for _, begin := range []func() (func(), error){
			func() (func(), error) { return w.c.Begin(ctx, "x", x, txn.VersionBumps, a) },
			func() (func(), error) { return w.c.Verify(ctx, "x", x, a[0]) },
		} {
			l := must(w.c.acquire(ctx, "x"))
			ticket := must(l.write(must(l.state.Add(x, txn.VersionBumps, a, time.Now().UnixMilli()))))
			l.release()
			end := must(begin())
			select {
			case <-ticket.Done():
			default:
				t.Error("the partition could be written to too early")
			}
			end()
		}
	})
}

// TestSizeOfRecords checks that adding partitions beyond the record size limit fails with a non-retriable error, and
// that a transaction that already exceeds a lowered limit still completes.
func TestSizeOfRecords(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx := context.Background()
		x := must(w.c.Init(ctx, "x", noProducer, timeoutMillis))
		if err := w.write("x", x, 0, 0); err != nil {
			t.Fatal(err)
		}
		for i := range int32(statePartitions) {
			p := w.parts[txn.Partition{Topic: Topic, Index: i}]
			settings := *p.Settings()
			settings.Rules.MaxBytes = 100
			p.SetSettings(&settings)
		}
		if _, err := w.c.Add(ctx, "x", x, txn.VersionBumps, []txn.Partition{{Topic: "a", Index: 1}}); !errors.Is(err, kerr.UnknownServerError) {
			t.Errorf("got %v, want a non-retriable error", err)
		}
		pass(timeoutMillis*time.Millisecond + 2*checkInterval)
		if !decided(w.parts[txn.Partition{Topic: "a"}]) {
			t.Error("the transaction is open for ever")
		}
	})
}
