package control

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/storage/layout"
)

// checkInterval is how often the controller checks that it still owns volume 0. Each check extends all leases.
const checkInterval = 3 * time.Second

// ControllerOptions configure a Controller. All fields are required.
type ControllerOptions struct {
	Location
	ID        int32
	Transport peers.Transport
	Mux       *peers.Mux
	// Probe is like member.Host.Listens.
	Probe func(ctx context.Context, address string) error
	Home  Home
	// Growth is like volume.Growth.
	Growth func(ctx context.Context, known []uint32) ([]uint32, error)
	Logger *slog.Logger
	// CheckOwnership returns nil if this broker still owned volume 0 when the call started. Owned is an earlier time
	// at which it did.
	CheckOwnership func(context.Context) error
	Owned          time.Time
	// Members returns the other brokers according to their heartbeats in the store.
	Members func() []member.Other
	// ProfileOf returns the profile of a broker that reports none, or nil if its settings are unknown.
	ProfileOf func(*member.Entry) *Profile
	// Differences returns layout.Layout.Differences.
	Differences func() []string
	// Previous is the last layout that this broker received. It stands in for reports that have yet to arrive.
	Previous *layout.Layout
}

// Controller serves the followers of one epoch of volume 0. It is safe for concurrent use.
type Controller struct {
	options ControllerOptions
	started time.Time
	layout  atomic.Pointer[layout.Layout]

	ctx    context.Context // cancelled when Close starts
	cancel context.CancelFunc
	calls  sync.WaitGroup // calls in progress, and background work

	mu struct {
		sync.Mutex
		owned     time.Time // the start of the last successful ownership check
		paused    time.Time // when planning was last impossible, because that check was too old
		peers     map[int32]*peer
		slots     []layout.Volume
		home      *openHome
		planner   planner
		unserved  int
		removed   map[layout.Share]uint64  // the highest Held.Removed of each share
		version   uint64                   // of the layout and the assignments
		forwarded map[uint64]time.Duration // the expiry of each forwarded change that was started
		changed   signal                   // raised with each version
		reported  signal

		unknownRacks string // the preferred racks without a broker, as last logged
	}
}

var errClosed = errors.New("this broker is no longer the controller")

// StartController starts to serve followers. The caller must suspend it before it closes the home, and close it later.
func StartController(o ControllerOptions) *Controller {
	c := &Controller{options: o, started: time.Now()}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.Resume(o.Home)
	c.mu.planner = newPlanner(o.ID)
	c.mu.removed = map[layout.Share]uint64{}
	for _, v := range o.Previous.Slots {
		c.mu.planner.observe(v.Share)
	}
	c.mu.owned = o.Owned
	c.mu.slots = slices.Clone(o.Previous.Slots)
	c.mu.peers = map[int32]*peer{}
	c.mu.forwarded = map[uint64]time.Duration{}
	for _, b := range o.Previous.Brokers {
		p := expectedPeer(b)
		// An offline broker keeps no volumes, and may never report. Its entry remains in the store for an hour, and
		// must not delay the assignments of each controller in that time.
		p.dead = b.Offline && b.ID != o.ID
		p.reached = !b.Offline && b.Flaw != layout.Unchecked && b.Flaw != layout.Unreachable
		c.mu.peers[b.ID] = p
	}
	c.supervise()
	followCall.Handle(o.Mux, c.follow)
	handle(c, changesCall, c.changes)
	handle(c, revisionCall, c.revision)
	forwardCall.Handle(o.Mux, c.forward)
	c.calls.Go(func() {
		for timing.Sleep(c.ctx, superviseInterval) {
			c.supervise()
		}
	})
	c.calls.Go(c.extendLeases)
	c.calls.Go(c.watchGrowth)
	return c
}

// handle registers a handler that runs only while the controller is open.
func handle[Req, Resp any](c *Controller, call peers.Call[Req, Resp], f func(context.Context, *Req) (*Resp, error)) {
	call.Handle(c.options.Mux, func(ctx context.Context, req *Req) (*Resp, error) {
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

// Close rejects further calls, and waits for those in progress.
func (c *Controller) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.calls.Wait()
	// The handlers would keep the closed home in memory.
	mux := c.options.Mux
	followCall.Handle(mux, func(context.Context, *report) (*news, error) { return &news{Closed: true}, nil })
	forwardCall.Handle(mux, func(context.Context, *forwardRequest) (*forwardResponse, error) {
		return &forwardResponse{}, nil
	})
	changesCall.Handle(mux, func(context.Context, *changesRequest) (*changesResponse, error) { return nil, errClosed })
	revisionCall.Handle(mux, func(context.Context, *struct{}) (*uint64, error) { return nil, errClosed })
}

func (c *Controller) now() stamp {
	return stamp{Epoch: c.options.Epoch, Clock: time.Since(c.started)}
}

// extendLeases checks the ownership of volume 0 after each checkInterval, until the controller is closed.
func (c *Controller) extendLeases() {
	for {
		// The timeout restarts the backoff of the store's retries, so that the end of an outage is noticed soon.
		ctx, cancel := context.WithTimeout(c.ctx, LeaseMax/3)
		next := time.Now().Add(checkInterval)
		_ = c.checkOwnership(ctx) // after a failure, the leases simply run out
		cancel()
		if !timing.Sleep(c.ctx, time.Until(next)) {
			return
		}
	}
}

func (c *Controller) checkOwnership(ctx context.Context) error {
	started := time.Now()
	if err := c.options.CheckOwnership(ctx); err != nil {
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
	if c.ctx.Err() != nil {
		return &news{Closed: true}, nil
	}
	p := c.acceptLocked(r)
	if p == nil || r.Leaves {
		return &news{Stamp: c.now()}, nil
	}
	// Get the channel before the revision, or a commit between the two would be missed.
	committed := c.mu.home.Catalog.Changed()
	if c.mu.home.Catalog.Revision() == r.Revision && c.mu.version == r.Version {
		changed := c.mu.changed.next()
		p.polls++ // While the call waits without the lock, supervise must not take the broker for missing.
		c.mu.Unlock()
		select {
		case <-committed:
		case <-changed:
		case <-time.After(pollMax):
		case <-c.ctx.Done():
		case <-ctx.Done():
		}
		c.mu.Lock()
		p.polls--
	}
	p.responded = time.Now()
	n := &news{
		Stamp:         c.now(),
		Accepted:      true,
		CheckAge:      time.Since(c.mu.owned),
		Revision:      c.mu.home.Catalog.Revision(),
		Version:       c.mu.version,
		Orders:        c.mu.planner.ordersFor(r.ID),
		FirstRevision: c.mu.home.FirstRevision,
	}
	if n.Version != r.Version {
		n.Layout = c.layout.Load()
	}
	return n, nil
}

// changes handles changesCall.
func (c *Controller) changes(_ context.Context, r *changesRequest) (*changesResponse, error) {
	if r.Epoch != c.options.Epoch {
		return nil, errClosed
	}
	update, err := c.catalog().Since(r.After)
	if len(update) > quickUpdateBytesMax && !r.Large {
		return &changesResponse{Large: true}, err
	}
	return &changesResponse{Update: update}, err
}
