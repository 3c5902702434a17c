// Package iolock provides the mutexes that may be held while waiting for a disk, the store or another broker, or for
// another such mutex.
//
// In a broker they are those of package sync. A simulation needs different ones: the clock of testing/synctest stands
// still while any goroutine waits for a sync.Mutex, so a holder that waits for a slow store would never continue.
package iolock

import (
	"sync"
	"sync/atomic"
)

var simulated bool

// Simulate makes all mutexes wait in a way that lets the clock of testing/synctest advance. Call it from an init
// function of a test, before any mutex is used.
func Simulate() { simulated = true }

// Mutex is like sync.Mutex.
type Mutex struct {
	mu    sync.Mutex
	queue lazyQueue
}

// Lock locks m.
func (m *Mutex) Lock() {
	if simulated {
		m.queue.acquire(writer)
		return
	}
	m.mu.Lock()
}

// TryLock locks m if it is free, and reports whether it did.
func (m *Mutex) TryLock() bool {
	if simulated {
		return m.queue.tryAcquire()
	}
	return m.mu.TryLock()
}

// Unlock unlocks m.
func (m *Mutex) Unlock() {
	if simulated {
		m.queue.release(writer)
		return
	}
	m.mu.Unlock()
}

// RWMutex is like sync.RWMutex.
type RWMutex struct {
	mu    sync.RWMutex
	queue lazyQueue
}

// Lock locks m for writing.
func (m *RWMutex) Lock() {
	if simulated {
		m.queue.acquire(writer)
		return
	}
	m.mu.Lock()
}

// TryLock locks m for writing if it is free, and reports whether it did.
func (m *RWMutex) TryLock() bool {
	if simulated {
		return m.queue.tryAcquire()
	}
	return m.mu.TryLock()
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() {
	if simulated {
		m.queue.release(writer)
		return
	}
	m.mu.Unlock()
}

// RLock locks m for reading.
func (m *RWMutex) RLock() {
	if simulated {
		m.queue.acquire(reader)
		return
	}
	m.mu.RLock()
}

// RUnlock undoes RLock.
func (m *RWMutex) RUnlock() {
	if simulated {
		m.queue.release(reader)
		return
	}
	m.mu.RUnlock()
}

// The amounts that a holder adds to queue.holders.
const (
	writer = -1
	reader = 1
)

// queue is a lock that admits its waiters in order. As with sync.RWMutex, a waiting writer blocks later readers.
type queue struct {
	mu                sync.Mutex
	changed           sync.Cond
	arrived, admitted uint64
	holders           int
}

// isFreeFor reports whether the holders admit one more of a kind. Only readers share the lock.
func (q *queue) isFreeFor(kind int) bool {
	return q.holders == 0 || (kind == reader && q.holders != writer)
}

// lazyQueue allocates a queue at first use, so that a mutex in a broker grows by only one word.
type lazyQueue struct{ queue atomic.Pointer[queue] }

// locked returns the queue with its mu locked.
func (l *lazyQueue) locked() *queue {
	if l.queue.Load() == nil {
		q := &queue{}
		q.changed.L = &q.mu
		l.queue.CompareAndSwap(nil, q)
	}
	q := l.queue.Load()
	q.mu.Lock()
	return q
}

func (l *lazyQueue) acquire(kind int) {
	q := l.locked()
	defer q.mu.Unlock()
	ticket := q.arrived
	q.arrived++
	for q.admitted != ticket || !q.isFreeFor(kind) {
		q.changed.Wait()
	}
	q.admitted++
	q.holders += kind
	if kind == reader {
		q.changed.Broadcast() // the next waiter may be a reader too
	}
}

func (l *lazyQueue) tryAcquire() bool {
	q := l.locked()
	defer q.mu.Unlock()
	if q.holders != 0 || q.admitted != q.arrived {
		return false
	}
	q.holders = writer
	return true
}

func (l *lazyQueue) release(kind int) {
	q := l.locked()
	defer q.mu.Unlock()
	if q.holders*kind <= 0 {
		panic("BUG: unlock of a mutex that is not locked")
	}
	q.holders -= kind
	q.changed.Broadcast()
}
