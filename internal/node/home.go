package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/base/versions"
	"ottla/internal/broker"
	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/lag"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/coordination/transactor"
	"ottla/internal/migrate/copier"
	"ottla/internal/migrate/manager"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
	"ottla/internal/storage/sourcestore"
)

// homeOptions specify the data directory of a home.
type homeOptions struct {
	mode   homeMode
	config *config.Config
	fs     disk.FS
	dir    string
	logger *slog.Logger
	trail  *audit.Trail // nil in a home that serves no clients
	share  layout.Share // zero means layout.Whole
	dial   dialFunc     // see Options.DialSource

	passFilesMax int              // see Stepped
	connections  *connectionWatch // nil in modeCluster, where the front reports them

	// The following fields are nil in modeSingle.
	front    *clusterFront // also nil in modeLevel1
	volume   *volume.Volume
	isBroker func(id int32) bool
	others   membership.Roster
}

// home is an open data directory: that of a single broker, or one volume of a cluster. It has the catalog, the logs,
// the cold stores and the coordinators, and is opened and closed as a whole.
type home struct {
	homeOptions
	coldFS    disk.FS    // fs, for the cold stores
	directory *directory // nil until it is locked

	metrics        *metrics.Metrics
	volumeMetrics  *metrics.Volume // nil on a single broker
	releaseMetrics func()
	standstills    standstills

	catalog      *catalog.Catalog
	cold         *coldstate.Store
	logs         *seglog.Store
	ids          *pidstore.IDs // nil except in volume 0
	producers    *pidstore.Store
	sources      *sourcestore.Registry // nil except in volume 0
	birthsBefore int64                 // births before the home was opened, which the metrics do not count
	groupsCold   *coldstate.Store
	queues       *sharestate.Manager // nil at level 1
	groups       *coordinator.Coordinator
	lag          *lag.Tracker
	transactions *transactor.Coordinator
	copier       *copier.Copier
	manager      *manager.Manager // nil except in volume 0
	instance     string           // see migrate.Response.Instance
	parts        *broker.Home     // the same, for the handlers of requests

	schemas     homeRegistry
	orphansHeld atomic.Bool // see dropOrphans
	rewind      rewind

	recovered recovery
	users     sync.WaitGroup  // see homeSet
	listed    context.Context // cancelled when the home leaves the homeSet
	unlist    context.CancelFunc

	offline struct {
		sync.Mutex
		err   error         // the cause; nil while the home is online
		since chan struct{} // closed when err is set
		parts []func(error)
	}

	background struct {
		sync.WaitGroup
		cancel     context.CancelFunc // ends loops at their next step
		load       context.Context    // bounds the recovery of one partition
		cancelLoad context.CancelFunc
	}
}

// newHome returns a home that is not open yet. The caller must close it, even if open fails.
func newHome(o homeOptions, m *metrics.Metrics) *home {
	h := &home{homeOptions: o, coldFS: o.fs, instance: rand.Text()}
	h.share = cmp.Or(o.share, layout.Whole)
	h.listed, h.unlist = context.WithCancel(context.Background())
	h.metrics, h.releaseMetrics = m.ForHome()
	h.recovered.over = make(chan struct{})
	h.offline.since = make(chan struct{})
	if o.mode != modeSingle {
		h.coldFS = o.volume.Background() // what a cold store loses is rebuilt from the logs
		h.volumeMetrics = metrics.NewVolume(h.metrics)
	}
	return h
}

// open opens all parts, from the bottom up. Work that grows with the data is left to startBackground.
func (h *home) open(ctx context.Context) error {
	if h.mode != modeSingle { // The steps wait for the store, which ctx cannot end.
		defer context.AfterFunc(ctx, func() { h.volume.Release(membership.MoveWaitMax) })()
	}
	err := runSteps(ctx,
		h.lockDirectory,
		h.refuseUnfinishedLoss,
		h.finishImport,
		h.openState,
		h.compareLocalDefaults,
		h.loadRewind, // reads the end of the producer ids, before any are reserved
		h.openProducers,
		h.openSources,
		h.attach,
		func() error { return h.finishFailover(ctx) }, // appends markers that the coordinators must find in the logs
		h.openGroupsStore,
		h.openQueues,
		h.openGroups,
		h.openTransactions, // ends the transactions of groups, so it needs their coordinator
		h.openCopier,
	)
	if h.mode != modeSingle && errors.Is(err, disk.ErrUnreadable) {
		h.volume.Abandon(err) // Unlike corruption, this may pass, so the volume is reopened.
	}
	if err != nil {
		return err
	}
	h.parts = &broker.Home{
		Share:        h.share,
		Catalog:      h.catalog,
		Producers:    h.producers,
		IDs:          h.ids,
		Groups:       h.groups,
		Transactions: h.transactions,
		Queues:       h.queues,
		Sources:      h.sourceTracker(),
		Report:       h.reportSources,
		Migrate:      h.serveMigration,
		Instance:     h.instance,
		OffsetsPage:  h.offsetsPage,
		Lag:          h.lag,
	}
	if h.mode != modeSingle {
		h.parts.Confirm = h.volume.ConfirmOwnership
		h.parts.Overdue = h.volume.Overdue
		h.parts.Hurry = h.volume.Hurry
	}
	return nil
}

// startFailure returns the error of a startup that failed with err, and whose cleanup returned stopErr.
func (h *home) startFailure(err, stopErr error) error {
	if !disk.NoSpaceLeft(err) {
		return errors.Join(err, stopErr)
	}
	free, _ := h.fs.FreeBytes(h.dir) // The number only illustrates the message.
	return fmt.Errorf("the disk is full (%d bytes free in %s); free some space so that startup can recover the data: %w", free, h.dir, err)
}

// lockUsedDirectory locks the data directory if a broker has used it before. A second broker then reports the locked
// directory, and not the ports, which are in use too. Any other directory is only checked, so that it remains
// unchanged if a port is in use.
func (h *home) lockUsedDirectory() error {
	if err := checkDirectory(h.fs, h.dir); err != nil {
		return err
	}
	if _, err := h.fs.Stat(filepath.Join(h.dir, lockName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return h.lockDirectory()
}

// openState opens the catalog and the store of producer entries, and starts a new run.
func (h *home) openState() (err error) {
	// These two steps read the marker of a clean stop, which begin removes.
	if err := verifyCatalogEnd(h.fs, h.dir, h.logger); err != nil {
		return err
	}
	if err := h.dropDamagedJournal(); err != nil {
		return err
	}
	if err := h.directory.begin(); err != nil {
		return err
	}
	o := catalog.Options{
		FS:             h.fs,
		Dir:            h.dir,
		NodeID:         int32(h.config.Int("node.id")),
		Static:         h.config.Static(),
		Registered:     h.isBroker,
		Metrics:        h.metrics.Partitions,
		Logger:         h.logger,
		Share:          h.share,
		ClusterID:      h.config.NewClusterID(),
		OnTopicDeleted: func(name string, id [16]byte) { h.parts.TopicDeleted(name, id) },
		TrackEnd:       !disk.IsOrdered(h.fs),
		RefreshPeers:   func() error { return h.others.RefreshPeers(h.listed, h.catalog) },
	}
	addClusterOptions(&o, h)
	if h.catalog, err = catalog.Open(o); err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	h.directory.clean = h.directory.clean || h.catalog.IsNew()
	// These two steps read the mark of a restore, which BeginRun removes.
	if err := recordRestore(h.fs, h.dir, h.catalog.ProducerIDEnd()); err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	if err := h.pauseCopies(); err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	if err := h.catalog.BeginRun(h.directory.clean); err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	return h.openCold()
}

// addClusterOptions adds what the catalog of a volume needs beyond that of a single broker.
func addClusterOptions(o *catalog.Options, h *home) {
	switch h.mode {
	case modeLevel1:
		o.Static = append(o.Static, membership.RacksConfig(true))
		o.CheckFormat = membership.CheckFormatAtLevel1
	case modeCluster:
		cluster := h.front.cluster
		o.Static = append(o.Static, membership.RacksConfig(false))
		o.CheckFormat = func(f versions.Feature) error { return cluster.CheckFormat(h.listed, f) }
		o.CheckHold = func() error { return cluster.CheckHold(h.listed) }
		o.OnRemoved = cluster.Follower.Report
	}
}

func (h *home) lockDirectory() (err error) {
	if h.directory == nil {
		h.directory, err = openDirectory(h.fs, h.dir)
	}
	return err
}

// openCold opens the store of producer entries.
func (h *home) openCold() (err error) {
	h.cold, err = h.openStore(producersDir, h.shares().ColdBytes, h.metrics.Cold,
		"the producer state on disk is corrupt; it was moved aside, and partitions will respond slowly until it is rebuilt from their logs")
	return err
}

// openStore opens the cold store in the named directory. If the store is corrupt, it is moved aside and the message
// damaged is logged. Nothing is lost, because the store is rebuilt from the logs.
func (h *home) openStore(name string, memoryBytes int64, m *metrics.Cold, damaged string) (*coldstate.Store, error) {
	dir := filepath.Join(h.dir, name)
	if err := h.fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	o := coldstate.Options{
		FS:               h.coldFS,
		Dir:              dir,
		MemoryBytes:      memoryBytes,
		OnFatal:          h.goOffline,
		Metrics:          m,
		Logger:           h.logger,
		DeferCompactions: name == producersDir, // groups overwrite their keys and depend on fast scans
		OpenTablesMax:    max(fileBudgetOf(h.config).tables/int(h.share.Modulus), 1),
	}
	store, err := coldstate.Open(o)
	if !errors.Is(err, coldstate.ErrCorrupt) {
		return store, err
	}
	aside, moveErr := coldstate.MoveAside(h.fs, dir)
	if moveErr != nil {
		return nil, errors.Join(err, moveErr)
	}
	h.logger.Error(damaged, "error", err, "moved_to", aside)
	if err := h.fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	return coldstate.Open(o)
}

// MemoryShareMin is the least memory that a home gets of any budget, in bytes. pidstore.Split applies it too.
const MemoryShareMin = pidstore.BudgetBytesMin

// memoryShare returns this home's part of one of the broker's budgets. A broker may have to serve all volumes, so the
// budget is divided by their number. The parts are fixed, because a home's tables are sized when it opens, and a
// takeover must not disturb the other homes. Each of N healthy brokers thus uses only 1/N of its budget.
func (h *home) memoryShare(key string) int64 {
	return max(h.config.Int(key)/int64(h.share.Modulus), MemoryShareMin)
}

func (h *home) shares() pidstore.Shares {
	return pidstore.Split(h.config.Int("producer.state.memory.bytes"), int64(h.share.Modulus))
}

// openProducers opens the store of logs, and the producer state that depends on it.
func (h *home) openProducers() error {
	var err error
	h.logs, err = seglog.OpenStore(seglog.Options{
		FS:            h.fs,
		Dir:           h.dir,
		OpenFilesMax:  max(fileBudgetOf(h.config).segments/int(h.share.Modulus), 1),
		TopicID:       h.journalOwners(),
		FreeBytesMin:  freeBytesMin(h.config),
		JournalBytes:  h.journalBytes(),
		Metrics:       h.metrics.Log,
		Logger:        h.logger,
		EraseDeadline: h.config.Millis("log.erase.deadline.ms"),
		PassFilesMax:  h.passFilesMax,
	})
	if err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	h.metrics.Log.FreeBytesMin.Set(float64(max(freeBytesMin(h.config), 0)))
	h.tellOffline(h.logs.SetOffline)
	// Only volume 0 issues producer ids. The other homes request them from it.
	var issuer pidstore.Issuer
	if h.share.Number > 0 {
		issuer, err = newRemoteIssuer(h)
		if err != nil {
			return err
		}
	} else {
		h.ids, err = pidstore.NewIDs(h.catalog, h.metrics.Producers)
		if err != nil {
			return err
		}
		h.catalog.SetIssued(h.ids.Issued)
	}
	var neighbours *pidstore.Neighbours
	if h.front != nil {
		neighbours = &h.front.producerStores
	}
	shares := h.shares()
	// The gauge is the budget of the whole broker, including the minimum that each volume gets.
	budget := max(h.config.Int("producer.state.memory.bytes"), int64(h.share.Modulus)*MemoryShareMin)
	h.metrics.Producers.MemoryBudgetBytes.Set(float64(budget))
	h.producers, err = pidstore.Open(pidstore.Options{
		Cold:             h.cold,
		MemoryBytes:      shares.HotBytes + shares.OverlayBytes,
		GrowthBytes:      shares.GrowthBytes,
		Neighbours:       neighbours,
		ExpirationMillis: h.config.Int("producer.id.expiration.ms"),
		IDs:              h.ids,
		Issuer:           issuer,
		SyncLog:          h.catalog.RequestSync,
		KeepMillis:       h.keepMillis(producerExpiration, time.Millisecond),
		FlushLogBytes:    h.flushLogBytes(),
		Metrics:          h.metrics.Producers,
		Logger:           h.logger,
	})
	if err != nil {
		return err
	}
	h.tellOffline(h.producers.SetOffline)
	return nil
}

func (h *home) attach() error {
	if err := h.catalog.Attach(h.logs, h.producers, !h.directory.clean); err != nil {
		return err
	}
	if h.mode != modeSingle { // Only now do the logs know which directories a split has left to be removed.
		h.volume.SetContent(volume.Content{
			ErasedBefore: h.logs.ErasedBefore,
			Lifetime:     lifetimes(h.catalog.TryLogConfig),
		})
	}
	return nil
}

// internalReplicas is the replication factor that a cluster reports for internal topics, matching Kafka's default. The
// actual redundancy comes from the object store.
const internalReplicas = 3

func (h *home) replicationFactor(key string) int16 {
	if h.mode != modeSingle {
		return internalReplicas
	}
	return int16(h.config.Int(key))
}

// refusing returns the reason why appends are temporarily rejected, or nil.
func (h *home) refusing() error { return cmp.Or(h.logs.Full(), h.logs.Writable()) }

// goOffline is called when one part can no longer write. It makes all other parts stop writing too.
func (h *home) goOffline(err error) {
	h.offline.Lock()
	defer h.offline.Unlock()
	if h.offline.err != nil {
		return
	}
	h.offline.err = err
	close(h.offline.since)
	if h.mode == modeSingle { // a cluster reopens the volume, and logs that
		h.logger.Error("the data directory is offline and accepts no more writes; check the disk, then restart the broker", "dir", h.dir, "error", err)
	}
	for _, notify := range h.offline.parts {
		notify(err)
	}
}

// tellOffline registers a part that is notified when the home goes offline. It calls notify immediately if that has
// already happened, because a cold store may fail while the parts above it are being built.
func (h *home) tellOffline(notify func(error)) {
	h.offline.Lock()
	defer h.offline.Unlock()
	h.offline.parts = append(h.offline.parts, notify)
	if h.offline.err != nil {
		notify(h.offline.err)
	}
}
