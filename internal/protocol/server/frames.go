package server

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
)

const (
	// wholeFrameBytes is the size of the largest frame that reserves all its memory up front. Larger frames reserve it
	// as their bytes arrive.
	wholeFrameBytes = 4 << 20
	// framePieceBytes is the size of the chunks in which a frame is read, and in which a large frame reserves memory.
	framePieceBytes = 256 << 10
)

// frameMemory shares InFlightBytesMax among the frames that do not fit in a read buffer. A frame waits if the memory is
// exhausted.
//
// Large frames, those above wholeFrameBytes, wait for more memory while they already hold some. To prevent deadlock, a
// large frame is granted a chunk only if all partly read frames can still complete afterwards, in some order (the
// banker's algorithm). Other frames cannot cause a deadlock, because they are being handled or wait only for their
// clients.
type frameMemory struct {
	bytesMax int64
	largeMax int64 // the part of bytesMax that partly read large frames may hold in total
	smallMax int64 // the part of bytesMax that the other frames may hold in total
	mu       struct {
		sync.Mutex
		used         int64
		smallBytes   int64    // bytes held by frames that are not large
		partial      []*frame // partly read large frames, by ascending remaining size
		partialBytes int64    // bytes held by the partly read frames
		waiting      []*frame // frames waiting for memory: partly read ones first, then the rest by arrival
	}
}

// frame is the memory reservation of one request frame. The connection's reader owns it. While it waits for memory, it
// is guarded by frameMemory.mu.
type frame struct {
	size    int64         // total size of the frame
	held    int64         // bytes reserved so far
	wants   int64         // bytes that the frame is waiting for
	granted chan struct{} // closed when the memory is granted; nil if the frame never waited
	pool    *frameMemory
}

func newFrameMemory(bytesMax, frameBytesMax int64) *frameMemory {
	return &frameMemory{bytesMax: bytesMax, smallMax: bytesMax, largeMax: max(bytesMax-bytesMax/8, frameBytesMax)}
}

func (f *frame) large() bool { return f.size > wholeFrameBytes }

// remaining returns the number of bytes that the frame has yet to reserve.
func (f *frame) remaining() int64 { return f.size - f.held }

// take reserves n bytes for f, and returns nil if that succeeds immediately. Otherwise it returns a channel that is
// closed when the bytes are granted, and the caller must call wait.
func (m *frameMemory) take(f *frame, n int64) (granted <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f.wants = n
	if len(m.mu.waiting) == 0 && m.fitsLocked(f) {
		m.giveLocked(f)
		return nil
	}
	f.granted = make(chan struct{})
	granted = f.granted
	at := len(m.mu.waiting)
	// A frame that already holds memory goes before those that hold none, because it frees that memory when it ends.
	if f.held > 0 {
		if i := slices.IndexFunc(m.mu.waiting, func(o *frame) bool { return o.held == 0 }); i >= 0 {
			at = i
		}
	}
	m.mu.waiting = slices.Insert(m.mu.waiting, at, f)
	m.grantLocked()
	return granted
}

// wait blocks until the frame is granted its memory. It returns an error if ctx is cancelled first.
func (m *frameMemory) wait(ctx context.Context, f *frame, granted <-chan struct{}) error {
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.Index(m.mu.waiting, f)
	if i < 0 {
		return nil // the memory was granted just as ctx was cancelled
	}
	m.mu.waiting = slices.Delete(m.mu.waiting, i, i+1)
	m.grantLocked() // later waiters may fit now
	return context.Cause(ctx)
}

// release frees all memory that the frame holds.
func (m *frameMemory) release(f *frame) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.used -= f.held
	if f.large() {
		m.removePartialLocked(f)
	} else {
		m.mu.smallBytes -= f.held
	}
	*f = frame{}
	m.grantLocked()
}

// used returns the number of reserved bytes.
func (m *frameMemory) used() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.used
}

// hasWaiters reports whether any frame is waiting for memory.
func (m *frameMemory) hasWaiters() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.mu.waiting) > 0
}

// grantLocked grants memory to the waiting frames in queue order, with two exceptions. Small frames may overtake a
// large frame that cannot start yet. Partly read frames may overtake each other, because any of them may be the one
// that can complete.
func (m *frameMemory) grantLocked() {
	if len(m.mu.waiting) == 0 {
		return
	}
	left := m.mu.waiting[:0]
	full := false
	fullForLarge := false
	// refused is the smallest remaining size of any partly read frame that this loop has refused memory. The loop skips
	// partly read frames that have more bytes left than that.
	refused := int64(math.MaxInt64)
	for _, f := range m.mu.waiting {
		skip := full || (fullForLarge && f.large())
		if f.held > 0 {
			skip = f.remaining() > refused
		}
		if !skip && m.fitsLocked(f) {
			m.giveLocked(f)
			close(f.granted)
			continue
		}
		if f.held > 0 {
			refused = min(refused, f.remaining())
		} else {
			full = full || !f.large()
			fullForLarge = true
		}
		left = append(left, f)
	}
	clear(m.mu.waiting[len(left):])
	m.mu.waiting = left
}

// fitsLocked reports whether f.wants bytes can be granted now.
func (m *frameMemory) fitsLocked(f *frame) bool {
	switch {
	case f.wants > m.bytesMax-m.mu.used:
		return false
	case f.large():
		return f.wants <= m.spareLocked(f)
	}
	return f.wants <= m.smallMax-m.mu.smallBytes
}

// spareLocked returns how many bytes the large frame f may reserve so that all partly read frames can still complete,
// in order of remaining size. Frames that need more than f are unaffected, because f completes and frees its memory
// before them.
func (m *frameMemory) spareLocked(f *frame) int64 {
	free := m.largeMax - m.mu.partialBytes
	spare := free
	for _, o := range m.mu.partial {
		if o == f {
			return spare
		}
		if o.remaining() > f.remaining() {
			break
		}
		spare = min(spare, free-o.remaining())
		free += o.held // o frees its memory when it completes
	}
	if f.held == 0 && f.size > free {
		return 0 // f would not fit even after the frames ahead of it have freed their memory
	}
	return spare
}

func (m *frameMemory) giveLocked(f *frame) {
	if f.large() {
		m.removePartialLocked(f)
	} else {
		m.mu.smallBytes += f.wants
	}
	m.mu.used += f.wants
	f.held += f.wants
	f.wants = 0
	if f.large() && f.remaining() > 0 {
		at, _ := slices.BinarySearchFunc(m.mu.partial, f, func(o, f *frame) int {
			return cmp.Compare(o.remaining(), f.remaining())
		})
		m.mu.partial = slices.Insert(m.mu.partial, at, f)
		m.mu.partialBytes += f.held
	}
}

func (m *frameMemory) removePartialLocked(f *frame) {
	if i := slices.Index(m.mu.partial, f); i >= 0 {
		m.mu.partial = slices.Delete(m.mu.partial, i, i+1)
		m.mu.partialBytes -= f.held
	}
}
