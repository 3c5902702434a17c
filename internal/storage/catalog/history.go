package catalog

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Limits of the frames that are kept in memory for Since. A copy that lags further gets a snapshot.
const (
	historyFramesMax = 4096
	historyBytesMax  = 8 << 20
)

// history holds the published revision and the frames that led to it. Its lock is never held during I/O.
type history struct {
	revision atomic.Uint64 // see Catalog.Revision; written under mu

	mu       sync.Mutex
	followed bool          // since was called; until then no frames are kept
	frames   [][]byte      // consecutive and immutable; the last one carries revision-1
	bytes    int           // total size of frames
	next     chan struct{} // closed by advance; nil if there are no waiters
}

// advance publishes a revision. steps holds the encoded changes of each frame since the previous revision. It is empty
// if the revision was reached through a snapshot.
func (h *history) advance(revision uint64, steps [][]byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(steps) == 0 {
		h.frames = nil
		h.bytes = 0
	}
	if h.followed {
		for i, changes := range steps {
			f := appendFrame(nil, revision-uint64(len(steps)-i), flagAppend, changes)
			h.frames = append(h.frames, f)
			h.bytes += len(f)
		}
	}
	for len(h.frames) > historyFramesMax || h.bytes > historyBytesMax {
		h.bytes -= len(h.frames[0])
		h.frames[0] = nil // do not keep the frame alive through the backing array
		h.frames = h.frames[1:]
	}
	h.revision.Store(revision)
	if h.next != nil {
		close(h.next)
		h.next = nil
	}
}

// since returns the frames that a copy at the given revision lacks, and reports whether all of them are in memory.
func (h *history) since(revision uint64) (frames [][]byte, complete bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.followed = true
	missing := max(h.revision.Load(), revision) - revision
	if missing > uint64(len(h.frames)) {
		return nil, false
	}
	return slices.Clone(h.frames[len(h.frames)-int(missing):]), true
}

func (h *history) changed() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		h.next = make(chan struct{})
	}
	return h.next
}
