package node

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/coordination/lag"
	"ottla/internal/migrate/copier"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// clusterFront is the front of a broker from level 2 on. It lives as long as the process, serves clients from a copy of
// the catalog, and gains and loses homes.
type clusterFront struct {
	*Node
	process   *clusterProcess
	id        int32
	view      *member.View
	sources   *remoteSources
	follower  *control.Follower
	listeners clusterListeners
	volumes   *volumeSet
	standing  standing
	waiting   sync.Map                           // for each volume that waits for a database, when that was last logged
	control   atomic.Pointer[control.Controller] // nil unless this broker is the controller
	fail      context.CancelCauseFunc            // shuts the broker down with an error

	bypassGauge *metrics.Bypassed

	copyMemory *copier.Memory // shared by the copiers of all homes
	lagPool    *lag.Pool      // shared by the trackers of all homes
	merging    chan struct{}  // held by the home that merges segments; nil if all may do so concurrently
	copyPacer  copier.Pacer   // used while this broker has volume 0
}

// runLevel2 runs the broker until ctx is cancelled.
func (s *clusterProcess) runLevel2(ctx context.Context) error {
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	m := s.memberOptions(versions.LevelMax)
	c := &clusterFront{process: s, fail: fail, copyMemory: copier.NewMemory(), lagPool: newLagPool(s.o.Config)}
	m.Volume.Advise = c.advise
	c.volumes = newVolumeSet(m.Volume)
	if s.o.Config.MemoryScale().Reduced() {
		c.merging = make(chan struct{}, 1)
	}
	m.OwnerLeaves = func() bool { return c.follower.Abandoned() }
	m.OwnerResponds = func() bool { return time.Since(c.follower.Complete()) < respondsMax }
	m.Describe = c.describe
	m.Failed = func(err error) { c.noteFailure(0, err) }
	m.Joined = c.start
	m.Serve = c.becomeController
	m.Rank = c.rank
	m.RackTurns = func(ctx context.Context) int { return c.follower.RackTurns(ctx) }
	m.HasSuccessor = func() bool {
		l := c.follower.Layout()
		return l.Controller == c.id && l.Successor != nil
	}
	err := s.runMember(running, m)
	if ctx.Err() == nil {
		err = errors.Join(context.Cause(running), err)
	}
	return err
}

// start builds the front, and starts to follow the controller. It implements member.Options.Joined.
func (c *clusterFront) start(id int32, process uint64, view *member.View) (stop func(), err error) {
	s := c.process
	o := c.process.o
	o.Config = o.Config.With(map[string]string{"node.id": strconv.Itoa(int(id)), "log.dirs": s.dir})
	c.Node = newFront(o)
	c.id = id
	c.view = view
	c.cluster = c
	c.requests = s.requests
	c.isCopy = true
	s.requests.AddTo(c.metrics)
	s.database.addMetricsTo(c.metrics)
	c.bypassGauge = metrics.NewBypassed(c.metrics)
	s.requests.SetServes(false)
	c.catalog, err = catalog.NewCopy(catalog.Options{
		NodeID:     id,
		Static:     append(staticConfigs(c.config), racksConfig(false)),
		Registered: c.isBroker,
		Logger:     c.logger,
		OnTable:    func(t catalog.Table, entries []catalog.Entry) error { return c.broker.TableChanged(t, entries) },
	})
	if err != nil {
		return nil, err
	}
	c.follower = control.NewFollower(control.FollowerOptions{
		Transport: c,
		Mux:       s.port.Mux(),
		Catalog:   c.catalog,
		ID:        id,
		Process:   process,
		Status:    c.status,
		Followed: func() {
			c.noteLayout()
			c.applyLease()
			c.applyOrders()
		},
		Published: func() control.Location {
			owner := view.Owner()
			return control.Location{Epoch: owner.Epoch, Address: owner.Address}
		},
	})
	c.standing = standing{
		delay:  balanceDelay(c.config, s.clients),
		last:   c.follower.Layout(),
		trials: map[int32]*member.Trial{},
	}
	s.agreement.Load().catalog.Store(c.catalog)
	c.openRemoteSources(process)
	ctx, cancel := context.WithCancel(context.Background())
	err = runSteps(ctx, c.readCertificates, c.bindListeners, c.openAccess, c.serve, c.openConsole, c.serveHTTP)
	if err != nil {
		cancel()
		return nil, errors.Join(err, c.Stop(context.Background()))
	}
	idsCall.Handle(s.port.Mux(), c.serveIDs)
	activityCall.Handle(s.port.Mux(), c.serveActivity)
	reloadCall.Handle(s.port.Mux(), c.serveReload)
	registryCall.Handle(s.port.Mux(), c.schemas.lead)
	c.handlePauses()
	c.handleAuditCalls()
	s.port.Mux().HandleStream(c.acceptConsole)
	c.handleTxnCalls(s.port.Mux())
	c.handleShareCalls()
	streamsEnableCall.handle(c)
	c.handleMigrationCalls()
	c.warnOfSettings()
	var following sync.WaitGroup
	following.Go(func() { c.probeBesideStuck(ctx) })
	following.Go(func() { timing.Every(ctx, fitnessInterval, func(time.Time) { c.stopIfMoved(ctx) }) })
	following.Go(func() { timing.Every(ctx, fitnessInterval, func(time.Time) { c.checkFormerOwners() }) })
	following.Go(func() { c.announceRunning(ctx) })
	following.Go(func() { c.sources.sendLoop(ctx) })
	following.Go(func() {
		if err := c.follower.Run(ctx); err != nil {
			c.fail(err)
		}
	})
	return func() {
		c.leave(ctx)
		c.linger(ctx)
		clients, done := context.WithTimeout(ctx, frontStopMax)
		defer done()
		c.sources.drain(clients)
		_ = c.Stop(clients) // Without a home, it can only report connections that were cut off. Their clients retry.
		cancel()
		following.Wait()
	}, nil
}

// frontStopMax is how long requests may finish after the last home has closed. Those that take longer are waiting for
// a controller.
const frontStopMax = 2 * time.Second

func (c *clusterFront) isBroker(id int32) bool {
	_, found := c.follower.Layout().Broker(id)
	return found
}

// describe returns the descriptive fields of this broker's heartbeat.
func (c *clusterFront) describe() member.Entry {
	e := c.process.describe()
	homes := c.volumes.homes()
	e.Splits = true
	e.Copies = true
	e.Resumes = true
	e.Volumes = entriesOf(homes)
	e.Erasure = erasureOf(homes, c.process.o.Config, true)
	e.CatalogFormat = versions.CatalogMax
	e.Database = c.databaseEntry(homes)
	e.Rows = c.process.database.lastRows(homes)
	if c.control.Load() != nil {
		e.Unfit = unfitBrokers(c.follower.Layout(), c.view.Others())
		c.publishRacks(&e)
	}
	return e
}

// others is like member.View.Roster. Without a controller, a topic's own retention may be outdated too.
func (c *clusterFront) others() ([]member.Other, bool) {
	others, current := c.view.Roster()
	return others, current && c.follower.Current(time.Now())
}

// status returns what this broker reports to the controller.
func (c *clusterFront) status() control.Status {
	s := control.Status{
		Broker: layout.Broker{
			ID:        c.id,
			Rack:      c.config.Text("broker.rack"),
			Address:   c.process.address(),
			Listeners: addressesOf(c.advertised),
			Offline:   !c.listeners.isBound(),
			Database:  c.process.database.identity(),
		},
		KnowsRacks: true,
	}
	s.Drained = c.view.Drained()
	s.Health = c.health()
	s.Profile = profileOf(c.catalog, c.process.agreement.Load().self())
	c.volumes.report(&s)
	return s
}

// Call implements peers.Transport. A call to this broker itself does not use the network.
func (c *clusterFront) Call(
	ctx context.Context, address, name string, request []byte, responseBytesMax int64,
) ([]byte, error) {
	port := c.process.port
	if address == c.process.address() {
		return port.Mux().Call(ctx, address, name, request, responseBytesMax)
	}
	response, err := port.Call(ctx, address, name, request, responseBytesMax)
	if !errors.Is(ctx.Err(), context.Canceled) {
		c.requests.Peers.Called(name, err)
	}
	return response, err
}

func (c *clusterFront) refreshGauges(now time.Time) {
	contact := c.follower.Complete()
	m := c.requests.Peers
	if contact.IsZero() {
		contact = c.started
	}
	m.ContactAge.Set(now.Sub(contact).Seconds())
	m.Revision.Set(float64(c.catalog.Revision()))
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
