package node

import (
	"context"
	"time"

	"ottla/internal/broker"
	"ottla/internal/cluster/control"
	"ottla/internal/node/membership"
)

// clusterHome attaches the home of a volume to a clusterFront. It implements membership.Home.
type clusterHome struct {
	front *clusterFront
	home  *home

	// Requests that are forwarded to the controller have their own handlers, which work on the catalog of volume 0 as
	// those of a single broker do. The controller's front learns of changes from its copy, like every other front.
	access   *access        // nil except in volume 0
	handlers *broker.Broker // nil except in volume 0
}

// prepareForController loads the users, ACLs and quotas of volume 0, and builds its handlers and its manager of copies.
func (c *clusterHome) prepareForController() error {
	h := c.home
	c.access = &access{config: h.config, logger: h.logger, trail: c.front.trail, catalog: h.catalog, noListeners: true}
	if err := c.access.openAccess(); err != nil {
		c.access.closeAccess()
		return err
	}
	o := c.front.brokerOptions(c.access)
	o.Home = h.parts
	c.handlers = broker.New(o)
	h.openManager(c.access, c.handlers, &c.front.schemas)
	return nil
}

func (c *clusterHome) Parts() membership.HomeParts { return homePartsOf(c.home) }

func (c *clusterHome) Serve() (only bool) {
	c.home.startBackground()
	c.front.broker.AddHome(c.home.parts)
	return c.front.homes.add(c.home)
}

func (c *clusterHome) Announce(started time.Time) {
	c.front.announce(c.front.bannerTo, c.home, started)
}

func (c *clusterHome) ForController() control.Home {
	h := c.home
	out := control.Home{Share: h.share, Catalog: h.catalog, Serve: c.handlers.ServeForwarded}
	if !h.rewind.failedOver.IsZero() {
		out.FirstRevision = h.catalog.Revision()
	}
	return out
}

func (c *clusterHome) Offline() <-chan struct{} { return c.home.offline.since }

func (c *clusterHome) Err() error { return c.home.offline.err }

func (c *clusterHome) EndWaits() { c.home.endWaits() }

func (c *clusterHome) Close(ctx context.Context) error {
	if c.access != nil {
		c.access.closeAccess()
	}
	c.front.broker.RemoveHome(ctx, c.home.parts)
	c.front.refreshTopics(time.Now()) // counts the home's traffic since the last scrape
	c.front.homes.remove(c.home)
	return c.home.close(ctx)
}
