package clustertool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/logdb/postgres"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
)

// databaseCheckMax is how long CheckDatabase waits. An operator who asks for the status needs the error, not retries.
const databaseCheckMax = 20 * time.Second

// standbyAwayAdvice leaves the change to the operator. The wait for its standby is what keeps a former primary from
// acknowledging the commits of a broker, and only the operator knows that no broker reaches it.
const standbyAwayAdvice = `This does not mean that rows are lost. Start the server's standby.
If the server is a former primary that no broker can reach, run this on it as a superuser instead:
  ALTER SYSTEM SET synchronous_standby_names = '';
  SELECT pg_reload_conf();
Then run the command again`

// Errors of commands that read the rows of a store.
var (
	ErrNoDatabase = volume.ErrNoDatabase
	ErrRowsLost   = volume.ErrRowsLost
	// ErrDatabaseFailed marks a request to the database that has failed, so that its content is unknown.
	ErrDatabaseFailed = errors.New("failed to read the database")
)

// DatabaseServer describes the server that a connection has found.
type DatabaseServer = logdb.Server

// HidesTimeline reports whether each restart of a server counts as a failover.
func HidesTimeline(s DatabaseServer) bool { return logdb.IsHidden(s.Timeline) }

// Database holds the newest commits of a store. Tests replace it.
type Database interface {
	logdb.Database
	// Probe makes a durable write.
	Probe(ctx context.Context) error
	Close()
}

// OpenDatabase checks a URL, and does not connect. The error never contains the password.
func OpenDatabase(url string, logger *slog.Logger) (Database, error) {
	db, err := postgres.Open(url, postgres.Options{Logger: logger, Patience: membership.StorePatience})
	if err != nil {
		return nil, err
	}
	return db, nil
}

// ProbeDatabase verifies that db completes a durable write, and returns its server.
func ProbeDatabase(ctx context.Context, db Database) (DatabaseServer, error) {
	if err := db.Probe(ctx); err != nil {
		return DatabaseServer{}, fmt.Errorf("failed to write to the database: %w", err)
	}
	server, _ := db.Server()
	return server, nil
}

// ExerciseDatabase is like ProbeDatabase, but also makes the requests of a broker. It creates the table.
func ExerciseDatabase(ctx context.Context, db Database) (DatabaseServer, error) {
	server, err := ProbeDatabase(ctx, db)
	if errors.Is(err, postgres.ErrStandbyAway) {
		return server, fmt.Errorf("%w\n%s", err, standbyAwayAdvice)
	}
	if err != nil {
		return server, err
	}
	if err := logdb.Exercise(ctx, db); err != nil {
		return server, fmt.Errorf("the database accepts a write, but not the requests of a broker: %w", err)
	}
	return server, nil
}

// markedReads wraps the errors of reads in ErrDatabaseFailed, to distinguish them from those of the store.
type markedReads struct{ logdb.Database }

func markFailure(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrDatabaseFailed, err)
}

func (m markedReads) Newest(ctx context.Context, k logdb.Key) (logdb.Mark, bool, error) {
	newest, found, err := m.Database.Newest(ctx, k)
	return newest, found, markFailure(err)
}

func (m markedReads) Read(ctx context.Context, k logdb.Key, from uint64) ([]logdb.Row, error) {
	rows, err := m.Database.Read(ctx, k, from)
	return rows, markFailure(err)
}

// inDatabase reports whether the volume's log names a database.
func (v storedVolume) inDatabase() bool { return v.last.Database != "" }

// notMoved returns the volumes that commit to the store alone. One without a log will do as its parent does.
func notMoved(all []storedVolume) []uint32 {
	numbers := []uint32{}
	for _, v := range all {
		if v.hasLog() && !v.inDatabase() {
			numbers = append(numbers, v.Number)
		}
	}
	return numbers
}

// verifyTail calls Verify with the rows of v in the heartbeats, which must have been read before the tail. They are the
// first evidence of rows that were lost before their bundle.
func (v storedVolume) verifyTail(
	ctx context.Context, store objects.Store, heartbeats []member.Entry,
) (usable bool, err error) {
	var seen []logdb.Mark
	for _, e := range heartbeats {
		seen = append(seen, e.Rows[v.last.Database][v.Number])
	}
	return v.tail.Verify(ctx, store, seen)
}

// noteCopy makes the tail of v doubtful if db is only a copy of the server that has acknowledged its rows. It returns
// volume.ErrDoubtful if a broker would then stop the volume.
func (v storedVolume) noteCopy(db logdb.Database, heartbeats []member.Entry) error {
	server, _ := db.Server()
	if !member.UsedOriginal(heartbeats, v.last.Database, server.Instance) {
		return nil
	}
	return v.tail.NoteCopy(server)
}

// checkRows returns ErrRowsLost if the rows in db do not continue the log of v, or if a committed row is in neither.
// unproven reports that only a failover casts doubt on them.
func (v storedVolume) checkRows(
	ctx context.Context, store objects.Store, db logdb.Database, heartbeats []member.Entry,
) (unproven bool, err error) {
	if !v.inDatabase() {
		return false, nil
	}
	// The newest row alone would not show that the database is ahead of a restored or copied store.
	if v.last, v.tail, err = volume.ReadTail(ctx, store, db, v.Number); err == nil {
		_, err = v.verifyTail(ctx, store, heartbeats)
	}
	if err == nil {
		err = v.noteCopy(db, heartbeats)
	}
	if err == nil && v.tail.Doubtful() {
		err = volume.CheckDatabase(ctx, store, db, v.Number)
	}
	if err != nil {
		return errors.Is(err, volume.ErrDoubtful), err
	}
	return v.tail.Doubtful(), nil
}

// lostRows is the result of findLostRows. See MovePlan for the lists.
type lostRows struct {
	lost, unproven []uint32
	causes         []error // the ErrRowsLost of each volume in lost
}

// findLostRows returns the volumes whose rows db lacks, or may lack.
func findLostRows(
	ctx context.Context, store objects.Store, db Database, all []storedVolume,
) (found lostRows, err error) {
	heartbeats, err := member.Entries(ctx, store)
	if err != nil {
		return found, err
	}
	unproven := make([]bool, len(all))
	errs := fanout.All(len(all), logReadsMax, func(i int) (err error) {
		unproven[i], err = all[i].checkRows(ctx, store, markedReads{db}, heartbeats)
		return err
	})
	for i, err := range errs {
		if unproven[i] {
			found.unproven = append(found.unproven, all[i].Number)
		}
		if errors.Is(err, ErrRowsLost) {
			found.lost = append(found.lost, all[i].Number)
			found.causes = append(found.causes, err)
		} else if err != nil {
			return lostRows{}, err
		}
	}
	return found, nil
}

// LogStatus says where the newest commits of a store are.
type LogStatus struct {
	// InDatabase reports whether any volume commits to a database. NotMoved then lists those that do not.
	InDatabase bool     `json:"in_database"`
	NotMoved   []uint32 `json:"not_moved"`
	// FormerRows lists the volumes whose former rows a database may still have, which holds up erasure.
	FormerRows []uint32 `json:"former_rows"`
	// SynchronousStandby is false if any live broker, or Check, has found a server without one. It is nil if unknown.
	SynchronousStandby *bool `json:"synchronous_standby"`
	// HiddenTimeline is true if any of them has found a server whose restarts count as failovers.
	HiddenTimeline bool `json:"hidden_timeline"`
	// TwoServers reports that the running brokers use different primaries.
	TwoServers bool `json:"two_servers"`
	// Check is nil unless the command was given a database.
	Check *DatabaseCheck `json:"check"`
}

// DatabaseCheck is what a command itself has found out about a database.
type DatabaseCheck struct {
	// Address and Version are empty if no connection has succeeded.
	Address string `json:"address"`
	Version string `json:"version"`
	// Problem is why a broker could not use the database with this store, or empty.
	Problem string `json:"problem"`
}

func (l *LogStatus) noteStandby(found bool) {
	if l.SynchronousStandby == nil || !found {
		l.SynchronousStandby = &found
	}
}

// describeLog sets s.Log from the volumes and the brokers.
func (s *ClusterStatus) describeLog(ctx context.Context, store objects.Store, all []storedVolume) (err error) {
	s.Log = LogStatus{InDatabase: slices.ContainsFunc(all, storedVolume.inDatabase), NotMoved: []uint32{}}
	if s.Log.InDatabase {
		s.Log.NotMoved = notMoved(all)
	}
	s.Log.TwoServers = s.usesTwoServers()
	for _, b := range s.Brokers {
		// A broker with a problem reports the server of an earlier connection.
		if d := b.Database; b.Lives && d != nil && d.Version != "" && d.Problem == "" {
			s.Log.noteStandby(d.SynchronousStandby)
			s.Log.HiddenTimeline = s.Log.HiddenTimeline || d.HiddenTimeline
		}
	}
	s.Log.FormerRows, _, err = findVoid(ctx, store, all)
	return err
}

// findVoid returns the volumes that list void sequences, and those sequences.
func findVoid(
	ctx context.Context, store objects.Store, all []storedVolume,
) (numbers []uint32, void []volume.Sequence, err error) {
	numbers = []uint32{}
	found := make([][]volume.Sequence, len(all))
	err = fanout.UntilError(len(all), logReadsMax, func(i int) (err error) {
		if all[i].last.Level >= versions.LogSwitch.Level() {
			found[i], err = volume.VoidOf(ctx, store, all[i].Number)
		}
		return err
	})
	for i, v := range all {
		if len(found[i]) > 0 {
			numbers = append(numbers, v.Number)
		}
	}
	return numbers, slices.Concat(found...), err
}

// ForgetDatabase records that the databases with the former rows of the volumes no longer exist, and returns those
// volumes. It calls confirm with them first, unless there are none.
func ForgetDatabase(
	ctx context.Context, location string, logger *slog.Logger, confirm func([]uint32) error,
) ([]uint32, error) {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return nil, err
	}
	all, _, err := readVolumes(ctx, store)
	if err != nil {
		return nil, err
	}
	if all[0].last.Level == 0 {
		return nil, fmt.Errorf("%s contains no Ottla data", location)
	}
	numbers, void, err := findVoid(ctx, store, all)
	if err != nil || len(void) == 0 {
		return nil, err
	}
	if err := confirm(numbers); err != nil {
		return nil, err
	}
	return numbers, volume.Forget(ctx, store, void)
}

// CheckDatabase tests whether brokers could use db with the store at location, and adds the result to s.Log. It returns
// an error only if the store cannot be read.
func (s *ClusterStatus) CheckDatabase(ctx context.Context, location string, db Database, logger *slog.Logger) error {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return err
	}
	all, _, err := readVolumes(ctx, store)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, databaseCheckMax)
	defer cancel()
	s.Log.Check = &DatabaseCheck{}
	server, problem := ProbeDatabase(ctx, db)
	if problem == nil {
		s.Log.Check.Address = server.Address
		s.Log.Check.Version = server.Version
		s.Log.noteStandby(server.SynchronousStandby)
		s.Log.HiddenTimeline = s.Log.HiddenTimeline || HidesTimeline(server)
		found, err := findLostRows(ctx, store, db, all)
		// The rows of a live owner are missing in a copy, but that is no reason to accept a loss.
		problem = cmp.Or(s.checkSameServer(server), errors.Join(cmp.Or(found.causes...), err))
	}
	if problem == nil && !all[0].inDatabase() && all[0].last.Level < versions.LogSwitch.Level() {
		problem = errors.New("the log is not moved, so brokers with store.log do not start; see `ottla cluster upgrade --help`")
	}
	if problem != nil {
		s.Log.Check.Problem = problem.Error()
	}
	return nil
}
