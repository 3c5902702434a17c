package seglog

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"ottla/internal/base/disk"
)

// spaceFactor is how many times the space must be free that is about to be taken ahead of data.
const spaceFactor = 8

// spaceFor says whether there is plenty of space for so many bytes more: the data itself comes first.
func (s *Store) spaceFor(bytes int64) bool {
	free, err := s.fs.FreeBytes(s.dir)
	return err == nil && free-max(s.freeBytesMin, 0) > spaceFactor*bytes
}

// fullLooksMax is how many looks a second apart find no failed write before it is over, where a quota or a file system without room for names
// refuses writes though there is free space.
const fullLooksMax = 3

// fullness is whether the disk is full: one condition, of which the log says once that it has begun, and once that it is over.
type fullness struct {
	failed atomic.Pointer[error] // the last write that found no space, since the last look

	mu    sync.Mutex
	why   error // nil: it is not
	low   bool  // by the free space
	looks int   // left until it is over
}

// Full says that the disk is full, and why that is believed.
func (s *Store) Full() error {
	s.full.mu.Lock()
	defer s.full.mu.Unlock()
	return s.full.why
}

// look takes what was found free, and what has failed since the last look. It says whether there is news, and returns why the disk is full, if it
// is.
func (f *fullness) look(low bool, free, freeMin int64) (news bool, why error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	was, failed := f.why != nil, f.failed.Swap(nil)
	f.looks--
	switch {
	case low:
		f.why = fmt.Errorf("%w: %d bytes are free, %d are needed", ErrDiskFull, free, freeMin)
	case failed != nil:
		f.why, f.looks = fmt.Errorf("%w: %w", ErrDiskFull, *failed), fullLooksMax
	case f.low || f.looks <= 0:
		f.why = nil
	}
	f.low = low
	return was != (f.why != nil), f.why
}

// refreshFree looks the free space up. A look that fails changes nothing.
func (s *Store) refreshFree() {
	s.written.Store(0)
	s.refreshFiles()
	free, err := s.fs.FreeBytes(s.dir)
	if err != nil {
		return
	}
	s.metrics.FreeBytes.Set(float64(free))
	low := free < s.freeBytesMin
	s.freeLow.Store(low)
	switch news, why := s.full.look(low, free, s.freeBytesMin); {
	case !news:
	case why != nil:
		says := []any{"dir", s.dir, "free_bytes", free, "needed_bytes", max(s.freeBytesMin, 0), "key", "log.free.disk.min.bytes"}
		if !low { // a quota, or no room for names
			says = append(says, "error", why)
		}
		s.logger.Error("the disk is full; appends are rejected until space is freed, but reads continue", says...)
	default:
		s.logger.Info("the disk has space again; appends have resumed", "dir", s.dir, "free_bytes", free)
	}
}

// storeFS is the store's file system. Where no handle is left it has the store's files give way, whatever bound they were
// given: sockets take handles too, and nothing that can be had by closing an idle file may fail for the want of one.
//
// It is called under any lock but fileCache.mu.
type storeFS struct {
	disk.FS
	s *Store
}

// lazyFS returns the file system for changes that must be durable only before later ones are. An ordered file system
// guarantees that by itself, and there each sync would wait for a commit.
func (s *Store) lazyFS() disk.FS {
	if s.ordered {
		return disk.NewUnsynced(s.fs)
	}
	return s.fs
}

func giveWay[T any](y storeFS, open func() (T, error)) (T, error) {
	out, err := open()
	if disk.NoHandleLeft(err) && y.s.files.giveWay() {
		out, err = open()
	}
	return out, err
}

func (y storeFS) Open(name string) (disk.File, error) {
	return giveWay(y, func() (disk.File, error) { return y.FS.Open(name) })
}

func (y storeFS) OpenReadWrite(name string, create bool) (disk.File, error) {
	return giveWay(y, func() (disk.File, error) { return y.FS.OpenReadWrite(name, create) })
}

func (y storeFS) Create(name string) (disk.File, error) {
	return giveWay(y, func() (disk.File, error) { return y.FS.Create(name) })
}

// OpenDirect implements disk.DirectOpener.
func (y storeFS) OpenDirect(name string) (disk.File, error) {
	d, ok := y.FS.(disk.DirectOpener)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return giveWay(y, func() (disk.File, error) { return d.OpenDirect(name) })
}

func (y storeFS) List(dir string) ([]string, error) {
	return giveWay(y, func() ([]string, error) { return y.FS.List(dir) })
}

// SyncFS needs a handle for each file where syncfs is not to be had: see disk.OS.
func (y storeFS) SyncFS(dir string) error {
	_, err := giveWay(y, func() (struct{}, error) { return struct{}{}, y.FS.SyncFS(dir) })
	return err
}

// SyncDir syncs everything where the directory cannot be opened for want of a handle: no fsync has failed by that, and
// syncfs needs no new handle. A sync that failed is final, as ever.
func (y storeFS) SyncDir(dir string) error {
	err := y.FS.SyncDir(dir)
	if errors.Is(err, disk.ErrNotOpened) && disk.NoHandleLeft(err) {
		return y.s.syncFS()
	}
	return err
}
