package seglog

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// listingFS is a volume that lists sizes, and counts the calls of Stat for segments.
type listingFS struct {
	*volumeFS
	stats atomic.Int64
}

func (f *listingFS) Stat(name string) (disk.Info, error) {
	if strings.HasSuffix(name, logfile.LogSuffix) {
		f.stats.Add(1)
	}
	return f.FS.Stat(name)
}

func (f *listingFS) FileSizes(dir, suffix string) (map[string]int64, error) {
	names, err := f.List(dir)
	sizes := map[string]int64{}
	for _, name := range names {
		if info, err := f.FS.Stat(filepath.Join(dir, name)); err == nil && strings.HasSuffix(name, suffix) {
			sizes[name] = info.Size
		}
	}
	return sizes, err
}

func TestOpenListsTheSizesOfSegments(t *testing.T) {
	mem, checkpoint := killedVolume(t)
	v := &listingFS{volumeFS: &volumeFS{FS: mem}}
	s := openStoreWith(t, v, -1)
	defer closeStore(t, s)
	l := openLog(t, s, OpenOptions{Unclean: true, Checkpoint: checkpoint, HasCheckpoint: true})
	want := 0
	for name, content := range logFiles(t, mem) {
		if strings.HasSuffix(name, logfile.LogSuffix) {
			want += len(content)
		}
	}
	if v.stats.Load() > 0 || l.SizeBytes() != int64(want) {
		t.Errorf("%d calls of Stat, and %d bytes; want none, and %d", v.stats.Load(), l.SizeBytes(), want)
	}
}
