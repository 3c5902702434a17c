package postgres

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"ottla/internal/cluster/logdb"
)

// This file finds a server's timeline. A primary keeps its timeline until it stops, so a connection reads that once,
// and each checked transaction verifies only that it has reached the same run of the server.

var (
	// The checkpoint's timeline would be outdated for minutes after a promotion.
	timelineSQL = newStatement(`SELECT system_identifier || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8)
		FROM pg_control_system()`)
	// serverRunSQL returns the fields of a serverRun, and then the values for noteInstance. The privilege is null if a
	// function does not exist.
	serverRunSQL = newStatement(`SELECT extract(epoch FROM pg_postmaster_start_time())::text,
		has_function_privilege(to_regprocedure('pg_control_system()'), 'execute')
		AND has_function_privilege(to_regprocedure('pg_current_wal_lsn()'), 'execute')
		AND has_function_privilege(to_regprocedure('pg_walfile_name(pg_lsn)'), 'execute'),
		(extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint,
		(extract(epoch FROM statement_timestamp()) * 1000)::bigint`)
)

// errOtherRun replaces all connections, so that they agree on the timeline.
var errOtherRun = errors.New("the server has restarted or changed, or so has the permission to read its timeline")

// serverRun has all that decides the result of timelineSQL.
type serverRun struct {
	started   string // in seconds since 1970
	permitted bool   // the role may call the functions of timelineSQL
}

func serverRunOf(values [][]byte) (run serverRun) {
	if len(values) > 0 {
		run.started = string(values[0])
	}
	run.permitted = isTrue(values, 1)
	return run
}

// checkRun receives the row of serverRunSQL. A pooler keeps the connection open through a failover.
func (c *conn) checkRun(values [][]byte) error {
	switch found := serverRunOf(values); {
	case c.serverRun == serverRun{}:
		c.serverRun = found
	case c.serverRun != found:
		return errOtherRun
	}
	return c.noteInstance(values[min(2, len(values)):])
}

// readTimeline follows the first transaction of a connection. Aurora rejects timelineSQL although the role has the
// privileges, unless its wal_level is logical, which takes a restart. Each rejection is an error in the server's log,
// so hiding remembers the last run that has caused one.
func (c *conn) readTimeline(ctx context.Context, hiding *atomic.Pointer[serverRun]) error {
	run := c.serverRun
	c.server.Timeline = logdb.HiddenTimeline(run.started) // remains unless the server reveals its timeline
	if known := hiding.Load(); !run.permitted || (known != nil && *known == run) {
		return nil
	}
	_, err := c.transact(ctx, step{
		statement: timelineSQL,
		row: func(values [][]byte) error {
			if len(values) != 1 || len(values[0]) == 0 {
				return errors.New("the server has returned no timeline")
			}
			c.server.Timeline = string(values[0])
			return nil
		},
	})
	if isLastingRejection(err) {
		hiding.Store(&run)
		return nil
	}
	return err
}

// isLastingRejection is like isRejection, but excludes conflicts, a lack of resources, and cancellations.
func isLastingRejection(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !isRejection(err) {
		return false
	}
	return !strings.HasPrefix(e.Code, "40") && !strings.HasPrefix(e.Code, "53") && !strings.HasPrefix(e.Code, "57")
}
