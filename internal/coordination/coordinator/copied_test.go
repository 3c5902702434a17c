package coordinator

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// copyingT0 implements Options.CopyOf.
func copyingT0(topic string) TopicCopy { return TopicCopy{Running: topic == "t0"} }

// advanceTo advances partition 0 of t0, and checks the error.
func advanceTo(t *testing.T, w *world, id string, offset int64, want error) {
	t.Helper()
	if err := w.c.AdvanceOffsets(t.Context(), id, []CopiedOffset{{Topic: "t0", Offset: offset}}); !errors.Is(err, want) {
		t.Fatalf("advancing to %d: got %v, want %v", offset, err, want)
	}
}

func TestAdvanceOffsets(t *testing.T) {
	inWorld(t, worldOptions{copyOf: copyingT0, maxBytes: 200 << 10, noTopic: true}, func(t *testing.T, w *world) {
		w.newPartitions(1) // The shards are not loaded, and the records do not fit into one batch.
		id, large := strings.Repeat("g", 30_000), make([]byte, 30_000)
		err := w.c.AdvanceOffsets(t.Context(), id, []CopiedOffset{
			{"t0", 0, 0, large}, {"t0", 1, 5, large}, {"t0", 2, 6, large}, {"t0", 3, 7, large}, {"t0", 3, 2, nil}, {"t0", 1, 4, nil},
			{"t0", 4, 1, nil}, {"t1", 0, 1, nil}, {"unknown", 0, 1, nil},
		})
		if err != nil {
			t.Fatal(err)
		}
		for partition, want := range []int64{0, 5, 6, 7, -1} {
			wantOffset(t, w, id, "t0", int32(partition), want)
		}
		wantOffset(t, w, id, "t1", 0, -1)

		advanceTo(t, w, "g", 9, nil)
		w.names.set("t0", [16]byte{1}) // The offset of a deleted topic does not apply to its successor.
		advanceTo(t, w, "g", 3, nil)
		wantOffset(t, w, "g", "t0", 0, 3)
		synctest.Wait()
		wantNothingLive(t, w)
	})
}

func TestAdvanceOffsetsYieldsToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := mustOpen(t, slowDisk{newMem()}, worldOptions{copyOf: copyingT0})
		defer w.close()
		mustCommit(t, w, simple("g", "t0", 0, 1))
		w.startCommit(simple("g", "t0", 0, 10)) // not durable yet
		advanceTo(t, w, "g", 5, nil)
		wantOffset(t, w, "g", "t0", 0, 10)

		committed, _ := w.startTxnCommit(by(7, simple("g", "t0", 0, 30)), 1)
		advanceTo(t, w, "g", 20, ErrGroupInUse)
		<-committed.done
		advanceTo(t, w, "g", 20, ErrGroupInUse)
		mustEnd(t, w, 7, "g", true)
		wantOffset(t, w, "g", "t0", 0, 30)

		member, _ := mustJoin(t, w, "g")
		advanceTo(t, w, "g", 40, ErrGroupInUse)
		wantOffset(t, w, "g", "t0", 0, 30)
		w.leave("g", member)
		advanceTo(t, w, "g", 40, nil)
		wantOffset(t, w, "g", "t0", 0, 40)
	})
}

func TestCopiedOffsetsExpireAfterTheCopy(t *testing.T) {
	var state atomic.Pointer[TopicCopy]
	state.Store(&TopicCopy{Running: true})
	inWorld(t, worldOptions{copyOf: func(string) TopicCopy { return *state.Load() }}, func(t *testing.T, w *world) {
		advanceTo(t, w, "g", 5, nil)
		<-time.After(3*retention + retention/2)
		state.Store(&TopicCopy{Ended: time.Now()})
		advanceTo(t, w, "g", 6, nil)
		<-time.After(retention - time.Minute)
		wantOffset(t, w, "g", "t0", 0, 5)
		<-time.After(2 * checkAfter)
		wantOffset(t, w, "g", "t0", 0, -1)
	})
}
