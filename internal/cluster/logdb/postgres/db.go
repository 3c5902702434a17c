// Package postgres implements logdb.Database with one table in PostgreSQL.
//
// A row can be visible before a standby has it, and a former primary still serves reads. So each request ends with a
// commit that has written to the WAL, which makes the server wait for its synchronous standby. The standby then also
// has everything that the request has seen.
//
// The tests that need a server start their own, from Debian's package postgresql:
//
//	OTTLA_TEST_POSTGRES=1 go test ./internal/cluster/logdb/postgres
package postgres

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

const (
	// waitMax limits the wait for a connection.
	waitMax = 5 * time.Second
	// requestMax limits a small request once it has a connection.
	requestMax = 3 * time.Second
	// deleteMax is requestMax for deletions, which may have a backlog.
	deleteMax = 30 * time.Second
	// laneConnectionsMax is how many connections reads may use, and how many deletions may. The rest is for commits.
	laneConnectionsMax = 2
	// watchInterval is the time between two checks of the server.
	watchInterval = 2 * time.Second
	// inspectInterval is the time between two tests of the login, and between two readings of the table's size.
	inspectInterval = 30 * time.Second
)

// Options configure a DB. The zero value is valid.
type Options struct {
	Logger  *slog.Logger
	Metrics *metrics.Database
	// Patience is how long requests may fail before their errors match objects.ErrGaveUp.
	Patience objects.Patience
}

// DB is a client of a database. It is safe for concurrent use.
type DB struct {
	name           string // the redacted URL
	metrics        *metrics.Database
	pool           pool
	health         health
	reads, deletes chan struct{} // semaphores of laneConnectionsMax
	hosts          int           // in the URL
	server         atomic.Pointer[logdb.Server]
	unvacuumed     atomic.Int64 // bytes committed since the last vacuum
	tableBytes     atomic.Int64 // as inspect last read it
	// hiding is the last run of a server that has rejected timelineSQL, or nil.
	hiding atomic.Pointer[serverRun]
	// moveLogged is the time of the last warning about another server, or nil.
	moveLogged atomic.Pointer[time.Time]
	// doubt reports that a caller has abandoned a request. If callers always do, none notices that the server hangs.
	doubt atomic.Bool

	cancel context.CancelFunc
	open   sync.RWMutex // each request holds a read lock, so that Close can wait for them
	loops  sync.WaitGroup
}

var _ logdb.Database = (*DB)(nil)

// Open returns a client for a URL or a keyword string, which the caller must close. It connects at the first request.
func Open(url string, o Options) (*DB, error) {
	s, err := check(url)
	if err != nil {
		return nil, err
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Metrics == nil {
		o.Metrics = metrics.NewDatabase()
	}
	ctx, cancel := context.WithCancel(context.Background())
	db := &DB{
		name:    s.redacted(),
		hosts:   strings.Count(s["host"], ",") + 1,
		metrics: o.Metrics,
		cancel:  cancel,
		pool:    pool{ctx: ctx},
		health:  health{options: o, streaks: map[string]streak{}},
		reads:   make(chan struct{}, laneConnectionsMax),
		deletes: make(chan struct{}, laneConnectionsMax),
	}
	db.pool.dial = func(ctx context.Context, r route) (*conn, error) {
		c, err := s.dial(ctx, r, &db.hiding)
		if err == nil || r.only { // Any other failure reaches a request.
			db.health.noteLogin(err)
		}
		if err == nil {
			db.noteNew(c, r)
		}
		return c, err
	}
	db.loops.Go(func() { timing.Every(ctx, watchInterval, func(now time.Time) { db.watch(ctx, now) }) })
	db.loops.Go(func() { timing.Every(ctx, inspectInterval, func(time.Time) { db.inspect(ctx) }) })
	db.loops.Go(func() { db.vacuumLoop(ctx) })
	return db, nil
}

// Close aborts all requests, and closes the connections. Later requests fail with objects.ErrGaveUp.
func (db *DB) Close() {
	db.cancel()
	db.pool.close()
	db.loops.Wait()
	db.open.Lock()
	defer db.open.Unlock()
	db.pool.tasks.Wait()
}

// Server implements logdb.Database. The result is seconds old at most, unless the database is failing.
func (db *DB) Server() (s logdb.Server, ok bool) {
	if last := db.server.Load(); last != nil {
		return *last, true
	}
	return s, false
}

// watch keeps Server and Failing current while there are no requests.
func (db *DB) watch(ctx context.Context, now time.Time) {
	db.pool.shrink(now)
	_, err := db.Failing()
	doubt := db.doubt.Swap(false)
	if doubt || err != nil {
		_ = db.probe(ctx) // Failing reports the result.
	} else if db.server.Load() != nil {
		_ = db.do(ctx, request{kind: "check"}, func(a *attempt) error {
			_, err := a.transact(a.ctx)
			return err
		})
	}
}

// inspect looks for problems that no request shows until it is too late: a password that is no longer valid while the
// open connections still work, a name that leads to another server, and a table that keeps growing.
func (db *DB) inspect(ctx context.Context) {
	if _, err := db.Failing(); err != nil || db.server.Load() == nil {
		return
	}
	db.pool.testLogin()
	size := step{
		statement: sizeSQL,
		row: func(values [][]byte) error {
			if len(values) == 1 && len(values[0]) == 8 {
				bytes := int64(binary.BigEndian.Uint64(values[0]))
				db.tableBytes.Store(bytes)
				db.metrics.TableBytes.Set(float64(bytes))
			}
			return nil
		},
	}
	_ = db.do(ctx, request{kind: "size", lane: db.reads}, func(a *attempt) error { // Failing reports an error.
		_, err := a.transact(a.ctx, size)
		return err
	})
}

// request describes how an attempt is made.
type request struct {
	kind  string        // for the log
	limit time.Duration // requestMax if 0
	lane  chan struct{} // a semaphore to hold; may be nil
}

// attempt is a request that has its connection.
type attempt struct {
	*conn
	ctx     context.Context
	timeout *time.Timer
	durable bool // set by commit
}

// do makes one attempt, and records its outcome.
func (db *DB) do(ctx context.Context, r request, run func(*attempt) error) error {
	began := time.Now()
	durable := false
	db.metrics.Requests.Inc()
	fresh, err := db.try(ctx, r, func(a *attempt) error {
		defer func() { durable = a.durable }()
		return run(a)
	})
	switch {
	case err == nil:
		if durable { // Only a commit shows that an outage has ended.
			db.health.succeeded(r.kind)
		}
		return nil
	case ctx.Err() != nil: // The caller has given up, which is no failure of the database.
		return context.Cause(ctx)
	case db.pool.ctx.Err() != nil:
		return errors.Join(errClosed, objects.ErrGaveUp)
	}
	db.metrics.Failures.Inc()
	f := explain(db.name, err)
	if !fresh {
		return f
	}
	return db.health.failed(r.kind, began, f)
}

// try calls run with a connection. fresh is false if an error is only the late effect of an earlier failure.
func (db *DB) try(ctx context.Context, r request, run func(*attempt) error) (fresh bool, err error) {
	db.open.RLock()
	defer db.open.RUnlock()
	limited, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	waiting := time.AfterFunc(waitMax, func() { abort(errNoConnection) })
	defer waiting.Stop()
	if r.lane != nil {
		select {
		case r.lane <- struct{}{}:
			defer func() { <-r.lane }()
		case <-limited.Done():
			return true, context.Cause(limited)
		}
	}
	c, err := db.pool.get(limited)
	if err != nil {
		return true, err
	}
	defer db.pool.put(c)
	if !waiting.Stop() {
		return true, errNoConnection
	}
	db.pool.begin(c, abort)
	a := &attempt{conn: c, ctx: limited}
	a.timeout = time.AfterFunc(cmp.Or(r.limit, requestMax), func() { abort(errTimeout) })
	defer a.timeout.Stop()
	switch err = run(a); {
	case err == nil:
		if c.checked { // Otherwise c.server may be outdated.
			c.checked = false
			db.setServer(c.server)
		}
		return true, nil
	case ctx.Err() != nil:
		db.doubt.Store(true)
		return false, err
	case limited.Err() != nil:
		err = context.Cause(limited)
	}
	if errors.Is(err, errTimeout) && c.server.SynchronousStandby {
		err = errStandbyWait
	}
	f := explain(c.host, a.nameGrants(err))
	f.standby = errors.Is(err, errStandbyWait) || errors.Is(err, errNotReplicated) // A tool may cancel each wait.
	f.hung = f.standby || errors.Is(err, errTimeout)
	f.partial = isRejection(err)
	if f.partial {
		return true, f
	}
	return db.pool.distrust(c, f.hung), f
}

// setServer publishes the server of a request that has succeeded.
func (db *DB) setServer(s logdb.Server) {
	for {
		last := db.server.Load()
		if last != nil {
			s = s.After(*last)
		}
		if last != nil && s == *last {
			return
		}
		published := db.server.CompareAndSwap(last, new(s))
		if !published {
			continue // Another request has published its server, so count the changes from that one.
		}
		if last != nil && s.Instance.IsCopyOf(last.Instance) {
			db.warnOfMove(*last, s)
		}
		db.metrics.SetSynchronousStandby(s.SynchronousStandby)
		return
	}
}
