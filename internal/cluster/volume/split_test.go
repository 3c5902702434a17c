package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
)

// stallAfter returns a store whose requests hang once left, which they decrement, is used up.
func stallAfter(store objects.Store, left *atomic.Int64) objects.Store {
	return gated{store, func(ctx context.Context, _, _ string) error {
		if left.Add(-1) < 0 {
			<-ctx.Done()
		}
		return ctx.Err()
	}}
}

// TestKillDuringSplit stops the owner at each request of a split, by Close or by cancellation. The next owner accepts
// writes before it repeats the split.
func TestKillDuringSplit(t *testing.T) {
	for number := range uint32(2) {
		for at, finished := int64(0), false; !finished && !t.Failed(); at++ {
			synctest.Test(t, func(t *testing.T) {
				f := newFamily(t, 1, 2, 6)
				f.appendToAll(10)
				f.split(f.owners[0], 2)
				var left atomic.Int64
				left.Store(1 << 30)
				f.o.Store = stallAfter(f.store, &left)
				v := f.open(number)
				f.o.Store = f.store
				f.appendToAll(10)
				left.Store(at)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+at%2)*time.Minute)
				defer cancel()
				defer time.AfterFunc(90*time.Second, func() { _ = v.Close(ctx) }).Stop()
				finished = v.Split(ctx, 6) == nil
				kill(v)
				f.verify()
				next := f.open(number)
				f.checkpoint(next)
				if f.appendToAll(10); next.Share().Modulus != 6 {
					f.split(next, 6)
				}
				<-time.After(2 * idleSweepWait)
				f.verify()
			})
		}
	}
}

// TestSplitStopsChanges checks that neither a change nor a checkpoint follows a split until the children exist.
func TestSplitStopsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, 2)
		f.o.Store = gated{f.store, func(ctx context.Context, kind, name string) error {
			if kind == "create" && volumeOf(name) == 1 {
				return delay(ctx, time.Hour)
			}
			return nil
		}}
		f.write(1, 0, 10)
		v, done := f.owners[0], make(chan error, 3)
		go func() { done <- v.Split(t.Context(), 2) }()
		<-time.After(time.Second)
		position := v.Position()
		go func() { done <- v.FS().Remove(partitionFile(1)) }()
		go func() { done <- writeText(v, "new") }()
		if <-time.After(time.Hour / 2); v.Position() != position || len(done) > 0 {
			t.Error("the parent has changed before its child exists")
		}
		must(t, <-done, <-done, <-done)
		f.verify()
	})
}

// narrowLink is a store whose uploads share a link of 5 MB/s.
type narrowLink struct {
	objects.Store
	link chan struct{}
}

func (s narrowLink) Create(ctx context.Context, name string, data []byte) error {
	for chunk := range slices.Chunk(data, 64<<10) {
		s.link <- struct{}{}
		_ = delay(ctx, time.Duration(len(chunk))*time.Second/5e6)
		<-s.link
	}
	return s.Store.Create(ctx, name, data)
}

// TestSplitPause splits a volume whose writer saturates the link, with 50 ms for each request. The pause includes
// opening a child and removing the other side's directories.
func TestSplitPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, dirs := newFamily(t), longtest.Or(500, 5000)
		f.o = Options{Dir: dir, Store: gated{narrowLink{f.store, make(chan struct{}, 1)}, func(ctx context.Context, _, _ string) error {
			return delay(ctx, 50*time.Millisecond)
		}}}
		v := f.open(0)
		for i := range dirs {
			name := fmt.Sprint(dir, "/p", i)
			must(t, v.FS().MkdirAll(name), disk.WriteFileSynced(v.Background(), name+"/log", []byte("x")))
		}
		prepared := make(chan error, 1)
		time.AfterFunc(longtest.Or(4*time.Second, 20*time.Second), func() { prepared <- v.PrepareSplit(t.Context()) })
		for i, data := 0, make([]byte, 1<<20); len(prepared) == 0; i++ {
			must(t, disk.WriteFileSynced(v.FS(), fmt.Sprint(dir, "/segment", i), data))
		}
		started := time.Now()
		must(t, <-prepared, v.Split(t.Context(), 48))
		child := f.open(47)
		for i := range dirs {
			must(t, child.FS().RemoveAll(fmt.Sprint(dir, "/p", i)))
		}
		must(t, child.sync())
		if t.Log("paused for ", time.Since(started)); time.Since(started) > 2*time.Second {
			t.Error("the pause is too long")
		}
	})
}

func TestInvalidSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, 2, 6)
		v := f.open(0)
		f.split(v, 2)
		for _, to := range []uint32{0, 2, 3, 2 * CountMax} {
			if v.Split(t.Context(), to) == nil || Grow(t.Context(), objects.NewMem(), 2, to) == nil {
				t.Errorf("grew from 2 to %d", to)
			}
		}
		if _, err := Open(t.Context(), Options{Store: f.store, Number: 2, Local: disk.NewMem(), Dir: dir}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("opening a volume without a log: %v", err)
		}
		must(t, Grow(t.Context(), f.store, 2, 6))
		if err := Grow(t.Context(), f.store, 2, 4); !errors.Is(err, fs.ErrExist) {
			t.Errorf("a conflicting count: %v", err)
		}
		must(t, f.store.Put(t.Context(), growName(6), []byte("other")))
		if _, err := Growth(t.Context(), f.store, []uint32{1, 2}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a corrupt step: %v", err)
		}
		old := openListing(t, objects.NewMem(), 1)
		defer kill(old)
		if err := old.Split(t.Context(), 2); !errors.Is(err, ErrLevel) {
			t.Errorf("a split at level 1: %v", err)
		}
	})
}

// TestInterruptedImportAll stops an import of three volumes at each request, and repeats it.
func TestInterruptedImportAll(t *testing.T) {
	for at, finished := int64(0), false; !finished && !t.Failed(); at++ {
		synctest.Test(t, func(t *testing.T) {
			f := newFamily(t)
			run := func(store objects.Store, count uint32) error {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				return ImportAll(ctx, Options{Store: store, Local: disk.NewMem(), Dir: dir}, count, func(n uint32, to disk.FS, dir string) error {
					f.writes++
					f.content[n] = randomBytes(f.writes, 10)
					return disk.WriteFileSynced(to, fmt.Sprint(dir, "/", n), f.content[n])
				})
			}
			var left atomic.Int64
			left.Store(at)
			if finished = run(stallAfter(f.store, &left), 3) == nil; !finished {
				if f.store.Creates() > 0 {
					if _, err := Open(t.Context(), Options{Store: f.store, Local: disk.NewMem(), Dir: dir}); !errors.Is(err, errUnfinished) {
						t.Fatalf("opening after %d requests: %v", at, err)
					}
					if run(f.store, 1) == nil || run(f.store, 2) == nil {
						t.Fatal("the import was repeated with another count")
					}
				}
				must(t, run(f.store, 3))
			}
			if err := run(f.store, 3); !errors.Is(err, ErrNotEmpty) {
				t.Errorf("a second import: %v", err)
			}
			f.write(2, 10, 10)
			f.verify()
		})
	}
}

// TestHoldAndPosition also checks that Look and Traffic count a child's commits.
func TestHoldAndPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, 2)
		f.split(f.open(0), 2)
		f.write(1, 0, 10)
		v, started := f.owners[1], time.Now()
		o := Options{Store: f.store, Number: 1, Position: v.Position(), Local: disk.NewMem(), Dir: dir}
		v.PauseCommits(time.Hour)
		if f.write(1, 10, 5000); time.Since(started) != pauseMax {
			t.Errorf("the commit was held for %s", time.Since(started))
		}
		must(t, Export(t.Context(), o, func(disk.FS) error { return nil }))
		if got, err := disk.ReadFile(o.Local, partitionFile(1), 1<<20); !slices.Equal(got, f.content[1][:10]) {
			t.Errorf("exported %d bytes: %v", len(got), err)
		}
		if s, err := Look(t.Context(), f.store); s.LogBytes < 5000 || s.Modulus != 2 || v.Traffic().Bytes < 5000 {
			t.Errorf("%+v, %+v, %v", s, v.Traffic(), err)
		}
	})
}

// TestBudget checks that the local copies of several volumes together stay within the limits of one, even if the first
// has filled its cache and is then idle.
func TestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFamily(t, 1, 6)
		f.o.Budget, f.o.CacheBytes, f.o.CheckpointBytes = NewBudget(), 60_000, 12_000
		f.split(f.open(0), 6)
		f.write(0, 0, 55_000)
		<-time.After(time.Second)
		for i := range uint32(100) {
			f.write(1+i%5, len(f.content[1+i%5]), 1000)
			synctest.Wait()
			local, unsaved := int64(0), int64(0)
			for _, v := range f.owners {
				local += v.Usage().LocalBytes
				v.mu.Lock()
				unsaved += v.mu.logBytes
				v.mu.Unlock()
			}
			if unsaved > 2*f.o.CheckpointBytes || local-unsaved > f.o.CacheBytes {
				t.Fatalf("the local copies have %d bytes, of which %d are in no checkpoint", local, unsaved)
			}
		}
		for n := range uint32(6) {
			if got, want := f.owners[n].waitingLimit(), min(waitingBytesMax, sharedWaitingBytesMax/int64(6-n)); got != want {
				t.Errorf("each of %d volumes may buffer %d bytes, want %d", 6-n, got, want)
			}
			must(t, f.owners[n].Close(t.Context()))
		}
	})
}
