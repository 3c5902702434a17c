package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/logdb/postgres"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

const (
	// databaseSettleTime is how long after an outage other brokers may still wait for a request that will time out.
	databaseSettleTime = 5 * time.Second
	// databaseStuckAfter is how long the checks must have failed before the broker is unfit.
	databaseStuckAfter = 5 * time.Second
	// databaseTextBytesMax limits each text about the database in a heartbeat.
	databaseTextBytesMax = 600
)

// noLogID stands for the log id of a store that has none yet.
var noLogID = strings.Repeat("0", 32)

// database is the database of the setting store.log, and the broker's knowledge of its health. It is safe for
// concurrent use. A nil database, that of a broker without the setting, has no problems.
type database struct {
	rows    logdb.Database
	server  *postgres.DB // the same as rows; nil in simulations
	address string       // without secrets
	store   objects.Store
	logger  *slog.Logger
	metrics *metrics.Database
	tail    *metrics.Tail
	warned  sync.Once
	hidden  atomic.Bool                 // the last check has found a server that hides its timeline
	view    atomic.Pointer[member.View] // nil until the broker has joined

	mu        sync.Mutex
	logID     string
	table     string    // the id of the table, or "" if no check at level 3 has found it
	failed    time.Time // the end of the last check that has failed
	err       error     // the result of the last check
	failing   time.Time // the start of the checks that have failed since the last success
	recovered time.Time // the end of the last outage
	setback   error     // the last failure of any request that a check has seen
	setbackAt time.Time
	closed    member.Rows           // the last rows of the volumes that this broker has served
	lost      map[uint32]lostVolume // the volumes for which this broker has found volume.ErrRowsLost
}

type lostVolume struct {
	err error
	run int32 // the volume's last run in the layout; a later one shows that a broker has served it since
}

// openDatabase sets p.database if the broker has one. It does not connect.
func (p *process) openDatabase() (err error) {
	url := p.options.Config.Text("store.log")
	if url == "" && p.options.Database == nil {
		return nil
	}
	d := &database{
		rows:    p.options.Database,
		store:   p.store,
		logger:  p.options.Logger,
		metrics: metrics.NewDatabase(),
		tail:    metrics.NewTail(),
		logID:   noLogID,
		lost:    map[uint32]lostVolume{},
		closed:  member.Rows{},
	}
	if d.rows == nil {
		d.server, err = postgres.Open(url, postgres.Options{
			Logger:   p.options.Logger,
			Metrics:  d.metrics,
			Patience: p.startupPatience(),
		})
		if err != nil {
			return fmt.Errorf("store.log: %w", err)
		}
		d.rows = d.server
		d.address = postgres.Redact(url)
	}
	p.database = d
	p.startup.database.Store(d)
	return nil
}

// forVolumes returns the value of volume.Options.Database.
func (d *database) forVolumes() logdb.Database {
	if d == nil {
		return nil
	}
	return d.rows
}

// started makes requests wait for the database for ever, as those to the store do.
func (d *database) started() {
	if d != nil && d.server != nil {
		d.server.SetPatience(objects.Patience{})
	}
}

func (d *database) joined(view *member.View) {
	if d != nil {
		d.view.Store(view)
	}
}

// isOptional reports whether the volumes can close their tails.
func (d *database) isOptional() bool {
	view := d.view.Load()
	return view != nil && view.Level() >= versions.LogSwitch.Level()
}

func (d *database) close() {
	if d != nil && d.server != nil {
		d.server.Close()
	}
}

// isMismatch reports whether err means that the setting store.log does not fit the store.
func isMismatch(err error) bool {
	return errors.Is(err, volume.ErrNoDatabase) || errors.Is(err, volume.ErrNotMoved) ||
		errors.Is(err, volume.ErrRowsLost)
}

// ping makes one attempt at a durable request, and reports whether the database has the store's log. It uses the last
// sequence, whose volume rarely exists, so that it waits for no commit.
func (d *database) ping(ctx context.Context) (found bool, err error) {
	d.mu.Lock()
	k := logdb.Key{Log: d.logID, Volume: logdb.Volumes - 1}
	d.mu.Unlock()
	if _, found, err = d.rows.Newest(ctx, k); err != nil || !found {
		return found, err
	}
	return true, d.probeIfFailing(ctx)
}

// identify replaces ping at level 3, where any table will do.
func (d *database) identify(ctx context.Context) error {
	table, err := d.rows.TableID(ctx)
	if err != nil {
		return err
	}
	d.mu.Lock()
	d.table = table
	d.mu.Unlock()
	return d.probeIfFailing(ctx)
}

// probeIfFailing finds a server that fails only to add rows, because it is full or the user lacks a privilege.
func (d *database) probeIfFailing(ctx context.Context) error {
	if d.server == nil {
		return nil
	}
	_, failure := d.server.Failing()
	if failure == nil {
		return nil
	}
	d.mu.Lock()
	d.setback = failure
	d.setbackAt = time.Now()
	d.mu.Unlock()
	return d.server.Probe(ctx)
}

// check finds out whether the broker can use the database. Standbys need to know that too, so it cannot rely on the
// requests of volumes.
func (d *database) check(ctx context.Context) {
	started := time.Now()
	err := d.checkOnce(ctx)
	if ctx.Err() == nil {
		d.noteCheck(started, err)
	}
}

func (d *database) checkOnce(ctx context.Context) error {
	if d.isOptional() {
		return d.identify(ctx)
	}
	found, err := d.ping(ctx)
	if err == nil && !found {
		return d.compareWithStore(ctx)
	}
	return err
}

// noteCheck records the result of a check that has started at the given time.
func (d *database) noteCheck(started time.Time, err error) {
	d.warnOfServer()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case isMismatch(err) && !isMismatch(d.err):
		d.logger.Error("the database does not fit the store; this broker opens no volumes until it does", "error", err)
	case err == nil && d.isUnusableLocked():
		d.recovered = time.Now()
	}
	if d.err == nil {
		d.failing = started
	}
	d.err = err
	if err != nil {
		d.failed = time.Now()
	}
}

// compareWithStore decides whether a database without the known log id is the wrong one. The store may also be new, or
// have another id since a loss was accepted.
func (d *database) compareWithStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, StorePatience.Failure)
	defer cancel()
	first, err := volume.Last(ctx, d.store)
	if err != nil {
		return fmt.Errorf("read the log id from the store: %w", err)
	}
	d.mu.Lock()
	d.logID = cmp.Or(first.Database, noLogID)
	d.mu.Unlock()
	return volume.CheckDatabase(ctx, d.store, d.rows, 0)
}

// warnOfServer logs what a failover or a restart of the server would do.
func (d *database) warnOfServer() {
	e := d.entry()
	if e.Version != "" && !e.SynchronousStandby {
		d.warned.Do(func() {
			d.logger.Warn("the database has no synchronous standby; a failover of the database can lose up to a minute of writes, unless its storage is replicated synchronously, which synchronous_storage=true in store.log declares", "database", e.Address)
		})
	}
	wasHidden := d.hidden.Swap(e.HiddenTimeline)
	if wasHidden || !e.HiddenTimeline {
		return
	}
	if e.SynchronousStandby {
		d.logger.Info("the database hides its timeline, so each restart of it counts as a failover; a dead broker's volumes then continue unless rows are missing, and report a possible loss", "database", e.Address)
	} else {
		d.logger.Warn("the database hides its timeline, so even a restart of it can stop a dead broker's volumes; if its storage is replicated synchronously, add synchronous_storage=true to store.log", "database", e.Address)
	}
}

// problem returns the reason why the broker cannot use the database, or nil. A brief failure is none.
func (d *database) problem() error {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isUnusableLocked() {
		return d.err
	}
	return nil
}

// isUnusableLocked reports whether the last check has failed in a way that is not brief. A mismatch does not pass by
// itself, so it applies immediately.
func (d *database) isUnusableLocked() bool {
	if d.err == nil {
		return false
	}
	return isMismatch(d.err) || time.Since(d.failing) >= databaseStuckAfter
}

// blocker is like problem, but returns nil if the broker can serve volumes without the database.
func (d *database) blocker() error {
	if d == nil || d.isOptional() {
		return nil
	}
	return d.problem()
}

// identity returns the value of layout.Broker.Database. Brokers that reach different primaries of one table cannot read
// each other's rows, so it includes the timeline.
func (d *database) identity() string {
	if d == nil || d.problem() != nil {
		return ""
	}
	server, _ := d.rows.Server()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.table == "" {
		return ""
	}
	return d.table + "/" + server.Timeline
}

// isSteady reports whether all checks have succeeded for a while.
func (d *database) isSteady() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err == nil && time.Since(d.failed) >= databaseSettleTime
}

// probe is like objects.Probe. It also fails just after an outage, until the other brokers have had the time to notice
// its end. Otherwise the first to notice would take their volumes.
func (d *database) probe(ctx context.Context) error {
	if d == nil {
		return volume.ErrNoDatabase
	}
	d.mu.Lock()
	err := d.err
	recovered := d.recovered
	d.mu.Unlock()
	if err != nil || time.Since(recovered) < databaseSettleTime {
		return cmp.Or(err, errors.New("the database has only just returned"))
	}
	found, err := d.ping(ctx)
	if err == nil && !found {
		return volume.ErrRowsLost
	}
	return err
}

// entry returns the description for heartbeats and overviews, or nil without a database.
func (d *database) entry() *member.Database {
	if d == nil {
		return nil
	}
	e := &member.Database{Address: heartbeatText(d.address)}
	err := d.problem()
	unusable := err != nil
	if d.server != nil {
		if server, known := d.server.Server(); known {
			e.Version = server.Version
			e.SynchronousStandby = server.SynchronousStandby
			e.HiddenTimeline = logdb.IsHidden(server.Timeline)
			e.Server = server.Instance
		}
		// A server may pass the checks, but reject the rows of volumes. The broker remains fit, because the volumes
		// would otherwise move from one broker to the next.
		if since, failure := d.server.Failing(); err == nil && time.Since(since) >= databaseStuckAfter {
			err = failure
		}
		if refusal := d.server.LoginRefused(); err == nil && refusal != nil {
			err = fmt.Errorf("the open connections work, but new ones are refused: %w", refusal)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.lost) > 0 && !unusable {
		lowest := slices.Min(slices.Collect(maps.Keys(d.lost)))
		err = d.lost[lowest].err
	}
	if err != nil {
		e.Problem = heartbeatText(err.Error())
		e.Lost = errors.Is(err, volume.ErrRowsLost)
	}
	return e
}

// heartbeatText truncates s to databaseTextBytesMax, without leaving a part of a character.
func heartbeatText(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), databaseTextBytesMax)], "")
}

func (d *database) addMetricsTo(m *metrics.Metrics) {
	if d != nil {
		d.metrics.AddTo(m)
		d.tail.AddTo(m)
	}
}

func (d *database) refreshGauges(homes []HomeParts) {
	if d == nil {
		return
	}
	state := metrics.TailState{Usable: d.problem() == nil, Lost: d.entry().Lost}
	for _, h := range homes {
		bytes, age := h.Volume.Unbundled()
		state.Bytes += bytes
		state.Age = max(state.Age, age)
	}
	d.tail.Set(state)
}
