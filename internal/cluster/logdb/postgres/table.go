package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/cluster/logdb"
)

// rowMax is the time that a read may take for each row. A row has up to 4 MiB.
const rowMax = requestMax + 4*time.Second

// createTableSQL creates the table. Records are often compressed already, so the data is not. A vacuum that shortens
// the table would lock out commits.
var createTableSQL = []string{
	`CREATE TABLE IF NOT EXISTS ottla_log (
		log text COLLATE "C", volume integer, number bigint, epoch integer NOT NULL, data bytea NOT NULL,
		PRIMARY KEY (log, volume, number)
	) WITH (toast_tuple_target = 8160, vacuum_truncate = false, toast.vacuum_truncate = false,
		autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0,
		toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 1000,
		toast.autovacuum_vacuum_cost_delay = 0)`,
	`ALTER TABLE ottla_log ALTER data SET STORAGE EXTERNAL, ALTER data SET STATISTICS 0`,
}

const (
	vacuumSQL = `VACUUM (SKIP_LOCKED) ottla_log`

	ofSequence = ` ottla_log WHERE log = $1 AND volume = $2 `
	newestRow  = `SELECT number, epoch FROM` + ofSequence + `ORDER BY number DESC LIMIT 1`
)

var (
	createSQL = newStatement(`INSERT INTO ottla_log SELECT $1, v, 0, 0, '' FROM generate_series(0, $2::integer - 1) v
		ON CONFLICT DO NOTHING`)
	startRowSQL = newStatement(`INSERT INTO ottla_log VALUES ($1, $2, $3, $4, '')`)
	// The table's id is the data of a row that belongs to no log.
	setTableIDSQL = newStatement(`INSERT INTO ottla_log VALUES ('table', 0, 0, 0, $1) ON CONFLICT DO NOTHING`)
	tableIDSQL    = newStatement(`SELECT number, epoch, data FROM ottla_log WHERE log = 'table' AND volume = 0 FOR KEY SHARE`)
	sizeSQL       = newStatement(`SELECT coalesce(pg_total_relation_size(to_regclass('ottla_log')), 0)`)
	// The lock on the preceding row keeps a trim from freeing the new row's number in the meantime. The advisory lock
	// lets a fence queue up. It is taken in this statement, because a client could stall while it sends the data.
	// A taken number is an error, because ON CONFLICT would cost each commit a lookup and a record in the WAL.
	appendSQL = newStatement(`INSERT INTO ottla_log SELECT log, volume, number + 1, $5::integer, $6::bytea FROM` +
		ofSequence +
		`AND number = $3 AND epoch = $4 AND (SELECT pg_advisory_xact_lock($7::bigint)) IS NOT NULL
		FOR KEY SHARE` + ` RETURNING current_setting('synchronous_standby_names') <> ''`)
	queueSQL = newStatement(`SELECT pg_advisory_xact_lock($1::bigint)`)
	fenceSQL = newStatement(`INSERT INTO ottla_log SELECT $1::text, $2::integer, number + 1, $3::integer, ''
		FROM (` + newestRow + `) newest WHERE epoch < $3`)
	newestSQL = newStatement(newestRow)
	readSQL   = newStatement(`SELECT number, epoch, data FROM` + ofSequence + `AND number >= $3 ORDER BY number`)
	// lockSQL writes to the WAL without leaving a dead row. It finds nothing if a trim deletes the row first, so its
	// result must not be used as the newest row.
	lockSQL = newStatement(newestRow + ` FOR KEY SHARE`)
	// barrierSQL writes to the WAL without needing a row, a table or a privilege.
	barrierSQL = newStatement(`SELECT pg_logical_emit_message(true, 'ottla', '')`)
	// During a long dump, the index keeps all deleted rows. A sequence has no gaps, so one lookup can skip most.
	trimSQL = newStatement(`WITH emptied AS (
			UPDATE ottla_log SET data = '' WHERE log = $1 AND volume = $2 AND number = $3 AND epoch = $4 AND octet_length(data) > 0)
		DELETE FROM` + ofSequence + `AND number < $3 AND EXISTS (SELECT FROM` + ofSequence +
		`AND number = $3 AND epoch = $4)
		AND number >= CASE WHEN EXISTS (SELECT FROM` + ofSequence +
		`AND number = $3 - 10000) THEN 0 ELSE $3 - 10000 END`)
	dropSQL  = newStatement(`DELETE FROM` + ofSequence)
	purgeSQL = newStatement(`DELETE FROM ottla_log WHERE log = ANY (string_to_array($1::text, ' ')) AND volume = $2`)
	// The transaction's id keeps probes from waiting for each other.
	probeSQL   = newStatement(`INSERT INTO ottla_log VALUES ('probe', 0, txid_current(), 0, '')`)
	unprobeSQL = newStatement(`DELETE FROM ottla_log WHERE log = 'probe' AND volume = 0 AND number = (SELECT txid_current())`)
)

func integer[T int32 | uint32](n T) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

func bigint(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, min(n, math.MaxInt64)) }

// of returns a step whose first arguments are the key of a sequence.
func (s *statement) of(k logdb.Key, args ...[]byte) step {
	return step{statement: s, args: append([][]byte{[]byte(k.Log), integer(k.Volume)}, args...)}
}

// queueKey returns the key of a sequence's advisory lock. A collision only causes a wait.
func queueKey(k logdb.Key) []byte {
	h := fnv.New64a()
	h.Write(append([]byte("ottla "+k.Log), integer(k.Volume)...))
	return h.Sum(nil)
}

// scanning returns s with a receiver for its rows, which start with a number and an epoch.
func (s step) scanning(receive func(m logdb.Mark, rest [][]byte)) step {
	s.row = func(values [][]byte) error {
		if len(values) < 2 || len(values[0]) != 8 || len(values[1]) != 4 {
			return errors.New("the table ottla_log has columns of the wrong types")
		}
		mark := logdb.Mark{Number: binary.BigEndian.Uint64(values[0]), Epoch: int32(binary.BigEndian.Uint32(values[1]))}
		receive(mark, values[2:])
		return nil
	}
	return s
}

// commit runs the steps, and makes all that they have seen durable. The last step must write to the WAL if it affects a
// row. A missing table counts as an empty one.
func (a *attempt) commit(steps ...step) error {
	wrote, err := a.transact(a.ctx, steps...)
	if (err == nil && !wrote) || hasCode(err, undefinedTable) {
		_, err = a.transact(a.ctx, step{statement: barrierSQL})
	}
	a.durable = err == nil
	return err
}

// commitCreating is like commit, but creates the table if it is missing.
func (a *attempt) commitCreating(steps ...step) error {
	// Even IF NOT EXISTS needs the privilege CREATE, and fails if another transaction creates the table.
	wrote, err := a.transact(a.ctx, steps...)
	if hasCode(err, undefinedTable) {
		create := []step{{statement: queueSQL, args: [][]byte{queueKey(logdb.Key{})}}}
		for _, sql := range createTableSQL {
			create = append(create, step{statement: &statement{sql: marker + sql}})
		}
		if _, err = a.transact(a.ctx, create...); err == nil {
			wrote, err = a.transact(a.ctx, steps...)
		}
	}
	a.durable = wrote
	if err != nil || wrote {
		return err
	}
	return a.commit(step{statement: barrierSQL})
}

// TableID implements logdb.Database.
func (db *DB) TableID(ctx context.Context) (id string, err error) {
	read := step{statement: tableIDSQL}.scanning(func(_ logdb.Mark, rest [][]byte) {
		id = string(slices.Concat(rest...))
	})
	err = db.do(ctx, request{kind: "identify"}, func(a *attempt) error {
		return a.commitCreating(step{statement: setTableIDSQL, args: [][]byte{[]byte(logdb.NewLog())}}, read)
	})
	if err != nil {
		return "", err
	}
	return id, nil
}

// Create implements logdb.Database.
func (db *DB) Create(ctx context.Context, log string) error {
	return db.do(ctx, request{kind: "create"}, func(a *attempt) error {
		return a.commitCreating(step{statement: createSQL, args: [][]byte{[]byte(log), integer(int32(logdb.Volumes))}})
	})
}

// Start implements logdb.Database.
func (db *DB) Start(ctx context.Context, k logdb.Key, first logdb.Mark) error {
	return db.do(ctx, request{kind: "start"}, func(a *attempt) (err error) {
		a.durable, err = a.transact(a.ctx, startRowSQL.of(k, bigint(first.Number), integer(first.Epoch)))
		return err
	})
}

// appendLimit returns the time that an append may take: requestMax, and another second for each MiB.
func appendLimit(bytes int) time.Duration {
	return requestMax + time.Duration(bytes)*time.Second/(1<<20)
}

// Append implements logdb.Database.
func (db *DB) Append(ctx context.Context, k logdb.Key, after logdb.Mark, epoch int32, data []byte) error {
	if data == nil {
		data = []byte{} // nil would be NULL
	}
	began := time.Now()
	added := false
	r := request{kind: "append", limit: appendLimit(len(data))}
	err := db.do(ctx, r, func(a *attempt) (err error) {
		insert := appendSQL.of(k, bigint(after.Number), integer(after.Epoch), integer(epoch), data, queueKey(k))
		insert.row = a.noteStandby
		added, err = a.transactQuickly(a.ctx, insert)
		a.durable = added
		if hasCode(err, undefinedTable) || hasCode(err, uniqueViolation) {
			return nil
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case !added:
		return logdb.ErrStale
	}
	db.metrics.CommitSeconds.Observe(time.Since(began).Seconds())
	db.metrics.CommitBytes.Add(float64(len(data)))
	db.unvacuumed.Add(int64(len(data)))
	return nil
}

// Fence implements logdb.Database.
func (db *DB) Fence(ctx context.Context, k logdb.Key, epoch int32) (newest logdb.Mark, found bool, err error) {
	// The lock has its own statement, so that the next one sees the row for which it has waited.
	lock := step{statement: queueSQL, args: [][]byte{queueKey(k)}}
	return db.newest(ctx, "fence", k, lock, fenceSQL.of(k, integer(epoch)))
}

// Newest implements logdb.Database.
func (db *DB) Newest(ctx context.Context, k logdb.Key) (newest logdb.Mark, found bool, err error) {
	return db.newest(ctx, "newest", k)
}

func (db *DB) newest(
	ctx context.Context, kind string, k logdb.Key, before ...step,
) (newest logdb.Mark, found bool, err error) {
	read := newestSQL.of(k).scanning(func(m logdb.Mark, _ [][]byte) {
		newest = m
		found = true
	})
	err = db.do(ctx, request{kind: kind}, func(a *attempt) error {
		return a.commit(append(before, read, lockSQL.of(k))...)
	})
	if err != nil {
		return logdb.Mark{}, false, err
	}
	return newest, found, nil
}

// Read implements logdb.Database.
func (db *DB) Read(ctx context.Context, k logdb.Key, from uint64) (rows []logdb.Row, err error) {
	err = db.do(ctx, request{kind: "read", limit: rowMax, lane: db.reads}, func(a *attempt) error {
		read := readSQL.of(k, bigint(from)).scanning(func(m logdb.Mark, rest [][]byte) {
			rows = append(rows, logdb.Row{Mark: m, Data: slices.Concat(rest...)})
			a.timeout.Reset(rowMax)
		})
		return a.commit(read, lockSQL.of(k))
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// Trim implements logdb.Database.
func (db *DB) Trim(ctx context.Context, k logdb.Key, keep logdb.Mark) error {
	return db.do(ctx, request{kind: "trim", limit: deleteMax, lane: db.deletes}, func(a *attempt) error {
		return a.commit(trimSQL.of(k, bigint(keep.Number), integer(keep.Epoch)))
	})
}

// Drop implements logdb.Database.
func (db *DB) Drop(ctx context.Context, k logdb.Key) error {
	return db.do(ctx, request{kind: "drop", limit: deleteMax, lane: db.deletes}, func(a *attempt) error {
		return a.commit(step{statement: queueSQL, args: [][]byte{queueKey(k)}}, dropSQL.of(k))
	})
}

// Purge implements logdb.Database.
func (db *DB) Purge(ctx context.Context, volume uint32, logs []string) error {
	purge := step{statement: purgeSQL, args: [][]byte{[]byte(strings.Join(logs, " ")), integer(volume)}}
	return db.do(ctx, request{kind: "purge", limit: deleteMax, lane: db.deletes}, func(a *attempt) error {
		return a.commit(purge)
	})
}

// Probe makes a durable write, which leaves no row. It does not create the table, but checks that the role could, and
// that it has the other privileges of a broker. A former primary accepts connections and completes no write, so Probe
// makes another attempt for each host that may hang.
func (db *DB) Probe(ctx context.Context) (err error) {
	for range db.hosts + 1 { // A host name may have several addresses.
		err = db.probe(ctx)
		if f, ok := errors.AsType[*failure](err); !ok || !f.hung {
			break
		}
	}
	if err != nil {
		return err
	}
	return db.do(ctx, request{kind: "privileges"}, (*attempt).checkPrivileges)
}

func (db *DB) probe(ctx context.Context) error {
	return db.do(ctx, request{kind: "probe"}, func(a *attempt) error {
		return a.commit(step{statement: probeSQL}, step{statement: unprobeSQL})
	})
}
