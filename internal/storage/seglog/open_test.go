package seglog

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// listingFS is a volume that lists sizes and has all files in memory. It counts the calls of Stat for segments, and
// the files that Open returns.
type listingFS struct {
	*volumeFS
	stats, opens atomic.Int64
}

func (f *listingFS) Stat(name string) (disk.Info, error) {
	if strings.HasSuffix(name, logfile.LogSuffix) {
		f.stats.Add(1)
	}
	return f.FS.Stat(name)
}

func (f *listingFS) Open(name string) (disk.File, error) {
	file, err := f.FS.Open(name)
	if err == nil {
		f.opens.Add(1)
	}
	return file, err
}

func (f *listingFS) Peek(name string, bytesMax int64) ([]byte, bool) {
	data, err := disk.ReadFile(f.FS, name, bytesMax)
	return data, err == nil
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

func TestOpenOnAVolumeTouchesFewFiles(t *testing.T) {
	mem, checkpoint := killedVolume(t)
	v := &listingFS{volumeFS: &volumeFS{FS: mem}}
	s := openStoreWith(t, v, -1)
	defer closeStore(t, s)
	v.opens.Store(0)
	l := openLog(t, s, OpenOptions{Unclean: true, Checkpoint: checkpoint, HasCheckpoint: true})
	want := 0
	for name, content := range logFiles(t, mem) {
		if strings.HasSuffix(name, logfile.LogSuffix) {
			want += len(content)
		}
	}
	if stats, opens := v.stats.Load(), v.opens.Load(); stats > 0 || opens > 0 || l.SizeBytes() != int64(want) {
		t.Errorf("%d calls of Stat, %d of Open, and %d bytes; want none, and %d bytes", stats, opens, l.SizeBytes(), want)
	}
}
