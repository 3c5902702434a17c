package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"

	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/lag"
	"ottla/internal/migrate/copier"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/pidstore"
)

// clusterFront is the front of a broker from level 2 on. It lives as long as the process, serves clients from a copy of
// the catalog, and gains and loses homes. It implements membership.Front.
type clusterFront struct {
	*Node
	bannerTo io.Writer // see Options.Banner
	sources  *remoteSources

	copyMemory *copier.Memory // shared by the copiers of all homes
	lagPool    *lag.Pool      // shared by the trackers of all homes
	merging    chan struct{}  // held by the home that merges segments; nil if all may do so concurrently
	copyPacer  copier.Pacer   // used while this broker has volume 0

	producerStores pidstore.Neighbours
}

func (c *clusterFront) newCatalogCopy() (err error) {
	c.catalog, err = catalog.NewCopy(catalog.Options{
		NodeID:     c.cluster.ID,
		Static:     append(c.config.Static(), membership.RacksConfig(false)),
		Registered: c.cluster.IsBroker,
		Logger:     c.logger,
		OnTable:    func(t catalog.Table, entries []catalog.Entry) error { return c.broker.TableChanged(t, entries) },
	})
	return err
}

func (c *clusterFront) Parts() membership.FrontParts { return c.frontParts() }

func (c *clusterFront) Open() error {
	ctx := context.Background()
	c.handleSourceCalls()
	err := runSteps(ctx, c.readCertificates, c.bindListeners, c.openAccess, c.serve, c.openConsole, c.serveHTTP)
	if err != nil {
		return errors.Join(err, c.Stop(ctx))
	}
	// These handlers use what the steps have built, so other brokers must not reach them earlier.
	mux := c.cluster.Mux()
	idsCall.Handle(mux, c.serveIDs)
	reloadCall.Handle(mux, c.serveReload)
	registryCall.Handle(mux, c.schemas.lead)
	c.handleAuditCalls()
	mux.HandleStream(c.acceptConsole)
	c.handleTxnCalls(mux)
	c.handleShareCalls()
	streamsEnableCall.handle(c)
	c.handleMigrationCalls()
	c.warnOfSettings()
	return nil
}

func (c *clusterFront) bindListeners() (err error) {
	c.bound, c.httpBound, err = c.cluster.BindListeners(c.listenOn)
	if err != nil {
		return err
	}
	return c.bindRegistry()
}

func (c *clusterFront) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { c.announceRunning(ctx) })
	if c.config.Bool("store.takeover.prompt.clients") {
		tasks.Go(func() { c.cluster.WatchSilentOwners(ctx, c.noteSilentOwner) })
	}
	c.sources.sendLoop(ctx)
}

func (c *clusterFront) noteSilentOwner(id int32) {
	c.logger.Info("a replaced broker does not respond; prompting clients to refresh their metadata", "broker", id)
	c.broker.NoteSilentOwner(id)
}

func (c *clusterFront) Close(ctx context.Context) {
	c.sources.drain(ctx)
	_ = c.Stop(ctx) // Without a home, it can only report connections that were cut off. Their clients retry.
}

func (c *clusterFront) Advertised() map[string]config.Listener { return c.advertised }

func (c *clusterFront) BindYielded() { c.schemas.rebind() }

func (c *clusterFront) OpenHome(
	ctx context.Context, v *volume.Volume, dir string, logger *slog.Logger,
) (membership.Home, error) {
	h := newHome(homeOptions{
		mode:     modeCluster,
		config:   c.config,
		fs:       v.FS(),
		dir:      dir,
		logger:   logger,
		trail:    c.trail,
		share:    v.Share(),
		dial:     c.dial,
		front:    c,
		volume:   v,
		isBroker: c.cluster.IsBroker,
		others:   c.cluster.Roster,
	}, c.metrics)
	served := &clusterHome{front: c, home: h}
	err := runSteps(ctx, h.lockUsedDirectory, func() error { return h.open(ctx) })
	if err == nil && h.share.Number == 0 {
		err = served.prepareForController()
	}
	if err != nil {
		v.Release(0) // Otherwise the close would wait for commits that no client needs.
		return nil, h.startFailure(err, h.close(context.Background()))
	}
	return served, nil
}
