package login

import (
	"context"
	"net/netip"
	"slices"
	"sync"
)

// fairSemaphore limits the number of concurrent password checks. It serves client networks round-robin, so a network
// with thousands of waiters delays the others by only one check per round.
type fairSemaphore struct {
	mu      sync.Mutex
	free    int
	waiting map[netip.Prefix][]chan struct{} // waiters in order of arrival; closing a channel grants a slot
	next    []netip.Prefix                   // networks that have waiters, in round-robin order
}

func newFairSemaphore(n int) *fairSemaphore {
	return &fairSemaphore{free: n, waiting: map[netip.Prefix][]chan struct{}{}}
}

// networkOf returns the address range that a single client may control: one IPv4 address, or an IPv6 /64.
func networkOf(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	p, _ := a.Prefix(bits) // the zero Addr yields the zero Prefix
	return p
}

// acquire waits for a slot until ctx is cancelled. If it returns nil, the caller must call release.
func (t *fairSemaphore) acquire(ctx context.Context, from netip.Addr) error {
	network := networkOf(from)
	t.mu.Lock()
	// A slot is free only while there is no waiter, so this overtakes none.
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return nil
	}
	mine := make(chan struct{})
	if len(t.waiting[network]) == 0 {
		t.next = append(t.next, network)
	}
	t.waiting[network] = append(t.waiting[network], mine)
	t.mu.Unlock()
	select {
	case <-mine:
		return nil
	case <-ctx.Done():
		t.leave(network, mine)
		return context.Cause(ctx)
	}
}

// leave removes a cancelled waiter from the queue.
func (t *fairSemaphore) leave(network netip.Prefix, mine chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-mine: // the waiter was already granted a slot, so pass it on
		t.passLocked()
		return
	default:
	}
	left := slices.DeleteFunc(t.waiting[network], func(c chan struct{}) bool { return c == mine })
	t.waiting[network] = left
	if len(left) == 0 {
		delete(t.waiting, network)
		t.next = slices.DeleteFunc(t.next, func(p netip.Prefix) bool { return p == network })
	}
}

func (t *fairSemaphore) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.passLocked()
}

// passLocked hands a slot to the next waiter, or frees it if there is none.
func (t *fairSemaphore) passLocked() {
	if len(t.next) == 0 {
		t.free++
		return
	}
	network := t.next[0]
	t.next = t.next[1:]
	queue := t.waiting[network]
	close(queue[0])
	if len(queue) == 1 {
		delete(t.waiting, network)
		return
	}
	t.waiting[network] = queue[1:]
	t.next = append(t.next, network)
}
