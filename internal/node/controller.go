package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ottla/internal/broker"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
)

// ownFrontWaitMax is how long a new controller waits for its own front to follow it before it reports that it serves.
const ownFrontWaitMax = 10 * time.Second

// controller is what the owner of volume 0 runs in addition to its front. It implements member.Server.
//
// Forwarded requests have their own handlers, which work on the catalog of volume 0 as those of a single broker do.
// The controller's front learns of changes from its copy, like every other front.
type controller struct {
	access
	front   *clusterFront
	home    *home
	control *control.Controller
}

// becomeController opens volume 0, and starts to serve the other brokers. It implements member.Options.Serve.
func (c *clusterFront) becomeController(ctx context.Context, p member.Assignment) (member.Server, error) {
	started := time.Now()
	if seen := c.follower.Epoch(); seen >= p.Epoch {
		restored := fmt.Errorf("%w: its log is in epoch %d, but this broker has seen epoch %d", member.ErrRestored, p.Epoch-1, seen)
		return nil, cmp.Or(p.Volume.ConfirmOwnership(ctx), restored)
	}
	if err := c.bindKafka(); err != nil {
		return nil, err
	}
	c.bindPages()
	h, err := c.openHome(ctx, p.Volume, p.Dir)
	if err != nil {
		return nil, err
	}
	x := &controller{access: access{config: c.config, logger: c.logger, catalog: h.catalog, noListeners: true}, front: c, home: h}
	if err := x.openAccess(); err != nil {
		x.closeAccess()
		return nil, h.startFailure(err, h.close(context.Background()))
	}
	handlers := c.brokerOptions(&x.access)
	handlers.Home = h.parts
	only := c.addHome(h)
	here := control.Location{Epoch: p.Epoch, Address: c.process.address()}
	x.control = control.StartController(control.ControllerOptions{
		Location: here, ID: c.id, Transport: c, Mux: c.process.port.Mux(), Probe: c.process.port.Probe, Catalog: h.catalog,
		CheckOwnership: p.Volume.CheckOwnership, Owned: started, // opening the home has made a commit since then
		Serve: broker.New(handlers).ServeForwarded, Members: c.view.Others, Previous: c.follower.Layout(),
	})
	c.follower.Follow(here)
	waiting, cancel := context.WithTimeout(ctx, ownFrontWaitMax)
	defer cancel()
	_ = c.follower.Await(waiting, func() bool { // after a timeout, applyLease reports the cause
		return c.follower.Layout().VolumeOf(0).Run >= h.catalog.Run() && c.follower.Current(time.Now())
	})
	c.requests.SetServes(true)
	if only {
		c.announce(c.process.o.Banner, h, started)
	}
	return x, nil
}

// Stop implements member.Server.
func (x *controller) Stop(ctx context.Context) error {
	x.front.requests.SetServes(false)
	x.home.endWaits()
	x.control.Close(ctx)
	x.closeAccess()
	return x.front.closeHome(ctx, x.home)
}

// Offline implements member.Server.
func (x *controller) Offline() <-chan struct{} { return x.home.offline.since }
