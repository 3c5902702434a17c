package volume

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/objects"
)

// noBases is a store in which checkpoints never finish.
type noBases struct{ objects.Store }

func (s noBases) Create(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "base/") {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.Create(ctx, name, data)
}

// TestLogIsBounded checks that a takeover reads at most two checkpoint intervals of log, even if every owner dies
// before it finishes a checkpoint.
func TestLogIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const checkpoint, file = 100_000, 10_000
		store := objects.NewMem()
		for range 5 {
			v, err := Open(t.Context(), Options{Store: noBases{store}, Local: disk.NewMem(), Dir: dir, Interval: -1, CheckpointBytes: checkpoint})
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan struct{})
			go func() {
				defer close(done)
				for i := range 1000 {
					if disk.WriteFileSynced(v.FS(), filepath.Join(dir, fmt.Sprint(i%3)), make([]byte, file)) != nil {
						return
					}
				}
			}()
			<-time.After(time.Minute)
			kill(v)
			<-done
		}
		if s, err := Look(t.Context(), store); s.LogBytes > 2*checkpoint+2*file || err != nil {
			t.Errorf("a takeover reads %d bytes of the log, %v", s.LogBytes, err)
		}
	})
}

// TestFolderMarker checks that an empty object named "log/" is ignored. Some tools create such objects to represent
// folders.
func TestFolderMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		if err := openAt(t, store, disk.NewMem()).Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := store.Create(t.Context(), logPrefix, nil); err != nil {
			t.Fatal(err)
		}
		if err := openAt(t, store, disk.NewMem()).Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// TestEvictsLeastRecentlyUsed checks that a recently read file is evicted after the others.
func TestEvictsLeastRecentlyUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, err := Open(t.Context(), Options{Store: objects.NewMem(), Local: disk.NewMem(), Dir: dir, Interval: -1, CheckpointBytes: 500_000, CheckpointAge: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		files := map[string]disk.File{}
		for _, name := range []string{"hot", "a", "b", "c"} {
			if files[name], err = v.FS().Create(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
			if _, err := files[name].WriteAt(make([]byte, 200_000), 0); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 3 { // trigger a checkpoint and the commit that activates it
			if err := disk.WriteFileSynced(v.FS(), filepath.Join(dir, "x"), []byte{byte(i)}); err != nil {
				t.Fatal(err)
			}
			<-time.After(2 * time.Second)
		}
		if _, err := files["hot"].ReadAt(make([]byte, 1), 0); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // a running checkpoint may be reading v.options.CacheBytes
		v.options.CacheBytes = 450_000
		v.evict()
		missing := 0
		for _, f := range v.mu.table.files {
			missing += len(f.local.gaps(span{0, f.size}))
		}
		if hot := v.mu.table.names["hot"]; hot.local.bytes < hot.size || missing == 0 {
			t.Errorf("%d files were evicted; including the recently read one: %v", missing, hot.local.bytes < hot.size)
		}
		if err := v.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// The counted type is a store that sums the sizes of the objects created below a prefix.
type counted struct {
	objects.Store
	prefix string
	bytes  *atomic.Int64
}

func (s counted) Create(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, s.prefix) {
		s.bytes.Add(int64(len(data)))
	}
	return s.Store.Create(ctx, name, data)
}

// TestCheckpointsUploadOnlyNewBytes checks that checkpoints upload each byte of a fast-growing file only once.
func TestCheckpointsUploadOnlyNewBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step, steps = 9 << 20, 6
		store := counted{objects.NewMem(), "data/", new(atomic.Int64)}
		v := openAt(t, store, disk.NewMem())
		f, err := v.FS().Create(filepath.Join(dir, "segment"))
		if err != nil {
			t.Fatal(err)
		}
		for i := range int64(steps) {
			_, err := f.WriteAt(make([]byte, step), i*step)
			if err = errors.Join(err, f.Sync()); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second) // wait for the checkpoint
		}
		if got := store.bytes.Load(); got != step*steps+step*steps/storedBlockBytes*crc32.Size {
			t.Errorf("checkpoints uploaded %d bytes of a file of %d", got, step*steps)
		}
		if err := v.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// slowReads is a store that takes a minute for each read of old data.
type slowReads struct{ objects.Store }

func (s slowReads) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if strings.HasPrefix(name, "data/") {
		<-time.After(time.Minute)
	}
	return s.Store.Get(ctx, name, off, n)
}

// TestFetchesDoNotBlockWrites checks that the end of a file can be written, committed and read while other readers are
// fetching its start from a slow store.
func TestFetchesDoNotBlockWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 << 20
		store, name := objects.NewMem(), filepath.Join(dir, "segment")
		v := openAt(t, store, disk.NewMem())
		err := disk.WriteFileSynced(v.FS(), name, make([]byte, size))
		<-time.After(time.Second) // wait for the checkpoint
		if err = errors.Join(err, v.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		v = openWith(t, Options{Store: slowReads{store}, Local: disk.NewMem(), Interval: -1})
		f, err := v.FS().OpenReadWrite(name, false)
		if err != nil {
			t.Fatal(err)
		}
		var readers sync.WaitGroup
		for i := range int64(2 * fetchesMax) {
			readers.Go(func() {
				if _, err := f.ReadAt(make([]byte, 10), i*size/(2*fetchesMax)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		began, got := time.Now(), make([]byte, 3)
		_, err = f.WriteAt([]byte("new"), size)
		if err = errors.Join(err, f.Sync()); err == nil {
			_, err = f.ReadAt(got, size)
		}
		if took := time.Since(began); err != nil || string(got) != "new" || took > 0 {
			t.Errorf("read %q after %s, %v", got, took, err)
		}
		if readers.Wait(); time.Since(began) < time.Minute {
			t.Error("the old data was not read from the store")
		}
		if err := v.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// TestFewPositions checks that many small commits also trigger a checkpoint, which bounds the number of requests in a
// takeover.
func TestFewPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objects.NewMem()
		for range 5 { // no single owner commits enough to trigger a checkpoint
			v, err := Open(t.Context(), Options{Store: store, Local: disk.NewMem(), Dir: dir, Interval: time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			for i := range checkpointPositions * 3 / 5 {
				if err := disk.WriteFileSynced(v.FS(), filepath.Join(dir, "x"), []byte{byte(i)}); err != nil {
					t.Fatal(err)
				}
			}
			kill(v)
		}
		if last, h, err := newest(t.Context(), store, 0); last-h.Covered > checkpointPositions+10 || err != nil {
			t.Errorf("a takeover reads the positions %d to %d, %v", h.Covered+1, last, err)
		}
	})
}

// TestLogBytes checks that Look counts the parts of the commits after the checkpoint, and no others.
func TestLogBytes(t *testing.T) {
	store, last := objects.NewMem(), head{Format: 2, Epoch: 1, Covered: 4}.encode(nil)
	must(t, store.Put(t.Context(), logName(5), last))
	for name, size := range map[string]int{"part/1/4/0": 1, "part/1/5/0": 10, "part/1/5/1": 100, "part/1/6/0": 1000} {
		must(t, store.Put(t.Context(), name, make([]byte, size)))
	}
	if s, err := Look(t.Context(), store); s.LogBytes != int64(len(last))+110 {
		t.Errorf("%+v, %v", s, err)
	}
}

// TestLongListing checks that old log objects are deleted even if their listing takes longer than one request may.
func TestLongListing(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level int) {
		synctest.Test(t, func(t *testing.T) {
			const old = 3500
			store := objects.NewMem()
			for n := range uint64(old) {
				must(t, store.Put(t.Context(), logName(n+1), nil))
			}
			must(t, store.Put(t.Context(), "base/1/1", seal(fmt.Appendf(nil, `{"format":%d,"covered":%d,"fences":[1]}`, min(level, dataFormatMax), old))),
				store.Put(t.Context(), logName(old+1), head{Format: level, Epoch: 1, Base: "base/1/1", Covered: old}.encode(nil)))
			v := openAt(t, objects.Observed(slowLists{store}, metrics.NewStore(), slog.New(slog.DiscardHandler)), disk.NewMem())
			defer kill(v)
			if <-time.After(time.Minute); len(storedNames(t, store)) != 4 {
				t.Errorf("%d objects are left", len(storedNames(t, store)))
			}
		})
	})
}
