package coordinator

import (
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/producer"
)

// TestTxnCommitAllowed checks how TxnOffsetCommit validates members and generations. The expected codes are those of
// Apache Kafka 4.3.1.
func TestTxnCommitAllowed(t *testing.T) {
	inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
		classic, generation := mustJoin(t, w, "classic")
		consumer := w.beat("consumer", "m", 0, 2, 0)
		if consumer.ErrorCode != 0 {
			t.Fatal(consumer.ErrorCode)
		}
		for _, c := range []struct {
			name, group, member string
			generation          int32
			want                *kerr.Error
		}{
			{"a member", "classic", classic, generation, nil},
			{"no member", "classic", "", -1, nil},
			{"a later generation", "classic", classic, generation + 1, kerr.IllegalGeneration},
			{"an earlier generation", "classic", classic, generation - 1, kerr.IllegalGeneration},
			{"another member", "classic", "nobody", generation, kerr.UnknownMemberID},
			{"a generation without a member", "classic", "", generation, kerr.UnknownMemberID},
			{"a member of a consumer group", "consumer", "m", consumer.MemberEpoch, nil},
			{"no member in a consumer group", "consumer", "", -1, nil},
			{"a later epoch", "consumer", "m", consumer.MemberEpoch + 1, kerr.IllegalGeneration},
			{"an earlier epoch", "consumer", "m", consumer.MemberEpoch - 1, kerr.IllegalGeneration},
			{"another member of a consumer group", "consumer", "nobody", consumer.MemberEpoch, kerr.UnknownMemberID},
			{"a generation without a group", "none", "m", 1, kerr.IllegalGeneration},
			{"the first generation without a group", "none", "", 0, kerr.IllegalGeneration},
			{"an empty name", "", "", -1, kerr.InvalidGroupID},
		} {
			m := by(1, simple(c.group, "t0", 0, 1))
			m.member, m.generation, m.id = c.member, c.generation, topicID("t0")
			want := int16(0)
			if c.want != nil {
				want = c.want.Code
			}
			if got := w.txnCommit(m); got != want {
				t.Errorf("%s: code %d, want %d", c.name, got, want)
			}
		}
	})
}

// TestTxnRejected checks that a fenced producer, an unknown topic and oversized metadata each get the right error and
// change nothing.
func TestTxnRejected(t *testing.T) {
	inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
		m := by(1, simple("g", "t0", 0, 1))
		m.epoch = 1
		mustTxnCommit(t, w, m)
		if err := w.end(1, 1, "g", true); err != nil {
			t.Fatal(err)
		}
		m.epoch, m.offset = 0, 2
		if got := w.txnCommit(m); got != kerr.InvalidProducerEpoch.Code {
			t.Errorf("an old epoch: code %d", got)
		}
		if err := w.end(1, 0, "g", true); !errors.Is(err, producer.ErrInvalidProducerEpoch) {
			t.Errorf("a marker of an old epoch: %v", err)
		}
		if got := w.txnCommit(by(2, simple("g", "gone", 0, 1))); got != kerr.UnknownTopicOrPartition.Code {
			t.Errorf("a topic that is gone: code %d", got)
		}
		m = by(2, simple("g", "t0", 0, 3))
		m.metadata = string(make([]byte, 5000))
		if got := w.txnCommit(m); got != kerr.OffsetMetadataTooLarge.Code {
			t.Errorf("large metadata: code %d", got)
		}
		wantStable(t, w, "g", "t0", 0, "1")
		w.deleteTopic(t)
		if err := w.end(1, 1, "g", true); !errors.Is(err, partition.ErrDeleted) {
			t.Errorf("a marker without a topic: %v", err)
		}
	})
}

// TestPendingOffsetsKeepGroups checks that neither a group nor its offsets expire while it has pending offsets in an
// open transaction. After the transaction completes, the group expires normally.
func TestPendingOffsetsKeepGroups(t *testing.T) {
	for _, commit := range []bool{false, true} {
		inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
			mustTxnCommit(t, w, by(1, simple("pending", "t0", 0, 1)))
			mustCommit(t, w, simple("both", "t0", 0, 1))
			mustTxnCommit(t, w, by(2, simple("both", "t0", 1, 1)))
			mustCommit(t, w, simple("plain", "t0", 0, 1))
			pauseFor(2 * retention)
			if got := w.listed(t); len(got) != 2 || got["pending"] != "Empty classic" || got["both"] != "Empty classic" {
				t.Errorf("groups with pending offsets: %v", got)
			}
			wantOffset(t, w, "both", "t0", 0, 1)
			mustEnd(t, w, 1, "pending", commit)
			mustEnd(t, w, 2, "both", commit)
			if commit {
				wantOffset(t, w, "pending", "t0", 0, 1)
				wantOffset(t, w, "both", "t0", 1, 1)
			}
			pauseFor(2 * checkAfter)
			if got := w.listed(t); len(got) != 0 {
				t.Errorf("after the transactions: %v", got)
			}
			pauseFor(checkAfter)
			if n := w.dueEntries(t); n != 0 {
				t.Errorf("%d entries for no group", n)
			}
			wantNothingPending(t, w)
		})
	}
}

// wantNothingPending checks that the store contains no pending transactional offsets.
func wantNothingPending(t *testing.T, w *world) {
	t.Helper()
	for _, p := range w.parts {
		for _, space := range []byte{spacePending, spaceTxn} {
			if some, err := hasEntry(w.store, p.Num(), []byte{space}); some || err != nil {
				t.Errorf("partition number %d has entries under %c: %t %v", p.Num(), space, some, err)
			}
		}
	}
}

// TestDeletedDuringTransaction checks that a commit marker does not restore offsets that were deleted during the
// transaction.
func TestDeletedDuringTransaction(t *testing.T) {
	inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
		for i, id := range []string{"group", "offset", "topic"} {
			m := by(int64(i), simple(id, "t1", 0, 1))
			m.id = topicID("t1")
			mustTxnCommit(t, w, m)
		}
		later := simple("topic", "t1", 1, 5) // an offset for the recreated topic
		mustTxnCommit(t, w, by(2, simple("topic", "t1", 1, 4)))
		if out, err := w.c.DeleteGroups(t.Context(), []string{"group"}); err != nil || out[0].ErrorCode != 0 {
			t.Fatal(out, err)
		}
		if r, err := w.c.DeleteOffsets(t.Context(), deleteRequest("offset", "t1")); err != nil || r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatal(r, err)
		}
		w.deleteTopicNamed("t1", topicID("t1"))
		w.names.set("t1", topicID("later"))
		later.id = topicID("later")
		mustCommit(t, w, later)
		pauseFor(time.Minute)
		for i, id := range []string{"group", "offset", "topic"} {
			wantStable(t, w, id, "t1", 0, "-1")
			mustEnd(t, w, int64(i), id, true)
			wantStable(t, w, id, "t1", 0, "-1")
		}
		wantStable(t, w, "topic", "t1", 1, "5")
		wantNothingPending(t, w)
		if got := w.listed(t); len(got) != 1 {
			t.Errorf("listed: %v", got)
		}
	})
}

// TestTxnAfterKill simulates a crash after each step of several transactions, with and without flushing the cold store
// first, and then runs the remaining steps.
func TestTxnAfterKill(t *testing.T) {
	steps := []func(*testing.T, *world){
		func(t *testing.T, w *world) { mustTxnCommit(t, w, by(1, simple("g", "t0", 0, 1))) },
		func(t *testing.T, w *world) { mustTxnCommit(t, w, by(1, simple("g", "t0", 1, 2))) },
		func(t *testing.T, w *world) { mustCommit(t, w, simple("g", "t0", 1, 9)) },
		func(t *testing.T, w *world) { mustTxnCommit(t, w, by(2, simple("g", "t0", 2, 3))) },
		func(t *testing.T, w *world) { mustEnd(t, w, 1, "g", true) },
		func(t *testing.T, w *world) { mustEnd(t, w, 2, "g", false) },
		func(t *testing.T, w *world) { mustTxnCommit(t, w, by(1, simple("g", "t0", 3, 4))) },
	}
	for killed := range steps {
		for _, flushed := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				mem := disk.NewMem()
				w := mustOpen(t, mem, worldOptions{partitions: 1})
				for i, step := range steps {
					step(t, w)
					if i != killed {
						continue
					}
					if flushed {
						if err := w.store.Flush(); err != nil {
							t.Fatal(err)
						}
					}
					left := mem.CrashClone(0, 1)
					if err := w.close(); err != nil {
						t.Fatal(err)
					}
					w = mustOpen(t, left, worldOptions{partitions: 1, unclean: true})
				}
				if got, want := w.stable(t, "g", "t0", 0, 1, 2, 3), "t0:0=1 t0:1=9 t0:2=-1 t0:3="+unstable; got != want {
					t.Errorf("killed after step %d, flushed %t: %s, want %s", killed, flushed, got, want)
				}
				if err := w.close(); err != nil {
					t.Fatal(err)
				}
			})
		}
	}
}

// TestLogLosesTransaction covers a cold store that is ahead of the log because the disk lost records. Pending offsets
// from the lost records must be dropped, and new commits must take effect although their log positions are lower.
func TestLogLosesTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		w := mustOpen(t, mem, worldOptions{partitions: 1, lazy: true})
		for i := range int64(10) {
			mustTxnCommit(t, w, by(1, simple("g", "t0", 0, i)))
			mustCommit(t, w, simple("g", "t0", 1, i))
		}
		if err := w.store.Flush(); err != nil {
			t.Fatal(err)
		}
		left := mem.CrashClone(0, 1)
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
		w = mustOpen(t, left, worldOptions{partitions: 1, unclean: true})
		if got, want := w.stable(t, "g", "t0", 0, 1), "t0:0=-1 t0:1=9"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		mustTxnCommit(t, w, by(2, simple("g", "t0", 1, 77)))
		mustEnd(t, w, 2, "g", true)
		wantStable(t, w, "g", "t0", 1, "77")
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
	})
}

// TestPendingOffsetsOnDisk checks that the pending offsets of open transactions are kept on disk. Committing 20,000 or
// more of them may grow the Go heap by at most 4 MiB.
func TestPendingOffsetsOnDisk(t *testing.T) {
	longtest.Slow(t)
	const perCommit, growthMax = 1000, 4 << 20
	commits := longtest.Or(20, 200)
	w, err := openWorld(disk.OS(), worldOptions{partitions: 1, dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	waitLoaded(w)
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	for i := range commits {
		m := by(1, simple("g", "t0", int32(i*perCommit), 1))
		m.metadata = string(make([]byte, 100))
		f, resp := w.startTxnCommit(m, perCommit)
		if _, err := f.Wait(t.Context()); err != nil || resp.Topics[0].Partitions[perCommit-1].ErrorCode != 0 {
			t.Fatal(err, resp.Topics[0].Partitions[perCommit-1].ErrorCode)
		}
	}
	after := heap()
	t.Logf("%d pending offsets: the heap went from %d to %d bytes", commits*perCommit, before, after)
	if after > before+growthMax {
		t.Errorf("%d pending offsets take %d bytes of memory, at most %d", commits*perCommit, after-before, growthMax)
	}
	mustEnd(t, w, 1, "g", true)
	last := int32(commits*perCommit - 1)
	wantOffset(t, w, "g", "t0", last, perCommit)
	wantNothingPending(t, w)
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}
