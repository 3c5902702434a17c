package postgres

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"ottla/internal/cluster/logdb"
)

// settingsSQL overrides the defaults of the role, the database and the URL. Its argument limits that to the
// transaction. A table that is nearly empty has statistics that favor a scan of all its dead rows.
const settingsSQL = `set_config('synchronous_commit',
		CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, %[1]t),
	set_config('client_min_messages', 'warning', %[1]t),
	set_config('statement_timeout', '30s', %[1]t), set_config('lock_timeout', '0', %[1]t),
	set_config('enable_seqscan', 'off', %[1]t), set_config('enable_bitmapscan', 'off', %[1]t),
	set_config('plan_cache_mode', 'force_generic_plan', %[1]t)`

var (
	// A transaction starts with these two statements and serverRunSQL, because a pooler may run each one in another
	// session.
	isolateSQL   = newStatement(`SET transaction_isolation = 'read committed'`)
	configureSQL = newStatement(`SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool,
		current_setting('fsync')::bool, current_setting('synchronous_standby_names') <> '', ` +
		fmt.Sprintf(settingsSQL, true))
	// They would add a tenth to a small commit. So sessionSQL configures the session instead, if that is the one
	// with which the connection has started. Poolers invent the process id that they report at the start.
	sessionSQL = newStatement(`SELECT set_config('default_transaction_isolation', 'read committed', false), ` +
		fmt.Sprintf(settingsSQL, false) + ` WHERE pg_backend_pid() = $1::integer`)
)

// marker starts each statement, so that startSQL recognizes the requests of other brokers.
const marker = "/* ottla */ "

// keepaliveSQL runs once on each direct connection. It makes the server notice a broker that was cut off while it held
// a lock.
const keepaliveSQL = `SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 1; SET tcp_keepalives_count = 3;
	SET tcp_user_timeout = 8000;`

// startSQL runs once on each connection. It ends waits for the standby whose client is gone, because the server never
// notices that.
const startSQL = `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE usename = current_user AND wait_event = 'SyncRep'
		AND starts_with(query, '` + marker + `') AND query_start < now() - interval '10 s'`

var binaryFormat = []int16{1}

// statement is an SQL statement. All parameters and results are binary.
type statement struct {
	name string // "" if it is not prepared
	sql  string
}

func newStatement(sql string) *statement {
	return &statement{fmt.Sprintf("ottla_%08x", crc32.ChecksumIEEE([]byte(sql))), marker + sql}
}

// step is a statement with its arguments.
type step struct {
	*statement
	args [][]byte
	row  func(values [][]byte) error // receives each row, which is valid only during the call; may be nil
}

// conn is a connection. Only one request uses it at a time.
type conn struct {
	pg       *pgconn.PgConn
	server   logdb.Server
	host     string // as in the URL, with the port
	prepared map[*statement]bool
	checked  bool // server was updated since it was last published
	direct   bool // sessionSQL has taken effect, so no pooler is in between
	noFsync  bool // the URL allows fsync=off
	// replicated reports that the URL declares the server's storage to be replicated synchronously.
	replicated bool
	serverRun  serverRun // as the first transaction has found it
	// elsewhere reports that the connection was the first to reach another server than the one in use.
	elsewhere bool
	// unreplicated reports that the current transaction has stopped waiting for the standby.
	unreplicated bool

	// The remaining fields are guarded by pool.mu.
	retired   bool                    // it is closed after the current request
	abort     context.CancelCauseFunc // ends the current request; may be nil
	idleSince time.Time
}

// notice receives the server's warnings. If a wait for the standby is cancelled, the commit succeeds with a warning
// that has no error code of its own and may be translated. A warning without its source file could be that one too.
func (c *conn) notice(_ *pgconn.PgConn, n *pgconn.Notice) {
	if n.SeverityUnlocalized == "WARNING" && (n.File == "syncrep.c" || n.File == "") {
		c.unreplicated = true
	}
}

// checkServer receives the row of configureSQL.
func (c *conn) checkServer(values [][]byte) error {
	standby := isTrue(values, 0)
	readOnly := isTrue(values, 1)
	fsync := isTrue(values, 2) || c.noFsync
	switch {
	case standby:
		return errStandby
	case readOnly:
		return errReadOnly
	case !fsync:
		return errNoFsync
	}
	return c.noteStandby(values[min(3, len(values)):])
}

func isTrue(values [][]byte, i int) bool {
	return i < len(values) && len(values[i]) == 1 && values[i][0] == 1
}

// noteStandby receives a row whose first value reports whether commits wait for a standby.
func (c *conn) noteStandby(values [][]byte) error {
	c.server.SynchronousStandby = isTrue(values, 0) || c.replicated
	c.server.SynchronousStorage = c.replicated
	c.checked = true
	return nil
}

// start prepares a new connection.
func (c *conn) start(ctx context.Context, hiding *atomic.Pointer[serverRun]) (err error) {
	if c.direct, err = c.transact(ctx, step{statement: sessionSQL, args: [][]byte{integer(c.pg.PID())}}); err != nil {
		return err
	}
	if err := c.readTimeline(ctx, hiding); err != nil {
		return err
	}
	c.server.Instance.Timeline = c.server.Timeline
	sql := startSQL
	if c.direct { // A pooler's sessions also serve other clients.
		sql = keepaliveSQL + sql
	}
	if err := c.pg.Exec(ctx, sql).Close(); !isRejection(err) { // A hosted server may forbid it.
		return err
	}
	return nil
}

// transact checks the server, and runs the steps as one transaction, in one round trip once they are prepared. It
// reports whether the last one has affected a row.
func (c *conn) transact(ctx context.Context, steps ...step) (affected bool, err error) {
	checks := []step{
		{statement: isolateSQL},
		{statement: configureSQL, row: c.checkServer},
		{statement: serverRunSQL, row: c.checkRun},
	}
	return c.run(ctx, append(checks, steps...))
}

// transactQuickly is like transact, but may leave the check to other requests, of which DB.watch makes one regularly.
func (c *conn) transactQuickly(ctx context.Context, steps ...step) (affected bool, err error) {
	if c.direct {
		return c.run(ctx, steps)
	}
	return c.transact(ctx, steps...)
}

func (c *conn) run(ctx context.Context, steps []step) (affected bool, err error) {
	var batch pgconn.Batch
	for _, s := range steps {
		if s.name == "" || !c.direct { // A pooler's next session would lack the prepared statement.
			batch.ExecParams(s.sql, s.args, nil, binaryFormat, binaryFormat)
			continue
		}
		if !c.prepared[s.statement] {
			if _, err := c.pg.Prepare(ctx, s.name, s.sql, nil); err != nil {
				return false, err
			}
			c.prepared[s.statement] = true
		}
		batch.ExecPrepared(s.name, s.args, binaryFormat, binaryFormat)
	}
	c.unreplicated = false
	results := c.pg.ExecBatch(ctx, &batch)
	count := 0
	var rowErr error
	for ; count < len(steps) && results.NextResult(); count++ {
		rows := results.ResultReader()
		for rows.NextRow() {
			if steps[count].row != nil && rowErr == nil {
				rowErr = steps[count].row(rows.Values())
			}
		}
		tag, _ := rows.Close() // results.Close returns the error too.
		affected = tag.RowsAffected() > 0
	}
	switch err := results.Close(); { // This waits for the commit.
	case rowErr != nil:
		return false, rowErr
	case err != nil:
		return false, err
	case c.unreplicated:
		return false, errNotReplicated
	case count < len(steps) || c.pg.TxStatus() != 'I':
		return false, errors.New("the server has not completed the transaction")
	}
	return affected, nil
}

// close does not wait for a server that has stopped reading.
func (c *conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeMax)
	defer cancel()
	_ = c.pg.Close(ctx) // The socket is closed in any case.
	// After an interrupted request, pgconn cancels it on the server, which would otherwise keep waiting.
	select {
	case <-c.pg.CleanupDone():
	case <-ctx.Done():
	}
}
