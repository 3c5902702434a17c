package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/storage/logfile"
)

const oldSegments = 400

func segmentName(i int) string {
	return filepath.Join(dir, "t-0", logfile.SegmentName(int64(i), logfile.LogSuffix))
}

func segmentContent(i int) []byte { return randomBytes(byte(i), 200) }

// storeWithSegments returns a store whose checkpoint has a partition with many small segments, and an empty directory.
func storeWithSegments(t *testing.T) objects.Store {
	t.Helper()
	store := objects.NewMem()
	v, err := Open(t.Context(), Options{Store: store, Local: disk.NewMem(), Dir: dir})
	must(t, err)
	must(t, v.FS().MkdirAll(dir+"/t-0"), v.FS().MkdirAll(dir+"/empty"))
	for i := range oldSegments {
		must(t, writeAt(v.Background(), segmentName(i), segmentContent(i), 0))
	}
	must(t, v.PrepareSplit(t.Context()), v.Close(t.Context()))
	return store
}

// TestTakeoverSkipsOldSegments checks that a takeover creates no local files and prefetches only the last segments, and
// that reading all the others takes few requests.
func TestTakeoverSkipsOldSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		local, store := disk.NewMem(), onGet{storeWithSegments(t), func(name string) {
			if strings.HasPrefix(name, dataPrefix) {
				reads.Add(1)
				<-time.After(time.Millisecond)
			}
		}}
		v := openWith(t, Options{Store: store, Local: local, Dormant: logfile.OldSegments})
		defer kill(v)
		mustHave(t, v, segmentName(oldSegments-1), segmentContent(oldSegments-1))
		if names, err := local.List(dir); len(names) != 1 || err != nil || reads.Load() != 1 || v.nearby.bytes > 500 {
			t.Errorf("the local copy has %v (%v), after %d reads of %d bytes", names, err, reads.Load(), v.nearby.bytes)
		}
		sizes, err := v.FS().(disk.SizeLister).FileSizes(dir+"/t-0", logfile.LogSuffix)
		if len(sizes) != oldSegments || sizes[filepath.Base(segmentName(7))] != 200 || err != nil {
			t.Errorf("%d sizes, %v", len(sizes), err)
		}
		var readers sync.WaitGroup
		for i := range oldSegments {
			readers.Go(func() { mustHave(t, v, segmentName(i), segmentContent(i)) })
		}
		readers.Wait()
		if reads.Load() > 1+windowMisses {
			t.Errorf("%d reads for %d files", reads.Load(), oldSegments)
		}
		<-time.After(nearbyIdleMax + time.Second)
		if _, held := v.FS().(disk.Peeker).Peek(segmentName(100), math.MaxInt64); held {
			t.Error("the files remain in memory")
		}
	})
}

// TestChangesOfUnopenedFiles changes files and directories that the local copy lacks, directly and in a replay.
func TestChangesOfUnopenedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storeWithSegments(t)
		o := Options{Store: store, Local: disk.NewMem(), Dir: dir}
		v, err := Open(t.Context(), o)
		must(t, err)
		y := v.FS()
		must(t, y.Rename(dir+"/empty", dir+"/e"), y.Rename(segmentName(0), dir+"/e/a"), y.Remove(segmentName(1)))
		must(t, writeAt(y, segmentName(2), []byte("!"), 200), y.Rename(segmentName(2), dir+"/e/b"))
		must(t, writeAt(y, segmentName(3), []byte("!"), 0), y.Rename(segmentName(4), segmentName(3)))
		must(t, y.Rename(dir+"/t-0", dir+"/e/t"), y.SyncFS(dir))
		for range 2 {
			mustHave(t, v, dir+"/e/a", segmentContent(0))
			mustHave(t, v, dir+"/e/b", append(segmentContent(2), '!'))
			mustHave(t, v, dir+"/e/t/"+filepath.Base(segmentName(3)), segmentContent(4))
			must(t, v.Close(t.Context()))
			v, err = Open(t.Context(), o)
			must(t, err)
		}
		defer kill(v)
		// A copy that has lost its marker file must not be filled again.
		must(t, o.Local.RemoveAll(dir))
		_, err = v.FS().Open(dir + "/e/a")
		if _, statErr := o.Local.Stat(dir); !errors.Is(err, errLocalCopy) || !errors.Is(statErr, fs.ErrNotExist) {
			t.Errorf("got %v, and %v for the directory", err, statErr)
		}
	})
}

// TestMemoryOfFiles checks what the table takes for each unopened file, and that removing the files frees it.
func TestMemoryOfFiles(t *testing.T) {
	const files = 24_000
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	b := &base{}
	for i := range files {
		b.Files = append(b.Files, savedFile{ID: uint64(i + 1), Name: fmt.Sprintf("t-%d/%d", i/800, i)})
	}
	v := &Volume{}
	v.mu.table = newTable()
	before := heap()
	v.restore(b)
	full := heap() - before
	for _, s := range b.Files[10:] {
		v.mu.table.apply(&change{kind: kindRemove, name: s.Name})
	}
	if empty := heap() - before; full > 250*files || empty > full/4 {
		t.Errorf("%d bytes for each file, and %d after their removal", full/files, empty/files)
	}
	runtime.KeepAlive(v)
	runtime.KeepAlive(b)
}
