package volume

import (
	"errors"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/disk"
)

// runMax is the maximum number of extents that one read of the local copy verifies.
const runMax = 64

// file is the state of one file. A removed file remains usable for as long as a handle is open. Every byte below size
// is available from the local copy, from the store, or from both. A byte that has changed since the last checkpoint is
// always in the local copy.
type file struct {
	id   uint64
	name string // guarded by Volume.mu

	// mu guards the fields below and all changes to the local file. It is taken after Volume.mu, and is never held
	// during a request to the store.
	mu       sync.Mutex
	size     int64
	modified int64   // in Unix nanoseconds
	pieces   []piece // where the last checkpoint stored the file's content; never modified in place
	// low is the lowest offset that may have changed since the latest checkpoint started. While that checkpoint is in
	// progress, saving holds the previous value of low; otherwise it is math.MaxInt64.
	low, saving int64
	// localState is noLocalFile until the file is first opened. It changes only once, with Volume.mu and mu held.
	*localState
}

// localState is the part of a file's state that exists only with its local file. Most files of a large volume are never
// opened.
type localState struct {
	used     atomic.Int64 // the time of the last read or write, in Unix nanoseconds
	local    extents
	drops    int   // counts how often bytes were dropped from the local copy
	verified int64 // the length of the prefix that has been read; maintained only for Inspect

	// fetching is held during a read from the store, so that concurrent readers fetch each range once. It is a channel,
	// because testing/synctest does not advance its clock while a goroutine waits for a mutex. It guards lastFetch.
	fetching  chan struct{}
	lastFetch span
}

// noLocalFile is shared by all files that have no local file. It must not be modified.
var noLocalFile = &localState{}

func newLocalState() *localState { return &localState{fetching: make(chan struct{}, 1)} }

// newFile returns an empty file whose local file exists.
func newFile(id uint64, name string, modified time.Time) *file {
	return &file{id: id, name: name, modified: modified.UnixNano(), saving: math.MaxInt64, localState: newLocalState()}
}

// hasLocalFile reports whether the local file has been created. If not, f.pieces holds all of the content. The caller
// must hold Volume.mu or f.mu.
func (f *file) hasLocalFile() bool { return f.localState != noLocalFile }

func (f *file) use() { f.used.Store(time.Now().UnixNano()) }

func (f *file) info() disk.Info {
	f.mu.Lock()
	defer f.mu.Unlock()
	return disk.Info{Size: f.size, ModTime: time.Unix(0, f.modified)}
}

// savedLocked returns the length of the file's prefix that is unchanged since the last checkpoint, and so may be
// evicted from the local copy.
func (f *file) savedLocked() int64 { return min(f.low, f.saving) }

// changeLocalLocked writes to or truncates the local file. If it succeeds, the caller must call applyLocked before
// releasing the lock.
//
// A failed write is not recorded at all, so the volume contains no torn writes. If it overwrote existing bytes, the
// next read detects that by their checksums.
func (f *file) changeLocalLocked(local disk.File, c *change) error {
	end := c.at + int64(len(c.data))
	if err := errors.Join(f.local.split(local, c.at), f.local.split(local, end)); err != nil {
		return err
	}
	if c.kind == kindTruncate {
		return local.Truncate(c.at)
	}
	_, err := local.WriteAt(c.data, c.at)
	if err != nil && end > f.size {
		_ = local.Truncate(f.size) // This only frees space. Bytes past f.size are never read.
	}
	return err
}

// applyLocked records a write or a truncation that has succeeded on the local file.
func (f *file) applyLocked(c *change) {
	if c.kind == kindWrite && len(c.data) == 0 {
		return
	}
	f.local.putZeros(span{f.size, c.at})
	f.low = min(f.low, c.at)
	f.modified = time.Now().UnixNano()
	if c.kind == kindTruncate {
		f.local.drop(span{c.at, math.MaxInt64})
		f.size = c.at
		return
	}
	f.local.put(c.at, c.data)
	f.size = max(f.size, c.at+int64(len(c.data)))
}

// readLocal reads verified bytes at off from the local copy. It returns 0 and no error if the copy lacks that byte.
func (f *file) readLocal(local io.ReaderAt, p []byte, off int64) (int, error) {
	var buf [runMax]extent
	wanted := span{off, off + int64(len(p))}
	f.mu.Lock()
	run := f.local.run(wanted, buf[:])
	size := f.size
	f.mu.Unlock()
	if off >= size {
		return 0, io.EOF
	}
	// Read without the lock first, so that writers do not wait for the disk. A concurrent change looks like corruption,
	// so repeat a failed read under the lock.
	if n, err := readRun(local, run, p, off); err == nil {
		return n, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return readRun(local, f.local.run(wanted, buf[:]), p, off)
}

// fillLocked writes fetched bytes into the gaps of the local copy. If a write fails, for example on a full disk, the
// bytes remain uncached.
func (f *file) fillLocked(local disk.File, data []byte, off int64) {
	for _, gap := range f.local.gaps(span{off, min(off+int64(len(data)), f.size)}) {
		part := data[gap.from-off : gap.to-off]
		if _, err := local.WriteAt(part, gap.from); err != nil {
			return
		}
		f.local.put(gap.from, part)
	}
}
