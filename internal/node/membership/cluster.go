package membership

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/storage/layout"
)

// Cluster is a broker's membership in a cluster from store level 2 on. It lives as long as the process. It follows the
// controller, and opens and closes the front's homes as that orders. Its methods are safe for concurrent use.
type Cluster struct {
	// The exported fields are set before Front.Open is called, and never change afterwards.
	ID       int32
	View     *member.View      // the other brokers, as their heartbeats show them
	Follower *control.Follower // the layout and the lease of the catalog, as the controller sends them

	process   *process
	front     Front
	parts     FrontParts
	listeners listeners
	volumes   *volumeSet
	standing  standing
	waiting   sync.Map                           // for each volume that waits for a database, when that was last logged
	control   atomic.Pointer[control.Controller] // nil unless this broker is the controller
	fail      context.CancelCauseFunc            // shuts the broker down with an error

	bypassGauge *metrics.Bypassed
}

// start builds the front, and starts to follow the controller. processID is random, and differs after a restart.
func (c *Cluster) start(id int32, processID uint64, view *member.View) (stop func(), err error) {
	p := c.process
	c.ID = id
	c.View = view
	c.front, err = p.host.NewFront(c, FrontOptions{
		Config:    p.configOf(id, p.dir),
		Requests:  p.requests,
		ProcessID: processID,
	})
	if err != nil {
		return nil, err
	}
	c.parts = c.front.Parts()
	p.database.addMetricsTo(c.parts.Metrics)
	c.bypassGauge = metrics.NewBypassed(c.parts.Metrics)
	p.requests.SetServes(false)
	c.Follower = c.newFollower(processID)
	c.standing = standing{
		delay:  balanceDelay(c.parts.Config, p.clients),
		last:   c.Follower.Layout(),
		trials: map[int32]*member.Trial{},
	}
	p.agreement.Load().catalog.Store(c.parts.Catalog)
	if err := c.front.Open(); err != nil {
		return nil, err
	}
	activityCall.Handle(c.Mux(), c.serveActivity)
	c.handlePauses()

	// The tasks outlive the caller's context, because the handover of the volumes needs the controller's orders.
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() { c.probeBesideStuck(ctx) })
	following.Go(func() { timing.Every(ctx, fitnessInterval, func(time.Time) { c.stopIfMoved(ctx) }) })
	following.Go(func() { timing.Every(ctx, fitnessInterval, func(time.Time) { c.checkFormerOwners() }) })
	following.Go(func() { c.front.Run(ctx) })
	following.Go(func() {
		if err := c.Follower.Run(ctx); err != nil {
			c.fail(err)
		}
	})
	return func() {
		// The front closes last, so that clients can learn the new leaders from it.
		c.leave(ctx)
		c.linger(ctx)
		clients, done := context.WithTimeout(ctx, frontStopMax)
		defer done()
		c.front.Close(clients)
		cancel()
		following.Wait()
	}, nil
}

func (c *Cluster) newFollower(processID uint64) *control.Follower {
	return control.NewFollower(control.FollowerOptions{
		Transport: c,
		Mux:       c.Mux(),
		Catalog:   c.parts.Catalog,
		ID:        c.ID,
		Process:   processID,
		Status:    c.status,
		Followed: func() {
			c.noteLayout()
			c.applyLease()
			c.dropReplaced()
			c.applyOrders()
		},
		Published: func() control.Location {
			owner := c.View.Owner()
			return control.Location{Epoch: owner.Epoch, Address: owner.Address}
		},
	})
}

// frontStopMax is how long requests may finish after the last home has closed. Those that take longer are waiting for
// a controller.
const frontStopMax = 2 * time.Second

// IsBroker reports whether the layout has a broker with the given id.
func (c *Cluster) IsBroker(id int32) bool {
	_, found := c.Follower.Layout().Broker(id)
	return found
}

// describe returns the descriptive fields of this broker's heartbeat.
func (c *Cluster) describe() member.Entry {
	e := c.process.describe()
	homes := c.volumes.homes()
	e.Splits = true
	e.Copies = true
	e.Resumes = true
	e.Volumes = entriesOf(homes)
	e.Erasure = erasureOf(homes, c.process.options.Config, true)
	e.CatalogFormat = versions.CatalogMax
	e.Database = c.databaseEntry(homes)
	e.Rows = c.process.database.lastRows(homes)
	if c.control.Load() != nil {
		e.Unfit = unfitBrokers(c.Follower.Layout(), c.View.Others())
		c.publishRacks(&e)
	}
	return e
}

// Roster is like member.View.Roster. Without a controller, a topic's own retention may be outdated too.
func (c *Cluster) Roster() ([]member.Other, bool) {
	others, current := c.View.Roster()
	return others, current && c.Follower.Current(time.Now())
}

// status returns what this broker reports to the controller.
func (c *Cluster) status() control.Status {
	s := control.Status{
		Broker: layout.Broker{
			ID:        c.ID,
			Rack:      c.parts.Config.Text("broker.rack"),
			Address:   c.process.address(),
			Listeners: addressesOf(c.front.Advertised()),
			Offline:   !c.listeners.isBound(),
			Database:  c.process.database.identity(),
		},
		KnowsRacks: true,
		Drained:    c.View.Drained(),
		Health:     c.health(),
		Profile:    profileOf(c.parts.Catalog, c.process.agreement.Load().self()),
	}
	c.volumes.report(&s)
	return s
}

// RefreshGauges updates the metrics of the cluster before a scrape.
func (c *Cluster) RefreshGauges(now time.Time) {
	contact := c.Follower.Complete()
	m := c.process.requests.Peers
	if contact.IsZero() {
		contact = c.parts.Started // There has been no contact yet.
	}
	m.ContactAge.Set(now.Sub(contact).Seconds())
	m.Revision.Set(float64(c.parts.Catalog.Revision()))
	m.Volumes.Set(float64(len(c.volumes.homes())))
	unserved := 0
	if running := c.control.Load(); running != nil {
		unserved = running.Unserved()
	}
	m.Unserved.Set(float64(unserved))
	c.refreshAssessment()
	homes := c.volumes.homes()
	c.process.database.refreshGauges(homes)
	counts, _ := c.bypassed(homes)
	c.bypassGauge.Set(counts)
}

// IsUnfit reports whether this broker tells the controller of a problem, so that its volumes move to a fit broker.
func (c *Cluster) IsUnfit() bool { return c.process.fitness().Problem != "" }

// DatabaseAddress returns the address in store.log without secrets, and false if the broker has no database.
func (c *Cluster) DatabaseAddress() (string, bool) {
	if c.process.database == nil {
		return "", false
	}
	return c.process.database.address, true
}
