package fleet

import (
	"context"
	"runtime/metrics"
	"slices"
	"sync"

	"ottla/internal/investigate/collect"
)

const (
	// openScansMax is the most scans that have started and not ended. At the default interval, it allows twelve
	// clusters a second.
	openScansMax = 256
	// While the heap has more than openHeapMax bytes, there are no more open scans than slots. The evidence of one
	// cluster takes from kilobytes to tens of megabytes, so a count alone does not bound the memory.
	openHeapMax = 512 << 20
)

// slots bounds the scans that send requests, and the open ones. A scan needs a slot to send requests. It gives that
// back while it waits for its second reading, but remains open. Scans that resume go before new ones, so that their
// intervals grow as little as possible.
type slots struct {
	size int
	heap func() uint64 // returns the bytes in use

	mu       sync.Mutex
	taken    int
	open     int
	resuming []chan struct{}
	starting []chan struct{}
}

func newSlots(size int, heap func() uint64) *slots { return &slots{size: size, heap: heap} }

// heapInUse includes garbage, because the figure without it is as old as the last collection.
func heapInUse() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// start opens a scan and takes a slot for it. It reports false if ctx ended first.
func (s *slots) start(ctx context.Context) bool { return s.await(ctx, &s.starting) }

// resume takes a slot for an open scan. It reports false if ctx ended first.
func (s *slots) resume(ctx context.Context) bool { return s.await(ctx, &s.resuming) }

func (s *slots) await(ctx context.Context, queue *[]chan struct{}) bool {
	if ctx.Err() != nil {
		return false
	}
	granted := make(chan struct{})
	s.change(func() { *queue = append(*queue, granted) })
	select {
	case <-granted:
		return true
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(*queue, granted)
	if i < 0 {
		return true // The slot was granted while ctx ended, so the caller has to give it back.
	}
	*queue = slices.Delete(*queue, i, i+1)
	return false
}

// yield gives a slot back.
func (s *slots) yield() { s.change(func() { s.taken-- }) }

// end closes a scan that has no slot.
func (s *slots) end() { s.change(func() { s.open-- }) }

// change runs f under the lock, and then hands out the free slots.
func (s *slots) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	for s.taken < s.size {
		queue := &s.resuming
		if len(*queue) == 0 {
			if len(s.starting) == 0 || !s.mayOpenLocked() {
				return
			}
			queue = &s.starting
			s.open++
		}
		s.taken++
		close((*queue)[0])
		*queue = (*queue)[1:]
	}
}

func (s *slots) mayOpenLocked() bool {
	return s.open < s.size || (s.open < openScansMax && s.heap() < openHeapMax)
}

// claims lets one scan at a time probe a cluster that the list has under several names. Each would otherwise count
// the producer ids that the other requests.
type claims struct {
	mu    sync.Mutex
	byKey map[string][]claim
}

// A claim is the lock of one cluster. A send takes it, and a receive releases it.
type claim struct {
	identity collect.Identity
	lock     chan struct{}
}

// of returns a cluster's lock. Clusters with the same key share one, unless their topics show that they differ.
func (c *claims) of(id collect.Identity) chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lock chan struct{}
	for _, known := range c.byKey[id.Key] {
		same, different := id.Compare(known.identity)
		if same {
			return known.lock
		}
		// If the topics prove neither, the first such cluster applies, unless a later one is certainly the same.
		if !different && lock == nil {
			lock = known.lock
		}
	}
	if lock != nil {
		return lock
	}
	if c.byKey == nil {
		c.byKey = map[string][]claim{}
	}
	lock = make(chan struct{}, 1)
	c.byKey[id.Key] = append(c.byKey[id.Key], claim{identity: id, lock: lock})
	return lock
}
