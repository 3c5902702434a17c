package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/objects"
)

// TestCacheEvictsGrowingFiles checks that the limit of the local copy also holds for files that are being written.
func TestCacheEvictsGrowingFiles(t *testing.T) { atEachLevel(t, testCacheEvictsGrowingFiles) }

func testCacheEvictsGrowingFiles(t *testing.T, level int) {
	synctest.Test(t, func(t *testing.T) {
		const checkpoint, cache, files, step, steps = 200_000, 100_000, 4, 10_000, 100
		v, err := Open(t.Context(), Options{
			Store: distant{objects.NewMem()}, Local: disk.NewMem(), Dir: dir, Interval: -1,
			CheckpointBytes: checkpoint, CacheBytes: cache, Level: level,
		})
		must(t, err)
		defer kill(v)
		content, peak := randomBytes(5, step*steps), int64(0)
		for at := 0; at < len(content); at += step {
			for i := range files {
				must(t, writeAt(v.FS(), filepath.Join(dir, fmt.Sprint(i)), content[at:at+step], int64(at)))
				peak = max(peak, v.Usage().LocalBytes)
			}
		}
		if peak > cache+2*checkpoint {
			t.Errorf("the local copy grew to %d bytes with a cache of %d", peak, cache)
		}
		for i := range files {
			mustHave(t, v, filepath.Join(dir, fmt.Sprint(i)), content)
		}
	})
}

// smallDisk reports the free space of a disk of a given size that holds only the local copy.
type smallDisk struct {
	disk.FS
	size int64
	v    atomic.Pointer[Volume]
}

func (d *smallDisk) FreeBytes(string) (int64, error) {
	if v := d.v.Load(); v != nil {
		return d.size - v.Usage().LocalBytes, nil
	}
	return d.size, nil
}

// TestSmallDisk checks that the local copy leaves FreeBytesMin free on a disk that is smaller than
// CheckpointBytesDefault.
func TestSmallDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 16 << 20
		local := &smallDisk{FS: disk.NewMem(), size: reserve + 48<<20}
		v, err := Open(t.Context(), Options{Store: distant{objects.NewMem()}, Local: local, Dir: dir, FreeBytesMin: reserve})
		must(t, err)
		defer kill(v)
		local.v.Store(v)
		data := make([]byte, 1<<20)
		for i := range 80 {
			must(t, writeAt(v.FS(), filepath.Join(dir, fmt.Sprint(i)), data, 0))
			if free, _ := local.FreeBytes(dir); free < reserve {
				t.Fatalf("%d bytes are free after %d MiB", free, i+1)
			}
		}
	})
}

// TestDeleteDelayHolds checks that an object is kept for Options.Keep after it becomes obsolete, regardless of its age,
// and is then deleted even if the owner has changed.
func TestDeleteDelayHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, name := objects.NewMem(), filepath.Join(dir, "segment")
		open := func() *Volume {
			v, err := Open(t.Context(), Options{Store: store, Local: disk.NewMem(), Dir: dir, CheckpointBytes: 500})
			must(t, err)
			return v
		}
		v := open()
		must(t, writeAt(v.FS(), name, make([]byte, 1000), 0))
		<-time.After(24 * time.Hour)
		must(t, v.FS().Remove(name), writeAt(v.FS(), name+"2", make([]byte, 1000), 0))
		for _, step := range []struct {
			wait time.Duration
			gone bool
		}{{time.Second, false}, {KeepDefault - time.Minute, false}, {KeepDefault / 5, true}} {
			<-time.After(step.wait)
			if _, err := store.Get(t.Context(), "data/1/1", 0, 0); errors.Is(err, fs.ErrNotExist) != step.gone {
				t.Errorf("after %s more: %v; want deleted: %v", step.wait, err, step.gone)
			}
			must(t, v.Close(t.Context()))
			v = open()
		}
		kill(v)
	})
}

// undated is a store that lists objects without modification times.
type undated struct{ objects.Store }

func (s undated) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	page, err := s.Store.List(ctx, prefix, after, limit)
	for i := range page {
		page[i].Modified = time.Time{}
	}
	return page, err
}

// TestDeletesWithoutTimes checks that a long-running owner deletes obsolete objects even if the store reports no
// modification times.
func TestDeletesWithoutTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, name := objects.NewMem(), filepath.Join(dir, "segment")
		v, err := Open(t.Context(), Options{Store: undated{store}, Local: disk.NewMem(), Dir: dir, CheckpointBytes: 500})
		must(t, err)
		defer kill(v)
		must(t, writeAt(v.FS(), name, make([]byte, 1000), 0))
		<-time.After(time.Second)
		must(t, v.FS().Remove(name), writeAt(v.FS(), name+"2", make([]byte, 1000), 0))
		for _, gone := range []bool{false, true} {
			<-time.After(KeepDefault - time.Minute)
			if _, err := store.Get(t.Context(), "data/1/1", 0, 0); errors.Is(err, fs.ErrNotExist) != gone {
				t.Errorf("got %v; want deleted: %v", err, gone)
			}
		}
	})
}

// TestUploadsAreBounded checks the write amplification and the file fragmentation for partitions that grow at different
// rates. It also checks that the space of a deleted topic is reclaimed.
func TestUploadsAreBounded(t *testing.T) {
	longtest.Slow(t)
	for _, c := range []struct {
		partitions int
		ratio      float64 // the maximum number of bytes that checkpoints upload per byte written
	}{{40, 1.25}, {1000, 2.25}} {
		p, written, rounds := newPaper(t), int64(0), longtest.Or(12, 100)
		for i := range rounds {
			written += p.produce("kept", c.partitions/2, CheckpointBytesDefault/2)
			written += p.produce(fmt.Sprint("deleted", i/6), c.partitions/2, CheckpointBytesDefault/2)
			if got := p.save(); got > 5*CheckpointBytesDefault/2 {
				t.Errorf("%d partitions: one checkpoint uploaded %d MiB", c.partitions, got>>20)
			}
			if i%6 == 5 {
				p.mu.table.apply(&change{kind: kindTree, name: fmt.Sprint("deleted", i/6)})
			}
		}
		p.save()
		u, pieces := p.Usage(), 0
		for _, f := range p.mu.table.files {
			pieces += len(f.pieces)
		}
		ratio := float64(p.store.data) / float64(written)
		t.Logf("%d partitions: %.2f bytes for each byte, %d pieces, store of %d MiB for files of %d MiB",
			c.partitions, ratio, pieces, u.StoreBytes>>20, u.NeededBytes>>20)
		if ratio > c.ratio || u.StoreBytes > 2*u.NeededBytes || pieces > 2*mergePieces*c.partitions+int(u.NeededBytes>>20) {
			t.Errorf("%d partitions: a figure is too high", c.partitions)
		}
	}
}

// bucketLatency is a store with the latency of S3. It discards the content of the large objects, those in part/ and
// data/.
type bucketLatency struct{ objects.Store }

func (s bucketLatency) Create(ctx context.Context, name string, data []byte) error {
	<-time.After(50*time.Millisecond + time.Duration(len(data))*12*time.Millisecond>>20)
	if strings.HasPrefix(name, partPrefix) || strings.HasPrefix(name, dataPrefix) {
		data = nil
	}
	return s.Store.Create(ctx, name, data)
}

func (s bucketLatency) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	<-time.After(25 * time.Millisecond)
	return s.Store.List(ctx, prefix, after, limit)
}

// zeroDisk keeps the names of files, but no content: all bytes read as zeros.
type zeroDisk struct{ disk.FS }

type zeroFile struct{ disk.File }

func zeroed(f disk.File, err error) (disk.File, error) { return zeroFile{f}, err }

func (d zeroDisk) Open(name string) (disk.File, error)   { return zeroed(d.FS.Open(name)) }
func (d zeroDisk) Create(name string) (disk.File, error) { return zeroed(d.FS.Create(name)) }
func (zeroFile) WriteAt(p []byte, _ int64) (int, error)  { return len(p), nil }
func (zeroFile) ReadAt(p []byte, _ int64) (int, error)   { clear(p); return len(p), nil }

// TestThroughput simulates a broker with 256 MiB of requests in flight and an infinitely fast CPU. As in the broker,
// one goroutine syncs, and each sync acknowledges the writes that preceded it.
func TestThroughput(t *testing.T) {
	longtest.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const inFlight, partitions, request = 256, 40, 1 << 20
		requests := longtest.Or(1500, 10_000)
		v, err := Open(t.Context(), Options{
			Store: bucketLatency{objects.NewMem()}, Local: zeroDisk{disk.NewMem()}, Dir: dir, CacheBytes: -1,
		})
		must(t, err)
		files := make([]disk.File, partitions)
		for i := range files {
			files[i], err = v.FS().Create(filepath.Join(dir, fmt.Sprint(i)))
			must(t, err)
		}
		slots, written := make(chan struct{}, inFlight), make(chan time.Time, inFlight)
		go func() {
			defer close(written)
			data := make([]byte, request)
			for i := range requests {
				slots <- struct{}{}
				sent := time.Now()
				if _, err := files[i%partitions].WriteAt(data, int64(i/partitions)*request); err != nil {
					t.Error(err)
				}
				written <- sent
			}
		}()
		began, longest := time.Now(), time.Duration(0)
		for oldest := range written {
			synctest.Wait()
			others := len(written)
			must(t, v.FS().SyncFS(dir))
			longest = max(longest, time.Since(oldest))
			for <-slots; others > 0; others-- {
				<-written
				<-slots
			}
		}
		rate := float64(requests) * request / 1e6 / time.Since(began).Seconds()
		t.Logf("%.0f MB/s; the longest wait for an acknowledgement was %s", rate, longest.Round(time.Millisecond))
		if rate < 200 || longest > 3*time.Second {
			t.Error("want at least 200 MB/s, and no wait above 3 s")
		}
		<-time.After(time.Minute) // The simulated store ignores cancellation.
		kill(v)
	})
}
