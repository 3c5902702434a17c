package statelog

import "sync"

// follower is a FIFO queue whose single goroutine waits for each item to become ready, and then handles it.
type follower[T any] struct {
	batchMax int
	ready    func(T) <-chan struct{}
	handle   func([]T)
	wake     chan struct{}
	ended    chan struct{}
	mu       struct {
		sync.Mutex
		items  []T
		closed bool
	}
}

// newFollower returns a follower that passes up to batchMax items to each call of handle, which must not retain the
// slice. The callback ready returns a channel that is closed when the given item may be handled.
func newFollower[T any](batchMax int, ready func(T) <-chan struct{}, handle func([]T)) *follower[T] {
	return &follower[T]{
		batchMax: batchMax,
		ready:    ready,
		handle:   handle,
		wake:     make(chan struct{}, 1),
		ended:    make(chan struct{}),
	}
}

// Push appends an item to the queue without blocking.
func (f *follower[T]) Push(item T) {
	f.mu.Lock()
	f.mu.items = append(f.mu.items, item)
	f.mu.Unlock()
	f.signal()
}

func (f *follower[T]) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Close waits until all pushed items have been handled and Run has returned.
func (f *follower[T]) Close() {
	f.mu.Lock()
	f.mu.closed = true
	f.mu.Unlock()
	f.signal()
	<-f.ended
}

// Run handles items until Close is called. It must be called only once.
func (f *follower[T]) Run() {
	defer close(f.ended)
	var taken []T
	for {
		clear(taken)
		f.mu.Lock()
		taken, f.mu.items = f.mu.items, taken[:0] // The two buffers take turns, so that neither is allocated again.
		closed := f.mu.closed
		f.mu.Unlock()
		for left := taken; len(left) > 0; {
			n := f.await(left)
			f.handle(left[:n])
			left = left[n:]
		}
		if len(taken) > 0 {
			continue // Run returns only after a round that has found no items.
		}
		if closed {
			return
		}
		<-f.wake
	}
}

// await waits until the first item is ready, and returns the number of leading items that are ready, up to batchMax.
func (f *follower[T]) await(items []T) int {
	<-f.ready(items[0])
	for n, item := range items[1:min(len(items), f.batchMax)] {
		select {
		case <-f.ready(item):
		default:
			return n + 1
		}
	}
	return min(len(items), f.batchMax)
}
