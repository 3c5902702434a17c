package transactor

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/coldstate"
)

// TestListOfNewID checks that List and WhileIdle see a new id as soon as its record is durable, before it reaches the
// cold store.
func TestListOfNewID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := New(w.c.opts) // never started, so nothing reaches the cold store
		defer c.cancel()
		list := func() (ids []string) {
			err := c.List(t.Context(), func(id string, _ *txn.Txn) error { ids = append(ids, id); return nil })
			if err != nil {
				t.Error(err)
			}
			return ids
		}
		who, err := c.Init(t.Context(), "new", txn.Producer{ID: -1, Epoch: -1}, timeoutMillis)
		if err != nil {
			t.Fatal(err)
		}
		if got := list(); !slices.Equal(got, []string{"new"}) {
			t.Errorf("listed: %q", got)
		}
		if _, err := c.Add(t.Context(), "new", who, txn.VersionBumps, []txn.Partition{{Topic: "a", Index: 0}}); err != nil {
			t.Fatal(err)
		}
		if err := c.WhileIdle(t.Context(), func() {}); !errors.Is(err, ErrInProgress) {
			t.Errorf("idle: %v", err)
		}
	})
}

// TestFencedAfterAbort checks that if Init aborts a transaction and then rejects the producer, the abort is complete
// when Init returns.
func TestFencedAfterAbort(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		who, err := w.c.Init(t.Context(), "x", txn.Producer{ID: -1, Epoch: -1}, timeoutMillis)
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			if err := w.write("x", who, 0, 0); err != nil {
				t.Fatal(err)
			}
			if _, err := w.c.Init(t.Context(), "x", txn.Producer{ID: who.ID, Epoch: who.Epoch + 5}, timeoutMillis); !errors.Is(err, kerr.ProducerFenced) {
				t.Errorf("a later epoch than the last: %v", err)
			}
			now, err := w.c.Describe(t.Context(), "x")
			if err != nil || now.State != txn.CompleteAbort {
				t.Fatalf("after Init returned: %+v, %v", now, err)
			}
			who.Epoch = now.Epoch
		}
	})
}

// TestWhileIdleWithUnreadableState checks that __transaction_state can be deleted even if it cannot be loaded.
func TestWhileIdleWithUnreadableState(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o := w.c.opts
		var err error
		if o.Store, err = openCold(w.fs, "/d/closed", coldstate.MemoryBytesMin, w.m.Groups.Cold); err != nil {
			t.Fatal(err)
		}
		if err := o.Store.Close(); err != nil {
			t.Fatal(err)
		}
		c := New(o)
		defer c.cancel()
		done := false
		if err := c.WhileIdle(t.Context(), func() { done = true }); err != nil || !done {
			t.Errorf("%v, deleted %v", err, done)
		}
	})
}

// TestDescribeAfterFailedWrite checks that Describe does not return a state whose record failed to sync.
func TestDescribeAfterFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := disk.NewFaults()
		w, err := openWorld(disk.NewFaulty(disk.NewMem(), faults), new(blocks))
		if err != nil {
			t.Fatal(err)
		}
		c := New(w.c.opts) // never started, so its records remain pending
		defer c.cancel()
		who, err := c.Init(t.Context(), "x", txn.Producer{ID: -1, Epoch: -1}, timeoutMillis)
		if err != nil {
			t.Fatal(err)
		}
		faults.Add(disk.Fault{Ops: disk.OpSync | disk.OpSyncFS, Times: disk.Forever})
		if _, err := c.Add(t.Context(), "x", who, txn.VersionBumps, []txn.Partition{{Topic: "a"}}); !errors.Is(err, kerr.CoordinatorNotAvailable) {
			t.Errorf("added: %v", err)
		}
		if now, err := c.Describe(t.Context(), "x"); err != nil || now.State != txn.Empty {
			t.Errorf("described: %+v, %v", now, err)
		}
		_ = w.close()
	})
}
