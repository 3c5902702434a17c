package control

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/broker"
	"ottla/internal/catalog"
	"ottla/internal/cluster/layout"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
)

// checkInterval is how often the controller checks that it still owns volume 0. Each check extends all leases.
const checkInterval = 3 * time.Second

// ControllerOptions configure a Controller. All fields are required.
type ControllerOptions struct {
	Location
	ID        int32
	Transport peers.Transport
	Mux       *peers.Mux
	// Probe is like member.Options.Listens.
	Probe   func(ctx context.Context, address string) error
	Catalog *catalog.Catalog // the catalog of volume 0
	// CheckOwnership returns nil if this broker still owned volume 0 when the call started. Owned is an earlier time
	// at which it did.
	CheckOwnership func(context.Context) error
	Owned          time.Time
	// Serve executes a forwarded request.
	Serve func(context.Context, *broker.Forwarded) (*broker.ForwardResult, error)
	// Members returns the other brokers according to their heartbeats in the store.
	Members func() []member.Other
	// Previous is the last layout that this broker received. It stands in for reports that have yet to arrive.
	Previous *layout.Layout
}

// Controller serves the followers of one epoch of volume 0. It is safe for concurrent use.
type Controller struct {
	o       ControllerOptions
	started time.Time
	layout  atomic.Pointer[layout.Layout]

	ctx      context.Context // cancelled when Close starts
	cancel   context.CancelFunc
	requests context.Context // cancelled when Close stops waiting for forwarded requests
	abort    context.CancelFunc
	calls    sync.WaitGroup // calls in progress, and background work

	mu struct {
		sync.Mutex
		owned    time.Time // the start of the last successful ownership check
		peers    map[int32]*peer
		slots    []layout.Volume
		version  uint64                   // of the layout
		started  map[uint64]time.Duration // the expiry of each forwarded change that was started
		changed  signal                   // raised with each version
		reported signal
	}
}

var errClosed = errors.New("this broker is no longer the controller")

// StartController starts to serve followers. The caller must close it before it closes the catalog.
func StartController(o ControllerOptions) *Controller {
	c := &Controller{o: o, started: time.Now()}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.requests, c.abort = context.WithCancel(context.Background())
	c.mu.owned, c.mu.slots = o.Owned, slices.Clone(o.Previous.Slots)
	c.mu.peers, c.mu.started = map[int32]*peer{}, map[uint64]time.Duration{}
	for _, b := range o.Previous.Brokers {
		c.mu.peers[b.ID] = expectedPeer(b)
	}
	c.supervise()
	handle(c, followCall, c.follow)
	handle(c, changesCall, c.changes)
	handle(c, revisionCall, c.revision)
	forwardCall.Handle(o.Mux, c.forward)
	c.calls.Go(func() {
		for pause(c.ctx, superviseInterval) {
			c.supervise()
		}
	})
	c.calls.Go(c.extendLeases)
	return c
}

// handle registers a handler that runs only while the controller is open.
func handle[Req, Resp any](c *Controller, call peers.Call[Req, Resp], f func(context.Context, *Req) (*Resp, error)) {
	call.Handle(c.o.Mux, func(ctx context.Context, req *Req) (*Resp, error) {
		if !c.enter() {
			return nil, errClosed
		}
		defer c.calls.Done()
		ctx, cancel := either(ctx, c.ctx)
		defer cancel()
		return f(ctx, req)
	})
}

// enter adds a call to c.calls, unless the controller is closed.
func (c *Controller) enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.calls.Add(1)
	return true
}

// Close rejects further calls, and waits for those in progress. Forwarded requests may finish until ctx is done.
func (c *Controller) Close(ctx context.Context) {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	defer c.abort()
	defer context.AfterFunc(ctx, c.abort)()
	c.calls.Wait()
}

func (c *Controller) now() stamp { return stamp{c.o.Epoch, time.Since(c.started)} }

func (c *Controller) extendLeases() {
	for {
		// The timeout restarts the backoff of the store's retries, so that the end of an outage is noticed soon.
		ctx, cancel := context.WithTimeout(c.ctx, LeaseMax/3)
		next := time.Now().Add(checkInterval)
		_ = c.checkOwnership(ctx) // after a failure, the leases simply run out
		cancel()
		if !pause(c.ctx, time.Until(next)) {
			return
		}
	}
}

func (c *Controller) checkOwnership(ctx context.Context) error {
	started := time.Now()
	if err := c.o.CheckOwnership(ctx); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if started.After(c.mu.owned) {
		c.mu.owned = started
	}
	return nil
}

// follow handles followCall. It returns when the broker's catalog or layout is outdated, or after pollMax.
func (c *Controller) follow(ctx context.Context, r *report) (*news, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.acceptLocked(r)
	if p == nil || r.Leaves {
		return &news{Stamp: c.now()}, nil
	}
	if committed := c.o.Catalog.Changed(); c.o.Catalog.Revision() == r.Revision && c.mu.version == r.Version {
		changed := c.mu.changed.next()
		p.polls++
		c.mu.Unlock()
		select {
		case <-committed:
		case <-changed:
		case <-time.After(pollMax):
		case <-ctx.Done():
		}
		c.mu.Lock()
		p.polls--
	}
	p.responded = time.Now()
	n := &news{
		Stamp: c.now(), Accepted: true, CheckAge: time.Since(c.mu.owned), Revision: c.o.Catalog.Revision(),
		Version: c.mu.version,
	}
	if n.Version != r.Version {
		n.Layout = c.layout.Load()
	}
	return n, nil
}

// changes handles changesCall.
func (c *Controller) changes(_ context.Context, after *uint64) (*[]byte, error) {
	update, err := c.o.Catalog.Since(*after)
	return &update, err
}
