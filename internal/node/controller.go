package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ottla/internal/broker"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// ownFrontWaitMax is how long a new controller waits for its own front to follow it before it reports that it serves.
const ownFrontWaitMax = 10 * time.Second

// controller is what the owner of volume 0 runs in addition to the volume's home.
//
// Forwarded requests have their own handlers, which work on the catalog of volume 0 as those of a single broker do.
// The controller's front learns of changes from its copy, like every other front.
type controller struct {
	front    *clusterFront
	started  time.Time
	access   *access        // of the current home
	handlers *broker.Broker // of the current home
}

// becomeController opens volume 0, and starts to serve the other brokers. It implements member.Options.Serve.
func (c *clusterFront) becomeController(ctx context.Context, p member.Assignment) (member.Server, error) {
	if seen := c.follower.Epoch(); seen >= p.Epoch {
		restored := fmt.Errorf("%w: its log is in epoch %d, but this broker has seen epoch %d", member.ErrRestored, p.Epoch-1, seen)
		return nil, cmp.Or(p.Volume.ConfirmOwnership(ctx), restored)
	}
	if err := c.bindKafka(); err != nil {
		return nil, err
	}
	c.bindPages()
	c.schemas.rebind()
	x := c.newOwnership(0)
	x.controller = &controller{front: c, started: time.Now()}
	c.volumes.add(x)
	if err := x.start(ctx, p.Volume); err != nil {
		c.volumes.remove(0)
		return nil, err
	}
	return x, nil
}

// prepare loads the users, ACLs and quotas of a new home, and builds its handlers and its manager of copies.
func (x *controller) prepare(h *home) error {
	x.access = &access{config: h.config, logger: h.logger, trail: x.front.trail, catalog: h.catalog, noListeners: true}
	if err := x.access.openAccess(); err != nil {
		x.access.closeAccess()
		return err
	}
	o := x.front.brokerOptions(x.access)
	o.Home = h.parts
	x.handlers = broker.New(o)
	h.openManager(x.access, x.handlers, &x.front.schemas)
	return nil
}

// serve serves the other brokers from a home that was prepared.
func (x *controller) serve(ctx context.Context, h *home) {
	c := x.front
	home := control.Home{Share: h.share, Catalog: h.catalog, Serve: x.handlers.ServeForwarded}
	if !h.rewind.failedOver.IsZero() {
		home.FirstRevision = h.catalog.Revision()
	}
	if running := c.control.Load(); running != nil {
		running.Resume(home)
		c.follower.Report()
		return
	}
	here := control.Location{Epoch: h.volume.Epoch(), Address: c.process.address()}
	c.control.Store(control.StartController(control.ControllerOptions{
		Location:       here,
		ID:             c.id,
		Transport:      c,
		Mux:            c.process.port.Mux(),
		Probe:          c.process.port.Probe,
		Home:           home,
		CheckOwnership: h.volume.CheckOwnership,
		Owned:          x.started, // opening the home has made a commit since then
		ProfileOf:      func(e *member.Entry) *control.Profile { return profileOf(c.catalog, e) },
		Differences:    c.process.agreement.Load().list,
		Members:        c.view.Members,
		Previous:       c.follower.Layout(),
		Logger:         c.logger,
		Growth: func(ctx context.Context, known []uint32) ([]uint32, error) {
			return volume.Growth(ctx, c.process.store, known)
		},
	}))
	c.follower.Follow(here)
	waiting, cancel := context.WithTimeout(ctx, ownFrontWaitMax)
	defer cancel()
	_ = c.follower.Await(waiting, func() bool { // after a timeout, applyLease reports the cause
		return c.follower.Layout().VolumeOf(0).Run >= h.catalog.Run() && c.follower.Current(time.Now())
	})
	c.requests.SetServes(true)
}

// suspend returns when no forwarded request uses the home.
func (x *controller) suspend(ctx context.Context) {
	x.front.control.Load().Suspend(ctx)
	x.access.closeAccess()
}

func (x *controller) close() {
	x.front.requests.SetServes(false)
	x.front.control.Swap(nil).Close()
	x.front.volumes.remove(0)
	x.front.yieldSharedAddress()
}
