package statelog

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
)

// TestHost checks that a shard is loaded once, however often it is requested, and that the next request retries a
// failed load.
func TestHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openTopic(t, 4)
		var loaded []int32
		var fail error
		begin := make(chan struct{})
		h := w.host(func(s *Shard) error {
			<-begin
			loaded = append(loaded, s.Index)
			return fail
		}, nil)
		all := h.All()
		for range 3 {
			all[3].Lock()
			if err := h.EnterLocked(all[3]); !errors.Is(err, ErrLoading) {
				t.Errorf("in use before it is loaded: %v", err)
			}
			all[3].Unlock()
			synctest.Wait()
			go h.EnterAll(t.Context())
			synctest.Wait()
		}
		close(begin)
		if p, err := h.Enter(t.Context(), all[3]); p != must(w.partition(3)) || err != nil {
			t.Errorf("entered %v, %v", p, err)
		}
		synctest.Wait()
		if !slices.Equal(loaded, []int32{3, 0, 1, 2}) {
			t.Errorf("loaded %v", loaded)
		}

		w.recreate(1)
		fail = errors.New("damaged")
		for _, want := range []error{ErrGone, ErrLoading, nil} { // the topic was recreated, and its first load fails
			if _, err := h.Enter(t.Context(), all[0]); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			if want != nil && len(loaded) > 4 {
				fail = nil
			}
		}
		h.Close()
		w.recreate(1)
		_, _ = h.Enter(t.Context(), all[0])
		if _, err := h.Enter(t.Context(), all[0]); !errors.Is(err, ErrLoading) || len(loaded) != 6 {
			t.Errorf("after Close: %v, loaded %v", err, loaded)
		}
		w.close(t)
	})
}

// TestHostLost checks that deleting a loaded partition calls Lost, and removes the partition's entries from the cold
// store.
func TestHostLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openTopic(t, 2)
		var lost []int32
		h := w.host(func(*Shard) error { return nil }, func(s *Shard) {
			if s.P == nil {
				t.Error("Lost was called after the partition was cleared")
			}
			lost = append(lost, s.Index)
		})
		p := must(h.Enter(t.Context(), h.All()[1]))
		b := w.store.NewBatch()
		b.PutBytes(p.Num(), []byte("k"), []byte("v"))
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		b.Close()
		w.recreate(0)
		if _, found := h.For("x"); found || len(h.All()) != 0 || len(h.Seen()) != 2 {
			t.Error("a topic that was deleted has shards")
		}
		for _, s := range h.Seen() {
			s.Lock()
			_, _ = h.CheckLocked(s)
			s.Unlock()
		}
		if !slices.Equal(lost, []int32{1}) {
			t.Errorf("lost %v, want the one that was in use", lost)
		}
		h.Close()
		if _, found, err := w.store.GetBytes(p.Num(), []byte("k"), nil); found || err != nil {
			t.Errorf("its view is still there: %v", err)
		}
		w.close(t)
	})
}

// TestLostOnFullDisk checks that a request for a deleted topic does not block while a full disk delays the cleanup of
// the cold store.
func TestLostOnFullDisk(t *testing.T) {
	w := openTopic(t, 1)
	h := w.host(func(*Shard) error { return nil }, nil)
	s := h.All()[0]
	view := w.store.NewBatch()
	defer view.Close()
	view.PutBytes(must(h.Enter(t.Context(), s)).Num(), []byte("k"), []byte("v"))
	if err := view.Commit(); err != nil {
		t.Fatal(err)
	}
	w.fs.SetCapacity(w.fs.UsedBytes())
	var commits atomic.Int64
	filled := make(chan error)
	go func() {
		b := w.store.NewBatch()
		defer b.Close()
		for {
			b.PutBytes(1<<40, binary.BigEndian.AppendUint64(nil, uint64(commits.Add(1))), make([]byte, 32<<10))
			if err := b.Commit(); err != nil {
				filled <- err
				return
			}
		}
	}()
	for before := int64(-1); before != commits.Load(); { // wait until the commits block on the full disk
		before = commits.Load()
		<-time.After(200 * time.Millisecond)
	}
	w.recreate(0)
	entered := make(chan error)
	go func() {
		s.Lock()
		defer s.Unlock()
		entered <- h.EnterLocked(s)
	}()
	select {
	case err := <-entered:
		if !errors.Is(err, ErrGone) {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("EnterLocked blocks on the full disk")
		defer func() { <-entered }()
	}
	w.store.EndWaits()
	if err := <-filled; !disk.NoSpaceLeft(err) {
		t.Error(err)
	}
	w.fs.SetCapacity(1 << 40)
	if !t.Failed() {
		h.Close()
		w.close(t)
	}
}
