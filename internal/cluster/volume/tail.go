package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// A volume whose log names a database commits by adding a row to that. The rows are the tail of the log: every few
// seconds, the owner writes their changes as one ordinary log object, a bundle, and then deletes them. The directory is
// thus the log in the store, plus the rows after head.Row. Checkpoints, sweeps and splits refer only to log objects, so
// they never depend on the database, and the store alone always has a state that the directory once had.
//
// At level 2, a volume has its tail for ever. At level 3, the owner closes it instead of waiting or stopping; see
// tailswitch.go.
//
// # Rules
//
//  1. A new owner writes its fence to the store, then adds a fence to the rows, and then reads them. A former owner can
//     therefore neither add a row that the new one misses, nor write a bundle.
//  2. A row is added only after the last row that the owner knows. If that fails, or the outcome is unknown, the newest
//     row decides. The database reports it only once it is durable, which a former primary cannot achieve.
//  3. The row of head.Row is kept until a later one is in the log. A database without it has lost rows or is another
//     one, and the volume does not open.
//  4. An owner that finds rows missing writes its bundle before it stops. That saves the changes, and rule 3 then stops
//     the next owner too.
//  5. No row is added while the oldest row without a bundle is older than tailAgeMax.
//  6. A commit that is too large for a row, or part of a stream (stream.go), goes into the next bundle, and waits
//     for it.
//  7. A new owner that lacks a row which a heartbeat has records it as head.Missing, and changes nothing else. Fences
//     repeat that field, so the volume opens only with a database that has the row, such as the former primary.

const (
	// rowBytesMax is the size of the largest commit that becomes a row.
	rowBytesMax = partBytes
	// For bulkTime after a larger commit, the limit is bulkRowBytesMax. Another one is likely to be filling up, and the
	// database would only delay it.
	bulkTime        = 2 * time.Second
	bulkRowBytesMax = 256 << 10
	// tailAgeMax limits the loss if the database is gone. With lazyWait and overdueAfter, for records that are
	// acknowledged before their commit, it stays below a minute.
	tailAgeMax = 45 * time.Second
	// tailBytesMax limits the rows of a volume that have no bundle, in the database and in memory.
	tailBytesMax = 64 << 20
)

var (
	// ErrNoDatabase is returned if the log names a database, but none was given.
	ErrNoDatabase = errors.New("the store keeps its newest commits in a database; give its URL to brokers as store.log, and to commands as --log")
	// ErrNotMoved is returned if a database was given for an existing store below level 3 whose log names none.
	ErrNotMoved = errors.New("store.log is set, but the store keeps its log by itself; run `ottla cluster upgrade`, or stop the brokers and run `ottla cluster move-log`, or remove the setting")
	// ErrTailWaits is returned at level 3 if a takeover cannot read the rows of an open tail. It may work later.
	ErrTailWaits = errors.New("the volume's last owner has left commits in a database, so the volume waits for that")
	// ErrRowsLost is returned if the database lacks rows that it once had.
	ErrRowsLost = errors.New("the database has lost rows of the log, or is the wrong one")
)

func rowsLost(k logdb.Key, format string, args ...any) error {
	return fmt.Errorf("%w: volume %d of log %s: %s. Check the URL of the database. After a failover, first try the former primary: see `ottla cluster move-log --help`. If the rows are gone for good, stop the brokers, and run `ottla cluster move-log --accept-loss`",
		ErrRowsLost, k.Volume, k.Log, fmt.Sprintf(format, args...))
}

// tail is the owner's state of a volume's rows.
type tail struct {
	db      logdb.Database
	key     logdb.Key
	table   string        // the id of db's table
	server  tailServer    // as in the header
	changes int           // logdb.Server.Changes when this owner first used the sequence
	wake    chan struct{} // wakes bundleLoop
	trim    chan struct{} // wakes trimLoop
	// ctx is for all requests to db. It is cancelled once the tail must close, with the reason as the cause.
	ctx    context.Context
	cancel context.CancelCauseFunc

	// The remaining fields are guarded by Volume.mu.
	last      logdb.Mark // the last row that is known to be durable; only the commit loop changes it
	bundled   logdb.Mark // head.Row of the last log object
	queue     []queued   // the commits without a bundle, oldest first
	bytes     int64      // the size of their changes
	uploading int64      // the part of bytes that is in the bundle in progress
	// The next fields are for background writes; see background.go.
	plan        rowPlan          // for the buffered changes
	scratch     map[uint64]int64 // the count of changes at each scratch file's last write, until its bundle
	large       time.Time        // when the last commit above rowBytesMax was started
	busy        time.Time        // when the last row with data was started
	meter       streamMeter
	scratchDebt int64 // the bytes for which pace has yet to wait; negative if rows have paid ahead
}

// queued is a commit that waits for its bundle.
type queued struct {
	changeSet
	at     time.Time
	urgent bool
}

// newTail returns a tail whose rows up to bundled are in the log.
func (v *Volume) newTail(key logdb.Key, bundled logdb.Mark, table string, s logdb.Server) *tail {
	t := &tail{
		db:      v.options.Database,
		key:     key,
		table:   table,
		changes: s.Changes,
		wake:    make(chan struct{}, 1),
		trim:    make(chan struct{}, 1),
		last:    bundled,
		bundled: bundled,
		scratch: map[uint64]int64{},
	}
	t.ctx, t.cancel = context.WithCancelCause(v.ctx)
	return t
}

// Row returns the key of the volume's rows, and the last one that this owner has committed. ok is false if the volume
// does not commit to a database.
func (v *Volume) Row() (k logdb.Key, last logdb.Mark, ok bool) {
	t := v.tail.Load()
	if t == nil {
		return k, last, false
	}
	return t.key, v.lastRow(t), true
}

func (v *Volume) lastRow(t *tail) logdb.Mark {
	v.mu.Lock()
	defer v.mu.Unlock()
	return t.last
}

// Unbundled returns the size of the changes that are in the database but not yet in the store, and the age of the
// oldest. Both are 0 without a tail.
func (v *Volume) Unbundled() (bytes int64, age time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.tail.Load()
	if t == nil || len(t.queue) == 0 {
		return 0, 0
	}
	return t.bytes, time.Since(t.queue[0].at)
}

// Outlasts returns for how long the volume can keep committing while the store fails. It is 0 without a tail.
func (v *Volume) Outlasts() time.Duration {
	if t := v.tail.Load(); t == nil || t.ctx.Err() != nil {
		return 0
	}
	return tailAgeMax
}

// commitToTail makes a commit durable, as a row if it fits. It is called by the commit loop.
func (v *Volume) commitToTail(t *tail, b changeSet) error {
	if t.ctx.Err() != nil {
		return v.closeTail(t, b, context.Cause(t.ctx))
	}
	data, ok := v.chooseRow(t, &b)
	b.row = t.last
	b.plan.direct = !ok
	if !ok { // Without a row, the commit is durable only with its bundle (rule 6).
		v.enqueue(t, b, true)
		return v.awaitBundles(t)
	}
	// Wait before adding the row, which limits the loss if the database is gone (rule 5).
	if err := v.awaitTailRoom(t); err != nil {
		return err
	}
	b.row = logdb.Mark{Number: t.last.Number + 1, Epoch: v.epoch}
	started := time.Now()
	if err := v.addRow(t, b.row, data); err != nil {
		return v.closeTail(t, b, err)
	}
	v.noteRow(t, len(data), time.Since(started))
	// A checkpoint starts and takes effect only with a log object, so it should not wait for BundleInterval.
	v.enqueue(t, b, b.ready != nil || b.cut != nil)
	return nil
}

// addRow returns nil once the row after t.last is durable.
func (v *Volume) addRow(t *tail, row logdb.Mark, data []byte) error {
	defer v.limitRequest(t, len(data))()
	for {
		var stale bool
		err := objects.Retry(t.ctx, func() error {
			err := t.db.Append(t.ctx, t.key, t.last, v.epoch, data)
			stale = errors.Is(err, logdb.ErrStale)
			if stale {
				return nil
			}
			return err
		})
		// ErrStale does not prove a takeover: an earlier attempt may have added this very row. So the newest row
		// decides (rule 2). If that is still t.last, the loop tries again.
		newest := row
		if err == nil && stale {
			newest, err = v.expectNewest(t, t.last, row)
		}
		if err != nil {
			return err
		}
		if newest == row {
			return v.checkServer(t) // before the commit is acknowledged; see rule 5 of tailswitch.go
		}
	}
}

// confirmTail is objectLog.confirmOwnership for a volume with a tail. It is called by the commit loop.
func (v *Volume) confirmTail(t *tail) error {
	stop := v.limitRequest(t, 0)
	_, err := v.expectNewest(t, t.last)
	stop()
	if err != nil {
		return v.closeTail(t, changeSet{}, err)
	}
	return nil
}

// expectNewest returns the newest row if it is one of the given ones, and otherwise the reason to stop or to close.
func (v *Volume) expectNewest(t *tail, want ...logdb.Mark) (logdb.Mark, error) {
	newest, found, err := newestRow(t.ctx, t.db, t.key)
	switch {
	case err != nil || (found && slices.Contains(want, newest)):
		return newest, err
	case found && newest.Epoch > v.epoch && newest.Number > t.last.Number:
		return newest, ErrLost
	}
	// The database has lost rows. Write them to the store before stopping, which saves their changes, and makes the
	// next owner notice the loss too (rule 4).
	if err := v.awaitBundles(t); err != nil {
		return newest, err
	}
	if errors.Is(v.checkLog(t.ctx), ErrLost) { // A later owner may have closed the tail, and deleted its rows.
		return newest, ErrLost
	}
	return newest, rowsLost(t.key, "this broker has committed %s, but %s",
		describeRow(t.last), describeNewest(newest, found))
}

// checkTail is CheckOwnership for a volume with a tail. It leaves it to the commit loop to stop the volume.
func (v *Volume) checkTail(ctx context.Context, t *tail) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(context.Cause(t.ctx)) })()
	defer v.limitRequest(t, 0)()
	last := v.lastRow(t) // before the request, or a row that is committed during it would seem to be lost
	switch newest, found, err := newestRow(ctx, t.db, t.key); {
	case err != nil:
		return err
	case found && newest.Epoch > v.epoch:
		return ErrLost
	case !found || newest.Epoch < v.epoch || newest.Number < last.Number:
		return rowsLost(t.key, "this broker has committed %s, but %s", describeRow(last), describeNewest(newest, found))
	}
	return nil
}

func newestRow(ctx context.Context, db logdb.Database, k logdb.Key) (newest logdb.Mark, found bool, err error) {
	err = retryRows(ctx, func() (err error) {
		newest, found, err = db.Newest(ctx, k)
		return err
	})
	return newest, found, err
}

func describeRow(m logdb.Mark) string { return fmt.Sprintf("row %d in epoch %d", m.Number, m.Epoch) }

func describeNewest(newest logdb.Mark, found bool) string {
	if !found {
		return "the database has no rows of that log"
	}
	return "the database ends with " + describeRow(newest)
}
