package control

import (
	"context"
	"sync"

	"ottla/internal/broker"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// Home is the open data directory of volume 0. A split closes it and opens another, while the Controller continues to
// assign volumes.
type Home struct {
	Share   layout.Share
	Catalog *catalog.Catalog
	// FirstRevision is 0 unless the volume may have lost commits. It is then the revision of Catalog after the steps
	// with which it has started. A copy that has reached it under an earlier controller has lost changes.
	FirstRevision uint64
	// Serve executes a forwarded request.
	Serve func(context.Context, *broker.Forwarded) (*broker.ForwardResult, error)
}

// openHome is a Home with the calls that use it.
type openHome struct {
	Home
	ctx      context.Context // cancelled, with Controller.mu held, when Suspend starts
	cancel   context.CancelFunc
	requests context.Context // cancelled when Suspend stops waiting for forwarded requests
	abort    context.CancelFunc
	calls    sync.WaitGroup
}

// Resume makes the controller use a home, after Suspend.
func (c *Controller) Resume(home Home) {
	h := &openHome{Home: home}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.requests, h.abort = context.WithCancel(context.Background())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.home = h
	c.mu.changed.raise()
}

// Suspend returns when the caller may close the home. Forwarded requests may finish until ctx is done, and later ones
// wait at their brokers.
func (c *Controller) Suspend(ctx context.Context) {
	c.mu.Lock()
	h := c.mu.home
	h.cancel()
	c.mu.Unlock()
	defer h.abort()
	defer context.AfterFunc(ctx, h.abort)()
	h.calls.Wait()
}

// enterHome adds a call to the home's calls, and returns the home. It returns nil while the controller is suspended.
func (c *Controller) enterHome() *openHome {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.home.ctx.Err() != nil {
		return nil
	}
	c.mu.home.calls.Add(1)
	return c.mu.home
}

// catalog returns the catalog of the last home. If that is closed, it still reports its last revision.
func (c *Controller) catalog() *catalog.Catalog {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.home.Catalog
}
