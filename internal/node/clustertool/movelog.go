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
	"ottla/internal/base/versions"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
)

// MoveOptions are the arguments of MoveLog and AcceptLoss. All are required, except for Database at level 3.
type MoveOptions struct {
	FS       disk.FS // for temporary files
	Location string  // the bucket URL or directory of the object store
	Database Database
	// WithoutDatabase lets AcceptLoss give up rows although Database is nil.
	WithoutDatabase bool
	Logger          *slog.Logger
	// Confirm is called before the store is changed. Its error cancels the command.
	Confirm func(MovePlan) error
}

// MovePlan describes the database to which a store is about to commit.
type MovePlan struct {
	Level  int
	Server *DatabaseServer // nil without a database
	// Lost lists the volumes whose rows the database lacks. Only AcceptLoss continues if there are any.
	Lost []uint32
	// Unproven lists the volumes whose rows were acknowledged before a failover. The server may lack the last of them,
	// but nothing shows that it does. They are in Lost too if no broker would continue with them.
	Unproven []uint32
	// Continued lists the volumes that have continued on a successor of this server, while it still has rows of others.
	// Like Comparison, it is set only by AcceptLoss.
	Continued []uint32
	node.Comparison
	// Doubtful reports that the rows are about to be saved from a server whose failover may have lost later ones.
	Doubtful bool
}

// Moved is the result of MoveLog and AcceptLoss.
type Moved struct {
	Level int
	// Changed reports that MoveLog has moved the log of a store at level 2.
	Changed bool
	// Tails describes each volume at level 3, unless a loss was accepted. Server is nil without it.
	Tails  []Tail
	Server *DatabaseServer
	// Accepted is nil unless the command has started to accept a loss.
	Accepted *node.AcceptedLoss
}

// Tail describes what a command has found of a volume's newest commits.
type Tail struct {
	Number uint32
	State  TailState
}

// TailState tells where the newest commits of a volume are.
type TailState int

// The values of TailState.
const (
	Complete   TailState = iota // the store had all commits
	InDatabase                  // the database has the newest, and their owner is running
	Elsewhere                   // the database lacks them, but their owner is running
	Unsaved                     // only the database has them, and their owner is gone
	Saved                       // the command has copied them to the store
	Doubtful                    // the same, but a failover may have lost the last of them
	Missing                     // the database lacks them
	Refused                     // a failover may have lost the last of them, on which other volumes may depend
)

// Loss describes what a volume may have lost.
type Loss = volume.Loss

// move is the state of a command that changes the database of a store.
type move struct {
	MoveOptions
	store   *objects.Observer
	volumes []storedVolume
	plan    MovePlan
	causes  []error // why each volume is in plan.Lost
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
		return m, fmt.Errorf("the newest log object of volume %d is corrupt; nothing was changed. For the remedy, run: ottla cluster check", m.volumes[i].Number)
	}
	m.plan.Level = m.volumes[0].last.Level
	switch {
	case m.plan.Level == 0:
		return m, fmt.Errorf("%s contains no Ottla data; for a new store, start the brokers with the key store.log", o.Location)
	case m.plan.Level == 1:
		return m, fmt.Errorf("%s is at level 1, which cannot use a database; first run: ottla cluster upgrade --store %[1]s", o.Location)
	case o.Database == nil && m.plan.Level < versions.LogSwitch.Level():
		return m, fmt.Errorf("%s is at level 2, which cannot leave its database; first run: ottla cluster upgrade --store %[1]s", o.Location)
	case o.Database == nil:
		for _, v := range m.volumes {
			if v.inDatabase() {
				m.plan.Lost = append(m.plan.Lost, v.Number)
				m.causes = append(m.causes, ErrNoDatabase)
			}
		}
		return m, nil
	}
	server, err := ExerciseDatabase(ctx, o.Database)
	m.plan.Server = &server
	if err == nil {
		var found lostRows
		found, err = findLostRows(ctx, m.store, o.Database, m.volumes)
		m.plan.Lost = found.lost
		m.plan.Unproven = found.unproven
		m.causes = found.causes
	}
	if err != nil {
		return m, fmt.Errorf("%w; nothing was changed", err)
	}
	return m, nil
}

// inspect calls check with volume 0. It fails if that cannot be opened, above all after an interrupted import. That
// could not be repeated after the move, because an import uses no database.
func (m *move) inspect(ctx context.Context, check func(fsys disk.FS, dir string) error) error {
	return m.inspectWith(ctx, func(*volume.Options) {}, check)
}

// inspectLog calls check with the commits of a volume that the store has.
func (m *move) inspectLog(ctx context.Context, v storedVolume, check func(fsys disk.FS, dir string) error) error {
	choose := func(o *volume.Options) {
		o.Number = v.Number
		o.Position = v.last.Position
		o.Tail = &volume.Tail{}
	}
	return m.inspectWith(ctx, choose, check)
}

func (m *move) inspectWith(ctx context.Context, choose func(*volume.Options), check func(disk.FS, string) error) error {
	temp, err := m.makeTemp()
	if err != nil {
		return err
	}
	o := m.volumeOptions(temp)
	choose(&o)
	fsys, end, err := volume.Inspect(ctx, o)
	if err == nil {
		err = errors.Join(check(fsys, o.Dir), end())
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
		Store:        m.store,
		Database:     m.Database,
		Local:        disk.NewUnsynced(m.FS),
		Dir:          filepath.Join(temp, "volume"),
		CacheBytes:   inspectionBytes,
		SecretPrefix: catalog.LogName,
		Logger:       m.Logger,
		ListLoss:     node.ListPossibleLoss,
		Compare:      node.CompareAfterFailover,
		Advise:       func() volume.Advice { return volume.Advice{Raise: m.plan.Level >= versions.LogSwitch.Level()} },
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
		if !s.isSilent(&e) && (e.State != member.Left || len(e.Volumes) > 0) {
			running = append(running, fmt.Errorf("broker %d (at %s) is running", e.ID, e.Address))
		}
	}
	if len(running) > 0 {
		return fmt.Errorf("%w\nNothing was changed. Stop all brokers, and run the command again", errors.Join(running...))
	}
	return nil
}

// MoveLog makes all volumes of a store at level 2 commit to a database. At level 3, where the brokers do that, it
// completes the store from the database instead. It may be interrupted and repeated at any point.
func MoveLog(ctx context.Context, o MoveOptions) (Moved, error) {
	m, err := o.start(ctx)
	result := Moved{Level: m.plan.Level}
	switch {
	case err != nil:
		return result, err
	case m.plan.Level >= versions.LogSwitch.Level():
		return m.complete(ctx)
	case len(m.causes) > 0:
		return result, fmt.Errorf("%w\nNothing was changed. To change to another database, run `ottla cluster upgrade` first", m.causes[0])
	case len(notMoved(m.volumes)) == 0:
		return result, nil
	}
	// Only the opening of volume 0 is tested; see inspect.
	if err := m.inspect(ctx, func(disk.FS, string) error { return nil }); err != nil {
		return result, fmt.Errorf("%w; nothing was changed", err)
	}
	if err := m.confirm(ctx); err != nil {
		return result, err
	}
	if _, err := volume.MoveLog(ctx, m.store, o.Database); err != nil {
		return result, fmt.Errorf("failed to move the log of %s: %w; no data is lost, and you can run the command again", o.Location, err)
	}
	result.Changed = true
	return result, nil
}

// complete closes the open tails of a store at level 3 whose owners are gone, for which no broker may run. It saves the
// rows that the database has even if it lacks others, because another server may have only those.
func (m *move) complete(ctx context.Context) (Moved, error) {
	result := Moved{Level: m.plan.Level, Server: m.plan.Server}
	s, tails, err := m.awaitOwners(ctx)
	if err != nil {
		return result, err
	}
	result.Tails = tails
	var lostErr error
	// The rows of a volume with a running owner are not lost, so the error must be that of another.
	if i := slices.IndexFunc(tails, func(t Tail) bool { return t.State == Missing || t.State == Refused }); i >= 0 {
		lostErr = m.causes[slices.Index(m.plan.Lost, tails[i].Number)]
	}
	if !AnyTailIs(tails, Unsaved) {
		return result, lostErr
	}
	err = s.checkStopped(ctx, m.store)
	if err == nil {
		err = m.refuseContinued(ctx)
	}
	for i, t := range result.Tails {
		if t.State == Unsaved && err == nil {
			err = m.save(ctx, &result.Tails[i])
		}
		if errors.Is(err, ErrRowsLost) { // Only the takeover compares the volumes.
			result.Tails[i].State = Missing
			lostErr = err
			err = nil
		}
	}
	if err == nil && lostErr == nil {
		err = m.refuseDifferences(ctx)
	}
	return result, errors.Join(err, lostErr)
}

// ownerPollsMax is how often move-log reads the heartbeats before it believes that no running broker owns a volume.
const ownerPollsMax = 3

// awaitOwners returns the brokers, and the state of each tail. A heartbeat omits a volume during a split or a takeover,
// so it polls again while brokers run and a tail seems to have no owner. While they run, an owner counts from any poll,
// because a growth splits one volume after another.
func (m *move) awaitOwners(ctx context.Context) (s ClusterStatus, tails []Tail, err error) {
	tails = make([]Tail, len(m.volumes))
	for poll := range ownerPollsMax {
		s = ClusterStatus{}
		if slices.ContainsFunc(m.volumes, storedVolume.inDatabase) {
			if err := s.pollBrokers(ctx, m.store, nil); err != nil {
				return s, nil, err
			}
		}
		brokersRun := slices.ContainsFunc(s.Brokers, func(b BrokerStatus) bool { return b.Lives })
		for i, v := range m.volumes {
			if poll > 0 && brokersRun && !tails[i].lacksOwner() {
				continue
			}
			state, err := m.tailState(ctx, &s, v)
			if err != nil {
				return s, nil, err
			}
			tails[i] = Tail{Number: v.Number, State: state}
		}
		if !brokersRun || !slices.ContainsFunc(tails, Tail.lacksOwner) {
			break
		}
	}
	return s, tails, nil
}

// lacksOwner reports whether the tail is open, and no running broker was seen to own it.
func (t Tail) lacksOwner() bool {
	return t.State == Unsaved || t.State == Missing || t.State == Refused
}

// tailState returns where the newest commits of a volume are. s must have been polled after v was read.
func (m *move) tailState(ctx context.Context, s *ClusterStatus, v storedVolume) (TailState, error) {
	lost := slices.Contains(m.plan.Lost, v.Number)
	owned := s.describeVolume(v).Owner != nil
	if v.inDatabase() && !owned {
		// The owner may have closed the tail during the poll, to stop or to hand the volume over.
		now, err := volume.LastOf(ctx, m.store, v.Number)
		if err != nil || now.Database == "" {
			return Complete, err
		}
		owned = now.Database != v.last.Database // Only a new owner opens another.
	}
	switch {
	case lost && owned:
		return Elsewhere, nil
	case lost && slices.Contains(m.plan.Unproven, v.Number):
		return Refused, nil
	case lost:
		return Missing, nil
	case v.inDatabase() && owned:
		return InDatabase, nil
	case v.inDatabase():
		return Unsaved, nil
	}
	return Complete, nil
}

// AnyTailIs reports whether one of the tails has the given state.
func AnyTailIs(tails []Tail, state TailState) bool {
	return slices.ContainsFunc(tails, func(t Tail) bool { return t.State == state })
}

// refuseContinued keeps the rows of a former primary from meeting volumes that have continued without theirs. No
// comparison finds all the effects of that: an aborted transaction can look like the producer's next one.
func (m *move) refuseContinued(ctx context.Context) error {
	continued, err := m.findContinued(ctx)
	if err != nil || len(continued) == 0 {
		return err
	}
	return fmt.Errorf("volume %d has already continued on a promoted standby, so the rows of this former primary may contradict it; nothing was changed. Run the command with this server and --accept-loss, which keeps its rows, and repairs the volumes", continued[0])
}

// findContinued returns MovePlan.Continued.
func (m *move) findContinued(ctx context.Context) (numbers []uint32, err error) {
	if len(m.volumes) == 1 || m.plan.Server == nil || m.plan.Server.Timeline == "" {
		return nil, nil
	}
	for _, v := range m.volumes {
		if !v.hasLog() {
			continue
		}
		err := m.inspectLog(ctx, v, func(fsys disk.FS, dir string) error {
			timeline, err := node.AbandonedTimeline(fsys, dir)
			if timeline == m.plan.Server.Timeline {
				numbers = append(numbers, v.Number)
			}
			return err
		})
		// The damage of one volume must not keep the others from being saved.
		err = readFailure(m.store, m.Location, err)
		if err != nil && !errors.Is(err, disk.ErrDamaged) {
			return nil, fmt.Errorf("volume %d: %w", v.Number, err)
		}
	}
	return numbers, nil
}

// refuseDifferences returns an error unless the volumes agree.
func (m *move) refuseDifferences(ctx context.Context) error {
	found, err := m.compare(ctx)
	switch {
	case len(found.Differences) > 0:
		return fmt.Errorf("the rows are saved, but the volumes differ: %s. Before you start a broker, run the command with --accept-loss", found.Differences[0].Text)
	case err != nil:
		return fmt.Errorf("the rows are saved, but the volumes could not be compared; run `ottla cluster check`: %w", err)
	}
	return nil
}

func (m *move) compare(ctx context.Context) (node.Comparison, error) {
	temp, err := m.makeTemp()
	if err != nil {
		return node.Comparison{}, err
	}
	found, err := node.CompareVolumes(ctx, m.volumeOptions(temp))
	return found, errors.Join(readFailure(m.store, m.Location, err), m.FS.RemoveAll(temp))
}

// save closes one tail. It asks only if that may lose rows, which the former primary could then no longer supply.
func (m *move) save(ctx context.Context, t *Tail) error {
	temp, err := m.makeTemp()
	if err != nil {
		return err
	}
	o := m.volumeOptions(temp)
	o.Number = t.Number
	o.Database = oneOfServers{m.Database}
	var declined error
	o.ListLoss = func(fsys disk.FS, dir, text string, doubt volume.Doubt) error {
		if doubt == volume.SeriousDoubt && !m.plan.Doubtful {
			m.plan.Doubtful = true
			declined = m.Confirm(m.plan)
			if declined != nil {
				return declined
			}
		}
		return node.ListPossibleLoss(fsys, dir, text, doubt)
	}
	doubt, err := volume.Save(ctx, o)
	switch {
	case declined != nil:
		err = declined
	case err == nil && doubt:
		t.State = Doubtful
	case err == nil:
		t.State = Saved
	case !errors.Is(err, ErrRowsLost): // Another run would not bring lost rows back.
		err = fmt.Errorf("failed to save the rows of volume %d: %w; you can run the command again", t.Number, err)
	}
	return errors.Join(err, m.FS.RemoveAll(temp))
}

// oneOfServers is a database whose deletions do not count. It may be a former primary, whose promoted standby has
// copies of the rows. The store therefore keeps listing them until a broker has deleted them too.
type oneOfServers struct{ logdb.Database }

func (d oneOfServers) Drop(ctx context.Context, k logdb.Key) error {
	return errors.Join(d.Database.Drop(ctx, k), errors.New("another server may have these rows too"))
}
