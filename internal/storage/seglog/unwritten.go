package seglog

import (
	"context"
	"io"
	"math"
	"sync/atomic"

	"ottla/internal/base/disk"
	"ottla/internal/base/iolock"
)

const (
	// unwrittenBytesMax limits the total capacity of all segments' write buffers, in bytes.
	unwrittenBytesMax = 8 << 20
	// unwrittenTailMax limits the buffered bytes of a segment whose file exists. A full buffer is written in one call.
	unwrittenTailMax = 64 << 10
	// unwrittenNewMax limits the buffered bytes of a segment that has no file yet.
	unwrittenNewMax = 16 << 10
	// unwrittenBatchMax is the size in bytes of the largest batch that is buffered.
	unwrittenBatchMax = unwrittenTailMax / 2
	// unwrittenBufferMin is the size in bytes of the smallest buffer. Buffers grow by a factor of four, so that
	// thousands of partitions can have a small one, and a few can have a large one.
	unwrittenBufferMin = 1 << 10
)

// unwritten is the write buffer of an active segment. It holds the newest bytes, which are not in the file yet.
//
// For a small batch, the overhead of a write is ten times the cost of its bytes. Creating a file takes tens of
// microseconds, and far longer if the file system must search for a free inode. An append that is acknowledged only
// once it is durable (AppendOptions.AcksAll) avoids both costs: its bytes go to this buffer, from there to the journal,
// and later to the file in bulk. The flusher writes them before the journal erases them, and within two seconds if the
// file does not exist yet.
//
// Creating the file can thus fail after a batch was acknowledged. If space or file descriptors have run out, the flush
// is retried; see flusher.stuck. After any other error the data directory goes offline, and the next startup creates
// the file from the journal.
type unwritten struct {
	iolock.RWMutex // The lock is held while data is written to the file.
	data           []byte
}

// memoryAccount tracks the total memory of all segments' write buffers.
type memoryAccount struct{ taken atomic.Int64 }

func (m *memoryAccount) take(bytes, limit int64) bool {
	if m.taken.Add(bytes) <= limit {
		return true
	}
	m.taken.Add(-bytes)
	return false
}

// tryBuffer appends a batch to the segment's write buffer. If it returns false and no error, the caller must write the
// batch to the file. An error means that a full buffer could not be written to the file. The caller must hold appendMu,
// and must have truncated any bytes that an earlier failed write left in the file.
func (s *segment) tryBuffer(b []byte) (buffered bool, err error) {
	store := s.log.store
	if len(b) > unwrittenBatchMax || !store.journal.Enabled() || store.flusher.stuck.Load() {
		return false, nil
	}
	limit := store.unwrittenTailMax
	if !s.hasFile() {
		limit = min(limit, unwrittenNewMax)
		if len(b) > limit || store.filesFew.Load() {
			return false, nil
		}
		s.log.hot.Store(true)
	}
	u := &s.unwritten
	u.Lock()
	defer u.Unlock()
	if len(u.data)+len(b) > limit {
		if err := s.writeOutLocked(); err != nil {
			return false, err
		}
	}
	need := len(u.data) + len(b)
	if need > cap(u.data) && !s.growLocked(need) {
		return false, nil
	}
	u.data = append(u.data, b...)
	return true, nil
}

// growLocked grows the buffer to hold need bytes, and reports whether the memory limit allowed it. Half of the limit is
// reserved for segments that have no buffer yet.
func (s *segment) growLocked(need int) bool {
	u := &s.unwritten
	size := unwrittenBufferMin
	limit := int64(unwrittenBytesMax)
	for size < need {
		size *= 4
	}
	if cap(u.data) > 0 {
		limit /= 2
	}
	if !s.log.store.memory.take(int64(size-cap(u.data)), limit) {
		return false
	}
	u.data = append(make([]byte, 0, size), u.data...)
	return true
}

// writeOut writes the buffer to the file, creating the file if necessary, and frees the buffer. It does not sync. The
// caller must hold a reference to the segment. It must also prevent a concurrent DeleteLog, after which the path may
// belong to another log.
func (s *segment) writeOut() error {
	s.unwritten.Lock()
	defer s.unwritten.Unlock()
	if err := s.writeOutLocked(); err != nil {
		return err
	}
	s.forgetLocked()
	return nil
}

// writeOutLocked is like writeOut, but keeps the emptied buffer for reuse.
func (s *segment) writeOutLocked() error {
	u := &s.unwritten
	if len(u.data) == 0 {
		return nil
	}
	f, err := s.handle(true)
	if err != nil {
		return err
	}
	n, err := f.WriteAt(u.data, s.inFile.Load())
	if err == nil && n < len(u.data) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return s.log.ioError("append", err)
	}
	// Advance only after a complete write. After an error the buffer is kept, and a retry writes at the same position.
	s.inFile.Add(int64(len(u.data)))
	u.data = u.data[:0]
	return nil
}

// forgetUnwritten discards the write buffer when the log is deleted.
func (s *segment) forgetUnwritten() {
	s.unwritten.Lock()
	defer s.unwritten.Unlock()
	s.forgetLocked()
}

func (s *segment) forgetLocked() {
	s.log.store.memory.taken.Add(-int64(cap(s.unwritten.data)))
	s.unwritten.data = nil
}

// isUnwritten reports whether the segment has buffered bytes that are not in its file.
func (s *segment) isUnwritten() bool {
	s.unwritten.RLock()
	defer s.unwritten.RUnlock()
	return len(s.unwritten.data) > 0
}

// ReadAt reads from the segment's file and its write buffer. The caller must hold a reference to the segment.
func (s *segment) ReadAt(b []byte, at int64) (int, error) {
	return s.readAt(context.Background(), b, at)
}

// readAt is like ReadAt, but stops waiting for a cluster's store when ctx is done.
func (s *segment) readAt(ctx context.Context, b []byte, at int64) (int, error) {
	fromFile := int64(math.MaxInt64)
	inMemory := 0
	s.unwritten.RLock()
	if data := s.unwritten.data; len(data) > 0 {
		fromFile = max(s.inFile.Load()-at, 0)
		if fromFile < int64(len(b)) {
			if skip := max(at-s.inFile.Load(), 0); skip < int64(len(data)) {
				inMemory = copy(b[fromFile:], data[skip:])
			}
		}
	}
	s.unwritten.RUnlock()
	n := 0
	if fromFile > 0 {
		// No lock is needed, because bytes in the file never change.
		f, err := s.handle(false)
		if err != nil {
			return 0, err
		}
		part := b[:min(int64(len(b)), fromFile)]
		n, err = disk.ReadAt(ctx, f, part, at)
		if n < len(part) || n == len(b) {
			return n, err
		}
	}
	n += inMemory
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}
