package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

const (
	// heartbeatInterval is how often a broker writes its status entry, and how often it reads those of other brokers.
	heartbeatInterval = 3 * time.Second
	// silenceMax is how long an owner may go without a heartbeat before it is replaced.
	silenceMax = 9 * time.Second
	// closeMax is the timeout for writing the fence of an upgrade.
	closeMax = time.Minute
	// reopenPause is how long a broker waits after a failure before it tries to take over again. It doubles up to
	// reopenPauseMax while failures follow each other. portPause applies instead if the broker's address was in use.
	reopenPause    = time.Second
	reopenPauseMax = 16 * time.Second
	portPause      = 10 * time.Second
	// lostPauseMax replaces reopenPauseMax if a takeover finds rows missing, because each adds a fence for ever.
	lostPauseMax = 5 * time.Minute
	// resignInterval is how often the serving broker checks whether it should hand over.
	resignInterval = time.Second
	// saveInterval is how often the serving broker saves the volume's log position to its local disk.
	saveInterval = time.Minute
)

// Options configure Run. All fields except Level, ID, HasID, Volume and StopMax are required.
type Options struct {
	Host  Host
	Store objects.Store
	// Level is the level of a new store. One call of Run serves either level 1 or all later ones; see ErrLevel. 0
	// selects the level that the store has at the start, or versions.LevelMax for a new store.
	Level int
	// Local is the local disk. The identity file is synced to it, but the cached files of the volume are not.
	Local   disk.FS
	Path    string // the broker's local directory
	ID      int32
	HasID   bool           // if false, ID is ignored and an id is allocated
	Volume  volume.Options // tuning of the volume; Run fills in the locations and callbacks
	StopMax time.Duration  // how long requests in flight may take during a handover
	Logger  *slog.Logger
}

// ErrLevel is returned by Run, after a clean stop, if only one of Options.Level and the store's level is 1. The caller
// should call Run again with the store's level and the same Path.
var ErrLevel = volume.ErrLevel

// errStandBy sends this broker back to standby, because another broker owns the volume or serving has failed.
var errStandBy = errors.New("member: return to standby")

// member is the state of one call of Run.
type member struct {
	options Options
	dir     *directory
	id      int32
	self    identity      // self is the content of the identity file. Only the run goroutine changes its progress.
	saving  chan struct{} // held while self is changed and saved
	process uint64
	// The following fields are owned by the run goroutine.
	knownEpoch   int32            // the highest epoch of the volume seen so far
	ownedEpoch   int32            // the last epoch in which this broker was the owner
	reason       string           // the cause of the takeover, for the log
	stale        map[int32]Entry  // status entries to ignore, because their epoch is ahead of the volume's log
	alone        bool             // there are no other brokers, apart from those in the state Left
	served       bool             // this process has served before
	vacantEpoch  int32            // an epoch that is known to have no owner, or 0
	predecessor  Entry            // the last entry of a dead process that had this broker's id and address
	levelChecked time.Time        // when checkUpgraded last read the log
	failures     backoff.Failures // of serving the volume
	// The following fields are owned by the heartbeatLoop goroutine.
	beat      uint64
	rows      Rows
	servers   Servers
	duplicate Entry // the last entry seen from another process with the same broker id

	started func()
	failed  chan error
	changed chan struct{} // wakes heartbeatLoop after a state change
	view    View
	writing writing
	trials  Trials
	seen    struct { // the latest heartbeat of each broker
		sync.Mutex
		byID map[int32]lastSeen
	}

	mu struct { // mu guards the state and epoch that the next heartbeat publishes, and volumes.
		sync.Mutex
		state   State
		epoch   int32
		volumes map[uint32]progress // the published progress of the volumes above 0
	}
}

// Run runs a broker of the cluster until ctx is cancelled. The broker starts as a standby, takes over when no other
// broker serves, and returns to standby if it is replaced. If it is serving when ctx is cancelled, it hands the volume
// over.
func Run(ctx context.Context, o Options) error {
	m := &member{
		options: o,
		process: rand.Uint64(),
		failed:  make(chan error, 1),
		changed: make(chan struct{}, 1),
		stale:   map[int32]Entry{},
		rows:    Rows{},
		servers: Servers{},
	}
	m.trials.Probe = o.Host.Probe
	defer m.trials.Wait()
	m.started = sync.OnceFunc(o.Host.Started)
	m.seen.byID = map[int32]lastSeen{}
	m.mu.volumes = map[uint32]progress{}
	m.saving = make(chan struct{}, 1)
	var err error
	if m.dir, err = openDirectory(o.Local, o.Path); err != nil {
		return err
	}
	err = m.run(ctx)
	return errors.Join(err, m.dir.lock.Close())
}

// checkLevel verifies that this broker can serve the store. It runs before an id is allocated, which a failure would
// waste.
func (m *member) checkLevel(ctx context.Context) error {
	last, err := m.dir.checkVolume(ctx, m.options.Store, 0, m.dir.last.progress)
	if err == nil {
		err = m.dir.checkOtherVolumes(ctx, m.options.Store)
	}
	if err != nil {
		return err
	}
	m.options.Level = cmp.Or(m.options.Level, last.Level, versions.LevelMax)
	if last.Level != 0 && (last.Level == 1) != (m.options.Level == 1) {
		return fmt.Errorf("%w: %d instead of %d", ErrLevel, last.Level, m.options.Level)
	}
	m.view.raiseLevel(cmp.Or(last.Level, min(m.options.Level, 2))) // An older broker may yet start a new store.
	if last.Vacant {
		m.knownEpoch = last.Epoch
		m.vacantEpoch = last.Epoch
	}
	return nil
}

// run settles the broker's id, starts the heartbeats, and calls runCycles.
func (m *member) run(ctx context.Context) (err error) {
	if err := m.checkLevel(ctx); err != nil {
		return err
	}
	given := m.dir.last.ID
	m.id = m.options.ID
	if !m.options.HasID {
		if given == 0 {
			if given, err = allocateID(ctx, m.options.Store, m.process); err != nil {
				return fmt.Errorf("allocate a broker id: %w", err)
			}
		}
		m.id = given
		m.view.former.allocated = given
	}
	m.view.former.own = m.options.Host.Describe().Listeners
	before, err := read(ctx, m.options.Store, entryName(m.id))
	if err != nil {
		return err
	}
	if err := m.succeed(ctx, &before); err != nil {
		return err
	}
	m.rows.update(before.Rows)
	maps.Copy(m.servers, before.Servers)
	// Remove the previous process's cached files before saving the identity, because they may have filled the disk.
	if err := m.dir.discardCopy(); err != nil {
		return err
	}
	m.self = identity{ID: given, Process: m.process, progress: m.dir.last.progress, Volumes: m.dir.last.Volumes}
	if err := m.dir.saveIdentity(m.self); err != nil {
		return err
	}
	m.mu.state = StandsBy
	m.mu.epoch = m.ownedEpoch
	maps.Copy(m.mu.volumes, m.self.Volumes)
	stopSaving := m.startSaving()
	stopHeartbeats := m.startHeartbeats(ctx)
	stopPolling := m.startPolling(ctx)
	err = m.runCycles(ctx)
	if err == nil { // The entry remains, because the settings of a stopped broker still count.
		m.setState(Left, m.ownedEpoch)
	}
	stopPolling()
	stopHeartbeats()
	stopSaving()
	return err
}

// succeed continues from the last status entry with this broker's id. It fails if another process still writes that.
func (m *member) succeed(ctx context.Context, before *Entry) error {
	// The lock of the directory proves that its last process has exited.
	if before.Process == m.dir.last.Process {
		m.ownedEpoch = before.Epoch
		return nil
	}
	if alive := m.awaitSignOfLife(ctx, before); alive {
		return duplicateIDError(m.id, before)
	}
	if before.Address == m.options.Host.Describe().Address {
		// Keep the entry, because the first heartbeat replaces the record of who owns that epoch.
		m.predecessor = *before
		m.ownedEpoch = before.Epoch
	}
	return nil
}

// startPolling keeps the drain marker and the roster of the view up to date, until stop is called.
func (m *member) startPolling(ctx context.Context) (stop func()) {
	m.refreshDrained(ctx)
	// The first client may already expect a former id. But an unreadable status entry must not hold up the startup.
	first, cancelFirst := context.WithTimeout(ctx, heartbeatInterval)
	m.refreshRoster(first)
	cancelFirst()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var polls sync.WaitGroup
	polls.Go(func() { timing.Every(ctx, heartbeatInterval, func(time.Time) { m.refreshDrained(ctx) }) })
	polls.Go(func() { timing.Every(ctx, heartbeatInterval, func(time.Time) { m.refreshRoster(ctx) }) })
	return func() {
		cancel()
		polls.Wait()
	}
}

// runCycles alternates between standing by and serving, until ctx is cancelled or an error ends Run.
func (m *member) runCycles(ctx context.Context) (err error) {
	leave, err := m.options.Host.Joined(m.id, m.process, &m.view)
	if err != nil {
		return err
	}
	defer leave()
	for err = errStandBy; errors.Is(err, errStandBy); {
		select {
		case err = <-m.failed:
		default:
			err = m.runCycle(ctx)
		}
	}
	return err
}

// awaitSignOfLife finds out whether the process that wrote e, a status entry with this broker's id, is still running.
// The process counts as running if its port does not refuse connections and its heartbeats continue.
func (m *member) awaitSignOfLife(ctx context.Context, e *Entry) bool {
	if e.Process == 0 || e.State == Left || m.refuses(ctx, e.Address) {
		return false
	}
	timing.Sleep(ctx, 2*heartbeatInterval)
	now, err := read(ctx, m.options.Store, entryName(m.id))
	return err == nil && now.changedSince(e)
}

func duplicateIDError(id int32, other *Entry) error {
	return fmt.Errorf("broker id %d is also used by the broker at %s; give each broker a unique node.id, or leave it unset", id, other.Address)
}

// runCycle waits as a standby, takes over, and serves for as long as possible. It returns nil only if ctx was
// cancelled.
func (m *member) runCycle(ctx context.Context) error {
	end, err := m.options.Host.StandBy(&m.view)
	if err != nil {
		return err
	}
	ended := sync.OnceFunc(end)
	defer ended()
	m.setState(StandsBy, m.ownedEpoch)
	// Nothing erases deleted records from an unused copy, which a failed takeover leaves too, and the broker's other
	// volumes now share the whole cache. If this fails, the next takeover retries.
	_ = m.options.Local.RemoveAll(VolumeDir(m.dir.path, 0))
	owner, err := m.awaitTakeover(ctx)
	if err == nil && m.served { // As at startup, check that the store still has the data that this broker wrote.
		_, err = m.dir.checkVolume(ctx, m.options.Store, 0, m.self.progress)
	}
	if ctx.Err() != nil {
		if m.ownedEpoch > 0 {
			m.setState(Left, m.ownedEpoch)
		}
		return nil
	}
	if err != nil {
		return err
	}
	return m.takeOver(ctx, owner, ended)
}

// takeOver takes the volume from the given owner, and then serves clients until this broker must stop. It calls
// endStandBy when it is about to start the server.
func (m *member) takeOver(ctx context.Context, owner Entry, endStandBy func()) error {
	owning, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	o := m.options.Volume
	epoch := int32(0)
	o.Store = m.options.Store
	o.Local = disk.NewUnsynced(m.options.Local)
	o.Dir = VolumeDir(m.dir.path, 0)
	o.Logger = m.options.Logger
	o.Level = m.options.Level
	o.Replace = m.replaceOnly(owner)
	var raise atomic.Bool
	o.Advise = func() (a volume.Advice) {
		if m.options.Volume.Advise != nil {
			a = m.options.Volume.Advise()
		}
		a.Raise = raise.Load() // This volume decides the level of the store.
		return a
	}
	o.Taken = func(taken int32) {
		epoch = taken
		m.knownEpoch = taken
		m.ownedEpoch = taken
		m.options.Logger.Info("this broker is taking over", "reason", m.reason, "epoch", taken)
		m.setState(TakesOver, taken)
		tasks.Go(func() { every(owning, func() { m.refreshView(owning, true) }) })
	}
	v, err := m.open(ctx, o)
	if err != nil {
		return m.handleFailure(ctx, epoch, err)
	}
	m.view.raiseLevel(v.Level())
	endStandBy()
	server, err := m.options.Host.Serve(ctx, Assignment{ID: m.id, Dir: o.Dir, Volume: v, View: &m.view, Epoch: epoch})
	if err != nil {
		failure := v.Err()
		_ = v.Close(expired()) // Do not wait for pending changes to reach the store, because no client depends on them.
		if failure != nil {
			return m.reopen(ctx, epoch, failure)
		}
		return m.handleFailure(ctx, epoch, err)
	}
	m.served = true
	m.started()
	m.setState(Serves, epoch)
	resign := make(chan string, 1)
	tasks.Go(func() { m.watchForResignation(owning, resign) })
	tasks.Go(func() { // detect a new owner even if no client writes
		every(owning, func() { _ = v.ConfirmOwnership(owning) })
	})
	upgrade := make(chan struct{})
	tasks.Go(func() { m.watchForUpgrade(owning, v, upgrade, &raise) })
	return m.serve(ctx, server, v, epoch, resign, upgrade)
}

// open is like volume.Open. It returns errBlocked if Host.Blocked has ended the takeover.
func (m *member) open(ctx context.Context, o volume.Options) (*volume.Volume, error) {
	ctx, cancel := m.untilBlocked(ctx)
	defer cancel()
	v, err := volume.Open(ctx, o)
	// The cache directory has lost its marker file. It is known to belong to this broker, so remove it and retry.
	if errors.Is(err, volume.ErrNoCache) {
		if err = o.Local.RemoveAll(o.Dir); err == nil {
			v, err = volume.Open(ctx, o)
		}
	}
	if err != nil && errors.Is(context.Cause(ctx), errBlocked) {
		return nil, errBlocked
	}
	return v, err
}

// watchForResignation sends a message for the log to resign when this broker should hand the volume over.
func (m *member) watchForResignation(ctx context.Context, resign chan<- string) {
	var wasUnfit, hadSuccessor bool
	for timing.Sleep(ctx, resignInterval) {
		if m.view.Drained() {
			resign <- "this broker was drained; handing over to another broker"
			return
		}
		_, unfit := m.options.Host.Rank()
		if unfit && wasUnfit { // a brief flaw is not worth a handover
			resign <- "this broker is unfit; handing over to another broker"
			return
		}
		hasSuccessor := m.options.Host.HasSuccessor()
		if hasSuccessor && hadSuccessor { // by now, the standbys know the successor too
			resign <- "handing over to a broker in a preferred rack"
			return
		}
		wasUnfit = unfit
		hadSuccessor = hasSuccessor
	}
}

// replaceOnly returns a volume.Options.Replace function that permits one takeover attempt, and only if the volume's log
// is still in the given owner's epoch. Otherwise the function returns errStandBy and sets m.knownEpoch to the log's
// epoch, even if that is lower, because the log is authoritative.
func (m *member) replaceOnly(owner Entry) func(epoch int32) error {
	asked := false
	return func(epoch int32) error {
		// A second call with the same epoch means that the first attempt lost to a write by the owner, which is
		// therefore alive.
		if epoch == owner.Epoch && !asked {
			asked = true
			return nil
		}
		// From now on, ignore a status entry whose epoch the volume's log has not reached. A partial restore of the
		// store can leave such an entry.
		if epoch < owner.Epoch && owner.Process != 0 {
			m.stale[owner.ID] = owner
		}
		m.knownEpoch = epoch
		if m.ownedEpoch > epoch {
			m.ownedEpoch = 0
		}
		return errStandBy
	}
}

// reopen handles a failure while serving, normally by returning this broker to standby. Unless the volume already has a
// new owner, any broker, including this one, may then reopen it from the store. failure is the volume's error, or nil
// if the server itself failed.
func (m *member) reopen(ctx context.Context, epoch int32, failure error) error {
	if errors.Is(failure, volume.ErrLost) || errors.Is(failure, objects.ErrGaveUp) {
		return m.handleFailure(ctx, epoch, failure)
	}
	m.options.Host.Failed(failure)
	m.options.Logger.Error("this broker stopped serving after a failure; it or another broker will reopen the data from the store")
	return m.stepDown(ctx, epoch, m.failures.Next(time.Now(), reopenPause, reopenPauseMax))
}

// savePosition saves the volume's log position locally, so that a rollback of the store can be detected.
func (m *member) savePosition(v *volume.Volume, epoch int32) {
	m.updateIdentity(func(i *identity) { i.progress = progress{epoch, v.Position()} })
}

// updateIdentity changes m.self and saves it.
func (m *member) updateIdentity(change func(*identity)) {
	m.saving <- struct{}{}
	defer func() { <-m.saving }()
	change(&m.self)
	if err := m.dir.saveIdentity(m.self); err != nil {
		m.options.Logger.Warn("failed to save the store position locally; a rollback of the store would go undetected", "error", err)
	}
}

// handleFailure decides how to continue after opening or serving the volume has failed. It returns errStandBy to go
// back to standby; any other result ends Run. epoch is 0 if the takeover did not happen.
func (m *member) handleFailure(ctx context.Context, epoch int32, err error) error {
	switch {
	case errors.Is(err, errStandBy):
		return errStandBy
	case errors.Is(err, volume.ErrLost):
		m.knownEpoch = max(m.knownEpoch, epoch+1)
		return errStandBy
	}
	if epoch > 0 {
		m.setState(Left, epoch)
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, syscall.EADDRINUSE): // the previous owner may be frozen and still hold the port
		m.options.Logger.Error("this broker cannot serve because its address is in use; will retry", "error", err)
		return m.stepDown(ctx, epoch, portPause)
	case errors.Is(err, errBlocked):
		return errStandBy
	case errors.Is(err, volume.ErrTailWaits) && epoch == 0: // It has added no fence, so retry soon.
		m.options.Host.Failed(err)
		timing.Sleep(ctx, heartbeatInterval)
		return errStandBy
	case volume.IsFailingObject(err), errors.Is(err, volume.ErrRowsLost), errors.Is(err, volume.ErrTailWaits):
		m.options.Host.Failed(err)
		limit := reopenPauseMax
		if epoch > 0 && errors.Is(err, volume.ErrRowsLost) {
			limit = lostPauseMax
		}
		pause := m.failures.Next(time.Now(), reopenPause, limit)
		m.options.Logger.Error("failed to serve a volume; this broker or another will reopen it from the store", "error", err, "pause", pause)
		if epoch == 0 { // no fence was written, so there is nothing to release
			timing.Sleep(ctx, pause)
			return errStandBy
		}
		return m.stepDown(ctx, epoch, pause)
	}
	return err
}

// stepDown returns errStandBy. If this broker is still the owner, it first releases the volume and waits for the given
// duration.
func (m *member) stepDown(ctx context.Context, epoch int32, pause time.Duration) error {
	if m.knownEpoch == epoch {
		m.setState(Left, epoch)
		timing.Sleep(ctx, pause)
	}
	return errStandBy
}
