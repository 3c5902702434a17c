package clustertool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
)

// MoveOptions are the arguments of MoveLog and AcceptLoss. All are required.
type MoveOptions struct {
	FS       disk.FS // for temporary files
	Location string  // the bucket URL or directory of the object store
	Database Database
	Logger   *slog.Logger
	// Confirm is called before the store is changed. Its error cancels the command.
	Confirm func(MovePlan) error
}

// MovePlan describes the database to which a store is about to commit.
type MovePlan struct {
	Server DatabaseServer
	// Lost lists the volumes whose rows the database lacks. Only AcceptLoss continues if there are any.
	Lost []uint32
}

// Loss describes what a volume may have lost.
type Loss = volume.Loss

// move is the state of a command that changes the database of a store.
type move struct {
	MoveOptions
	store   *objects.Observer
	volumes []storedVolume
	plan    MovePlan
	lostErr error // the details of the first volume in plan.Lost
}

// start reads the store, and verifies the database.
func (o MoveOptions) start(ctx context.Context) (m move, err error) {
	m.MoveOptions = o
	if m.store, err = openCluster(ctx, o.Location, o.Logger); err != nil {
		return m, err
	}
	if m.volumes, _, err = readVolumes(ctx, m.store); err != nil {
		return m, err
	}
	if i := slices.IndexFunc(m.volumes, func(v storedVolume) bool { return v.damaged }); i >= 0 {
		return m, fmt.Errorf("the newest log object of volume %d is corrupt; nothing was changed. For the remedy, run: ottla cluster check",
			m.volumes[i].Number)
	}
	switch m.volumes[0].last.Level {
	case 0:
		return m, fmt.Errorf("%s contains no Ottla data; for a new store, start the brokers with the key store.log", o.Location)
	case 1:
		return m, fmt.Errorf("%s is at level 1, which cannot use a database; first run: ottla cluster upgrade --store %[1]s", o.Location)
	}
	if m.plan.Server, err = ProbeDatabase(ctx, o.Database); err == nil {
		m.plan.Lost, m.lostErr, err = findLostRows(ctx, m.store, o.Database, m.volumes)
	}
	if err != nil {
		return m, fmt.Errorf("%w; nothing was changed", err)
	}
	return m, nil
}

// checkReadable fails if volume 0 cannot be opened, above all after an interrupted import. That could not be repeated
// after the move, because an import uses no database.
func (m *move) checkReadable(ctx context.Context) error {
	temp, err := m.makeTemp()
	if err != nil {
		return err
	}
	_, end, err := volume.Inspect(ctx, m.volumeOptions(temp))
	if err == nil {
		err = end()
	}
	return errors.Join(err, m.FS.RemoveAll(temp))
}

func (m *move) makeTemp() (string, error) {
	temp, err := disk.MakeTemp(m.FS, os.TempDir(), "ottla-move-log")
	if err != nil {
		return "", fmt.Errorf("cannot create temporary files; set TMPDIR to a writable directory with free space: %w", err)
	}
	return temp, nil
}

func (m *move) volumeOptions(temp string) volume.Options {
	return volume.Options{
		Store: m.store, Database: m.Database, Local: disk.NewUnsynced(m.FS), Dir: filepath.Join(temp, "volume"),
		CacheBytes: inspectionBytes, SecretPrefix: catalog.LogName, Logger: m.Logger,
	}
}

// confirm returns nil if no broker runs, and the operator agrees. A broker that it misses only loses its volumes.
func (m *move) confirm(ctx context.Context) error {
	var s ClusterStatus
	if err := s.pollBrokers(ctx, m.store, nil); err != nil {
		return err
	}
	if err := s.checkStopped(ctx, m.store); err != nil {
		return err
	}
	if err := m.Confirm(m.plan); err != nil {
		return err
	}
	return s.checkStopped(ctx, m.store) // the confirmation may have taken long
}

// checkStopped returns an error for each broker that has not left, unless it has been silent since before s was read.
func (s *ClusterStatus) checkStopped(ctx context.Context, store objects.Store) error {
	all, err := member.Entries(ctx, store)
	if err != nil {
		return err
	}
	var running []error
	for _, e := range all {
		silent := slices.ContainsFunc(s.Brokers, func(b BrokerStatus) bool { return !b.Lives && sameHeartbeat(&b.Entry, &e) })
		if !silent && (e.State != member.Left || len(e.Volumes) > 0) {
			running = append(running, fmt.Errorf("broker %d (at %s) is running", e.ID, e.Address))
		}
	}
	if len(running) > 0 {
		return fmt.Errorf("%w\nNothing was changed. Stop all brokers, and run the command again", errors.Join(running...))
	}
	return nil
}

// MoveLog makes all volumes of a store commit to a database. It reports false if they did already. It may be
// interrupted and repeated at any point.
func MoveLog(ctx context.Context, o MoveOptions) (moved bool, err error) {
	m, err := o.start(ctx)
	switch {
	case err != nil:
		return false, err
	case m.lostErr != nil:
		return false, fmt.Errorf("%w\nNothing was changed. That flag also changes to another database, without loss after a clean stop", m.lostErr)
	case len(notMoved(m.volumes)) == 0:
		return false, nil
	}
	if err := m.checkReadable(ctx); err != nil {
		return false, fmt.Errorf("%w; nothing was changed", err)
	}
	if err := m.confirm(ctx); err != nil {
		return false, err
	}
	if _, err := volume.MoveLog(ctx, m.store, o.Database); err != nil {
		return false, fmt.Errorf("failed to move the log of %s: %w; no data is lost, and you can run the command again", o.Location, err)
	}
	return true, nil
}

// AcceptLoss makes a store continue with a database that may lack its rows. After an error, the result has the volumes
// that use the database. It may be interrupted and repeated at any point.
func AcceptLoss(ctx context.Context, o MoveOptions) (all node.AcceptedLoss, err error) {
	m, err := o.start(ctx)
	if err != nil {
		return all, err
	}
	if !slices.ContainsFunc(m.volumes, storedVolume.inDatabase) {
		return all, fmt.Errorf("%s has never used a database, so there is no loss to accept; omit --accept-loss", o.Location)
	}
	temp, err := m.makeTemp()
	if err != nil {
		return all, err
	}
	defer func() { err = errors.Join(err, o.FS.RemoveAll(temp)) }()
	if err := m.confirm(ctx); err != nil {
		return all, err
	}
	all, err = node.AcceptLoss(ctx, m.volumeOptions(temp))
	if err != nil {
		err = fmt.Errorf("failed to accept the loss in %s: %w; run the command again before you start a broker", o.Location, err)
	}
	return all, err
}
