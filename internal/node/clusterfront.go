package node

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"ottla/internal/catalog"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/layout"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// clusterFront is the front of a broker at level 2. It lives as long as the process, serves clients from a copy of the
// catalog, and gains and loses homes.
type clusterFront struct {
	*Node
	process   *clusterProcess
	id        int32
	view      *member.View
	follower  *control.Follower
	listeners clusterListeners
	fail      context.CancelCauseFunc // shuts the broker down with an error
}

// runLevel2 runs the broker until ctx is cancelled.
func (s *clusterProcess) runLevel2(ctx context.Context) error {
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &clusterFront{process: s, fail: fail}
	m := s.memberOptions(2)
	m.Joined, m.Serve = c.start, c.becomeController
	err := s.runMember(running, m)
	if ctx.Err() == nil {
		err = errors.Join(context.Cause(running), err)
	}
	return err
}

// start builds the front, and starts to follow the controller. It implements member.Options.Joined.
func (c *clusterFront) start(id int32, process uint64, view *member.View) (stop func(), err error) {
	s, o := c.process, c.process.o
	o.Config = o.Config.With(map[string]string{"node.id": strconv.Itoa(int(id)), "log.dirs": s.dir})
	c.Node, c.id, c.view = newFront(o), id, view
	c.cluster, c.requests, c.isCopy = c, s.requests, true
	s.requests.AddTo(c.metrics)
	s.requests.SetServes(false)
	c.catalog, err = catalog.NewCopy(catalog.Options{
		NodeID: id, Static: staticConfigs(c.config), Registered: c.isBroker, Logger: c.logger,
		OnTable: func(t catalog.Table, entries []catalog.Entry) error { return c.broker.TableChanged(t, entries) },
	})
	if err != nil {
		return nil, err
	}
	c.follower = control.NewFollower(control.FollowerOptions{
		Transport: c, Mux: s.port.Mux(), Catalog: c.catalog, Process: process, Status: c.status, Followed: c.applyLease,
		Published: func() control.Location {
			owner := view.Owner()
			return control.Location{Epoch: owner.Epoch, Address: owner.Address}
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	if err := runSteps(ctx, c.readCertificates, c.bindListeners, c.openAccess, c.serve, c.openConsole, c.serveHTTP); err != nil {
		cancel()
		return nil, errors.Join(err, c.Stop(context.Background()))
	}
	idsCall.Handle(s.port.Mux(), c.serveIDs)
	s.port.Mux().HandleStream(c.acceptConsole)
	c.handleTxnCalls(s.port.Mux())
	c.warnOfSettings()
	var following sync.WaitGroup
	following.Go(func() {
		if err := c.follower.Run(ctx); err != nil {
			c.fail(err)
		}
	})
	return func() {
		clients, done := context.WithTimeout(ctx, frontStopMax)
		defer done()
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

// status returns what this broker reports to the controller.
func (c *clusterFront) status() control.Status {
	s := control.Status{Broker: layout.Broker{
		ID: c.id, Rack: c.config.Text("broker.rack"), Address: c.process.address(), Listeners: addressesOf(c.advertised),
		Offline: !c.listeners.isBound(),
	}}
	for h := range c.homes.all {
		s.Volumes = append(s.Volumes, layout.Volume{Share: h.parts.Share, Owner: c.id, Run: h.catalog.Run()})
	}
	return s
}

// Call implements peers.Transport. A call to this broker itself does not use the network.
func (c *clusterFront) Call(ctx context.Context, address, name string, request []byte, responseBytesMax int64) ([]byte, error) {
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

// openHome opens the data directory in a volume. Clients cannot use it before addHome.
func (c *clusterFront) openHome(ctx context.Context, v *volume.Volume, dir string) (*home, error) {
	h := newHome(homeOptions{config: c.config, fs: v.FS(), dir: dir, logger: c.logger, front: c, volume: v, isBroker: c.isBroker}, c.metrics)
	if err := runSteps(ctx, h.lockUsedDirectory, func() error { return h.open(ctx) }); err != nil {
		return nil, h.startFailure(err, h.close(context.Background()))
	}
	return h, nil
}

// addHome starts to serve a home, and reports whether it is the only one.
func (c *clusterFront) addHome(h *home) (only bool) {
	c.broker.AddHome(h.parts)
	only = c.homes.add(h)
	h.startBackground()
	c.follower.Report()
	return only
}

// closeHome stops serving a home, and closes it. Its requests may finish until ctx is done.
func (c *clusterFront) closeHome(ctx context.Context, h *home) error {
	h.endWaits()
	c.broker.RemoveHome(ctx, h.parts)
	c.homes.remove(h)
	c.follower.Report()
	return h.close(ctx)
}

func (c *clusterFront) refreshGauges(now time.Time) {
	contact, m := c.follower.Complete(), c.requests.Peers
	if contact.IsZero() {
		contact = c.started
	}
	m.ContactAge.Set(now.Sub(contact).Seconds())
	m.Revision.Set(float64(c.catalog.Revision()))
	m.Volumes.Set(float64(len(c.status().Volumes)))
}
