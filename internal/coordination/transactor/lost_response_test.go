package transactor

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/txn"
)

// TestLostResponse checks that a producer that missed the response to its commit can recover with InitProducerId, as
// franz-go does. It also covers an exhausted epoch, and a broker restart with and without the cold store.
func TestLostResponse(t *testing.T) {
	for name, epoch := range map[string]int16{"any epoch": 5, "last but one": math.MaxInt16 - 2, "last": math.MaxInt16 - 1} {
		for _, stop := range []string{"no", "clean", "log alone"} {
			t.Run(name+", stop "+stop, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fs, issued := disk.NewMem(), &blocks{}
					w := must(openWorld(fs, issued))
					who := must(w.c.Init(t.Context(), "x", noProducer, timeoutMillis))
					who.Epoch = epoch
					l := must(w.c.acquire(t.Context(), "x"))
					jump := *l.state
					jump.Epoch = epoch
					must(l.write(&jump))
					l.release()
					if err := w.write("x", who, 0, 0); err != nil {
						t.Fatal(err)
					}
					lost := must(w.c.End(t.Context(), "x", who, txn.VersionBumps, true)).Next
					pass(time.Second)
					if stop != "no" {
						if err := w.close(); err != nil {
							t.Fatal(err)
						}
						if stop == "log alone" {
							if err := fs.RemoveAll(storeDir); err != nil {
								t.Fatal(err)
							}
						}
						w = must(openWorld(fs, issued))
					}
					for range 2 { // the InitProducerId response may be lost too
						if got, err := w.c.Init(t.Context(), "x", who, timeoutMillis); err != nil || got != lost {
							t.Errorf("got %+v, %v, want %+v", got, err, lost)
						}
					}
					if err := w.close(); err != nil {
						t.Fatal(err)
					}
				})
			})
		}
	}
}

// TestStateInColdStore checks that the cold store keeps the fields that log records may lack, and that a wrong
// LastEpoch stored by earlier versions is corrected on reading.
func TestStateInColdStore(t *testing.T) {
	state := &txn.Txn{ProducerID: 100, PreviousID: 1, NextID: -1, LastEpoch: math.MaxInt16 - 1, State: txn.Empty, TimeoutMillis: 1, StartMillis: -1, UpdateMillis: 2}
	if got := must(parseCold(coldValue(state))); got.PreviousID != 1 || got.LastEpoch != state.LastEpoch {
		t.Errorf("got %+v, want %+v", got, state)
	}
	earlier := *state
	earlier.State, earlier.Version, earlier.LastEpoch = txn.CompleteCommit, txn.VersionBumps, math.MaxInt16
	if got := must(parseCold(coldValue(&earlier))); got.LastEpoch != math.MaxInt16-1 {
		t.Errorf("epoch %d is that of the markers, not of the producer", got.LastEpoch)
	}
}
