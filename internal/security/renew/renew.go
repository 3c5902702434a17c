// Package renew caches credentials, and renews them in the background before they expire.
package renew

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// Pause is the shortest time between two loads, so that failing requests do not flood the provider.
	Pause = time.Second
	// Never is the delay for credentials that are renewed only if a server rejects them.
	Never = 100 * 365 * 24 * time.Hour
	// retryMax is the longest delay after a failed load.
	retryMax = time.Minute
)

// Cache holds credentials of type T. Valid ones stay in use until a load returns other valid ones. A Cache is safe for
// concurrent use. Its fields must not change after the first call.
type Cache[T any] struct {
	// Load gets new credentials. It must have a time limit, and is never called concurrently. Its context is not that
	// of any caller, because several may wait for it.
	Load func(context.Context) (T, error)
	// Valid reports whether credentials may still work. It must return false for the zero value.
	Valid func(T) bool
	// Delay returns the time from now until valid credentials are due for renewal.
	Delay func(T) time.Duration
	// Patience is how long Get waits for a renewal although the cached credentials are valid. It is for callers that
	// call Get rarely, and would otherwise receive credentials that are about to expire.
	Patience time.Duration

	mu struct {
		sync.Mutex
		value   T
		err     error         // the error of the last load
		loaded  time.Time     // when the last load finished
		due     time.Time     // the earliest time of the next load
		loading chan struct{} // closed when the current load finishes; nil if none is running
	}
}

// Get returns the credentials. It blocks for longer than Patience only if no valid ones are cached. If the last load
// succeeded, Get returns even credentials that look expired: the local clock may be wrong, so the server decides.
func (c *Cache[T]) Get(ctx context.Context) (T, error) {
	var none T
	old, loading := c.startIfDue()
	var impatient <-chan time.Time
	if loading != nil && c.Valid(old) {
		if c.Patience == 0 {
			return old, nil
		}
		impatient = time.After(c.Patience)
	}
	for loading != nil {
		select {
		case <-loading:
			loading = nil
		case <-impatient:
			// If the credentials have expired during the wait, Get keeps waiting.
			if c.Valid(old) {
				return old, nil
			}
		case <-ctx.Done():
			return none, fmt.Errorf("waiting for credentials: %w", ctx.Err())
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.err != nil && !c.Valid(c.mu.value) {
		return none, c.mu.err
	}
	return c.mu.value, nil
}

// startIfDue returns the cached credentials, and the channel of the running load, if there is one.
func (c *Cache[T]) startIfDue() (T, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.loading == nil && !time.Now().Before(c.mu.due) {
		c.mu.loading = make(chan struct{})
		go c.reload()
	}
	return c.mu.value, c.mu.loading
}

func (c *Cache[T]) reload() {
	// The lock is not held yet, so that Get can return the cached credentials during the load.
	value, err := c.Load(context.Background())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.err = err
	// Invalid credentials never replace valid ones.
	if err == nil && (c.Valid(value) || !c.Valid(c.mu.value)) {
		c.mu.value = value
	}
	var delay time.Duration
	if c.Valid(c.mu.value) {
		delay = c.Delay(c.mu.value)
	}
	if err != nil {
		delay = min(delay, retryMax)
	}
	c.mu.loaded = time.Now()
	c.mu.due = c.mu.loaded.Add(max(delay, Pause))
	close(c.mu.loading)
	c.mu.loading = nil
}

// Rejected schedules a renewal after a server has denied a request, since the credentials may have been revoked or
// replaced.
func (c *Cache[T]) Rejected() { c.RejectedIf(func(T) bool { return true }) }

// RejectedIf is like Rejected, but does nothing unless wasRejected returns true for the cached credentials.
func (c *Cache[T]) RejectedIf(wasRejected func(T) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wasRejected(c.mu.value) {
		c.mu.due = c.mu.loaded.Add(Pause)
	}
}
