package postgres

import (
	"context"
	"time"

	"ottla/internal/base/timing"
)

const (
	// A process vacuums the table once it has committed between vacuumBytesMin and vacuumBytesMax. Autovacuum comes
	// only once a minute by default, in which time the table can grow by gigabytes.
	vacuumBytesMin = 8 << 20
	vacuumBytesMax = 128 << 20
	// bloatedBytes is the size of the table from which a vacuum may well free nothing.
	bloatedBytes = 2 << 30
)

// vacuumLoop makes the space of deleted rows reusable. It only assists autovacuum, so it ignores errors.
func (db *DB) vacuumLoop(ctx context.Context) {
	for pause := time.Second; timing.Sleep(ctx, pause); {
		began := time.Now()
		if db.unvacuumed.Load() >= vacuumBytes(db.tableBytes.Load()) {
			db.unvacuumed.Store(0)
			_, _ = db.try(ctx, request{limit: deleteMax, lane: db.deletes}, func(a *attempt) error {
				return a.pg.Exec(a.ctx, vacuumSQL).Close()
			})
		}
		pause = vacuumPause(time.Since(began), db.tableBytes.Load())
	}
}

// vacuumBytes returns how much a process commits between two vacuums. Early vacuums keep the table within the server's
// shared_buffers. But during a long dump, each one reads the whole table in vain. So they get rarer as the table grows,
// and the work for each committed byte stays the same.
func vacuumBytes(tableBytes int64) int64 {
	const growth = bloatedBytes / vacuumBytesMax
	return min(max(tableBytes/growth, vacuumBytesMin), vacuumBytesMax)
}

// vacuumPause returns the time that must pass after a vacuum. During a long dump, each run is slower and frees nothing,
// so a bloated table gets long pauses. A small table must not: each pause would leave more work for the next run, which
// would lengthen the next pause. The exception is a run that has timed out, because that replaces all connections.
func vacuumPause(took time.Duration, tableBytes int64) time.Duration {
	if tableBytes < bloatedBytes && took < deleteMax {
		return time.Second
	}
	return max(time.Second, 10*took)
}
