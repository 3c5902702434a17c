package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/versions"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// createLog starts the rows of a new log id in the database, and returns the id.
func createLog(ctx context.Context, db logdb.Database) (string, error) {
	id := logdb.NewLog()
	return id, objects.Retry(ctx, func() error { return db.Create(ctx, id) })
}

// takeoverCheck returns the function that a takeover passes to fence. It checks the database first, so that a broker
// with the wrong one, or without contact to it, does not displace the owner.
func (o *Options) takeoverCheck(ctx context.Context) func(head) (head, error) {
	created := "" // the id for a new store; if another broker starts that, its rows remain without data
	return func(before head) (_ head, err error) {
		if err := o.checkRows(ctx, before); err != nil {
			return before, err
		}
		h, err := o.allowTakeover(before)
		// Only a new store below level 3 gets its log id here. From that level on, the owner opens the tail.
		needsLogID := before.Epoch == 0 && o.Database != nil && h.Format < versions.LogSwitch.Level()
		if err != nil || !needsLogID {
			return h, err
		}
		if h.Format < 2 {
			return h, fmt.Errorf("%w: a database needs level 2", ErrLevel)
		}
		if created == "" {
			created, err = createLog(ctx, o.Database)
		}
		h.Database = created
		return h, err
	}
}

// checkRows is checkDatabase for a takeover. It returns ErrLost if the owner has closed the tail in the meantime.
func (o *Options) checkRows(ctx context.Context, h head) error {
	limited := o.limitRetries(ctx, h) // ctx itself unless the tail can close
	err := checkDatabase(limited, o.Database, o.Number, h)
	switch {
	case err == nil || limited == ctx:
		return err
	case hasSwitched(ctx, o.Store, o.Number, h):
		return ErrLost
	case errors.Is(err, ErrNoDatabase):
		return fmt.Errorf("%w: set store.log to its URL", ErrTailWaits)
	}
	return err
}

// hasSwitched reports whether the tail of h is known to have closed. Its rows may then be deleted.
func hasSwitched(ctx context.Context, store objects.Store, number uint32, h head) bool {
	_, now, err := newest(ctx, store, number)
	return err == nil && now.Database != h.Database
}

type limitedRetriesKey struct{}

// limitRetries returns the context for the takeover of a volume with the header h. At level 3, it makes retryRows give
// up, because another broker may reach the database, or the owner may close the tail.
func (o *Options) limitRetries(ctx context.Context, h head) context.Context {
	if h.Format < versions.LogSwitch.Level() && !o.advice().Raise {
		return ctx
	}
	return context.WithValue(ctx, limitedRetriesKey{}, true)
}

// retryRows is objects.Retry for a request to the database. After limitRetries, it fails with ErrTailWaits once the
// attempts have taken closeAfter.
func retryRows(ctx context.Context, do func() error) error {
	started := time.Now()
	limited := ctx.Value(limitedRetriesKey{}) != nil
	var last error
	err := objects.Retry(ctx, func() error {
		last = do()
		if limited && time.Since(started) >= closeAfter {
			return nil
		}
		return last
	})
	if err == nil && last != nil {
		return fmt.Errorf("%w: %s", ErrTailWaits, last.Error())
	}
	return err
}

// CheckDatabase returns ErrNoDatabase, ErrNotMoved or ErrRowsLost unless db, which may be nil, fits a volume. It may
// miss a loss that a takeover finds.
func CheckDatabase(ctx context.Context, store objects.Store, db logdb.Database, number uint32) error {
	_, h, err := newest(ctx, store, number)
	if err != nil {
		return err
	}
	if err = checkDatabase(ctx, db, number, h); errors.Is(err, ErrRowsLost) && hasSwitched(ctx, store, number, h) {
		return nil
	}
	return err
}

// checkDatabase is CheckDatabase for the newest header. Volume 0 is the last that MoveLog moves, so it decides for the
// store. Another volume may have been split off during the move, and then works without the database.
func checkDatabase(ctx context.Context, db logdb.Database, number uint32, h head) error {
	needsMove := number == 0 && h.Epoch > 0 && h.Format < versions.LogSwitch.Level() // before it can use a database
	switch {
	case h.Database == "" && db != nil && needsMove:
		return ErrNotMoved
	case h.Database == "":
		return nil
	case db == nil:
		return ErrNoDatabase
	}
	k := logdb.Key{Log: h.Database, Volume: number}
	newest, found, err := newestRow(ctx, db, k)
	if err == nil && (!found || newest.Number < h.Row.Number || newest.Epoch < h.Row.Epoch) {
		return rowsLost(k, "the store has %s, but %s", describeRow(h.Row), describeNewest(newest, found))
	}
	if err != nil {
		return err
	}
	if h.Missing == (logdb.Mark{}) {
		now, _ := db.Server()
		return refuseDoubt(k, h, now)
	}
	// The newest row proves nothing, because fences use the numbers of lost rows. If the rows start after the missing
	// one, an owner has found it since h was read.
	rows, err := readRows(ctx, db, k, h.Missing.Number)
	if err != nil {
		return err
	}
	numberReused := len(rows) > 0 && rows[0].Number == h.Missing.Number && rows[0].Mark != h.Missing
	if len(rows) == 0 || numberReused {
		return rowMissing(k, h.Missing)
	}
	return nil
}

func rowMissing(k logdb.Key, row logdb.Mark) error {
	return rowsLost(k, "a broker has committed %s, but the database does not have it", describeRow(row))
}

// lacks reports whether a row is neither in the log that ends with h, nor among the rows that follow it.
func lacks(h head, rows []logdb.Row, seen logdb.Mark) bool {
	isSeen := func(row logdb.Row) bool { return row.Mark == seen }
	return seen.Number > h.Row.Number && !slices.ContainsFunc(rows, isSeen)
}

func readRows(ctx context.Context, db logdb.Database, k logdb.Key, from uint64) (rows []logdb.Row, err error) {
	err = retryRows(ctx, func() (err error) {
		rows, err = db.Read(ctx, k, from)
		return err
	})
	return rows, err
}

func readTableID(ctx context.Context, db logdb.Database) (table string, err error) {
	err = retryRows(ctx, func() (err error) {
		table, err = db.TableID(ctx)
		return err
	})
	return table, err
}

// rowsAfter returns the rows that follow the given one. The error is ErrRowsLost if they do not include it.
func rowsAfter(k logdb.Key, rows []logdb.Row, after logdb.Mark) ([]logdb.Row, error) {
	for len(rows) > 0 && rows[0].Number < after.Number {
		rows = rows[1:]
	}
	switch {
	case len(rows) > 0 && rows[0].Number > after.Number:
		return nil, rowsLost(k, "the store ends with %s, but the database starts with %s; the store may have been restored",
			describeRow(after), describeRow(rows[0].Mark))
	case len(rows) == 0 || rows[0].Mark != after:
		return nil, rowsLost(k, "the store has %s, but the database does not", describeRow(after))
	}
	for i, row := range rows {
		if want := after.Number + uint64(i); row.Number != want {
			return nil, rowsLost(k, "row %d is missing", want)
		}
	}
	return rows[1:], nil
}

// fenceRows ends the former owner's rows with a fence of the given epoch, and returns all rows after the log (rule 1 of
// tail.go). The last is the fence. It changes nothing unless the rows continue the log.
func fenceRows(ctx context.Context, db logdb.Database, l *objectLog) (rows []logdb.Row, err error) {
	k := logdb.Key{Log: l.head.Database, Volume: l.number}
	last := l.head.Row
	readMore := func() error {
		more, err := readRows(ctx, db, k, last.Number)
		if err == nil {
			more, err = rowsAfter(k, more, last)
		}
		rows = append(rows, more...)
		if len(more) > 0 {
			last = more[len(more)-1].Mark
		}
		return err
	}
	// Check the rows before the fence, because they may be those of another store, of which this one is a copy.
	if err := readMore(); err != nil {
		return nil, err
	}
	err = retryRows(ctx, func() error {
		_, _, err := db.Fence(ctx, k, l.head.Epoch)
		return err
	})
	if err == nil { // Read again, because the former owner could add rows until the fence.
		err = readMore()
	}
	if err != nil {
		return nil, err
	}
	// If the cause is a later owner, the caller finds its fence in the store.
	endsWithOwnFence := len(rows) > 0 && last.Epoch == l.head.Epoch && len(rows[len(rows)-1].Data) == 0
	if !endsWithOwnFence {
		return nil, rowsLost(k, "the store is in epoch %d, but %s", l.head.Epoch, describeNewest(last, true))
	}
	return rows, nil
}

// changesOf returns the changes of some rows. The last row is that of the result.
func changesOf(rows []logdb.Row) (b changeSet) {
	for _, row := range rows {
		b.changes.write(row.Data)
		b.row = row.Mark
	}
	return b
}

// loadWithTail is load for a new owner whose log names a database.
func (v *Volume) loadWithTail(ctx context.Context) error {
	db := v.options.Database
	table := ""
	rows, err := fenceRows(ctx, db, v.log)
	server, _ := db.Server()
	if err == nil {
		table, err = readTableID(ctx, db)
	}
	if err != nil {
		return err
	}
	t := v.newTail(logdb.Key{Log: v.first.Database, Volume: v.options.Number}, v.first.Row, table, server)
	t.server = v.first.Server
	// Read the heartbeats while the log loads. Both goroutines are awaited below, also after an error.
	var seen []logdb.Mark
	queried := make(chan error, 2)
	go func() {
		var err error
		if v.options.Seen != nil {
			seen, err = v.options.Seen(ctx, t.key)
		}
		queried <- err
	}()
	go func() {
		var err error
		server, err = v.options.serverToJudge(ctx, t.key, server)
		queried <- err
	}()
	first, err := v.loadLog(ctx)
	if err := errors.Join(err, <-queried, <-queried, first.check(t.key)); err != nil {
		return err
	}
	for _, row := range append([]logdb.Mark{first.missing(v.log.head)}, seen...) {
		if row.Epoch < v.epoch && lacks(v.log.head, rows, row) {
			// The heartbeat may not last. The rows stay out of the log, because the last is a fence that only this
			// database has.
			if _, err := v.log.append(ctx, changeSet{row: t.bundled, missing: row}); err != nil {
				return err
			}
			return rowMissing(t.key, row)
		}
	}
	doubt, found, err := v.judgeFailover(ctx, t, server, rows)
	if err != nil {
		return err
	}
	if err := v.loadRows(rows); err != nil {
		return err
	}
	b := changesOf(rows)
	v.inherited = inherited{key: t.key, starts: append(first.rows(), b.row), doubt: doubt}
	v.tail.Store(t)
	v.enqueue(t, b, true) // The first bundle saves the former owner's rows.
	if doubt != NoDoubt {
		return v.reportDoubt(found)
	}
	return nil
}

// loadLog is load without rows, and returns the commits that decide which rows may follow.
func (v *Volume) loadLog(ctx context.Context) (firstCommits, error) {
	if err := v.load(ctx, nil); err != nil || v.first.Database == "" {
		return nil, err
	}
	return v.log.readFirstCommits(ctx)
}

// loadRows completes loadLog.
func (v *Volume) loadRows(rows []logdb.Row) error {
	r := replay{volume: v, pending: map[*file]*appends{}}
	return withRemedy(r.finish(rows))
}

// Tail holds the rows that followed a position of the log at one moment.
type Tail struct {
	// Last is the newest row, or the zero Mark without a database.
	Last  logdb.Mark
	rows  []logdb.Row
	doubt Doubt
	// The remaining fields describe the log object that the rows follow.
	number   uint32
	position uint64
	head     head
}

// ReadTail is like LastOf, but also returns the rows that follow the position. If two calls return the same position
// and the same last row, the volume did not change between them. db may be nil if the log names no database. The caller
// must use Tail.Verify before it relies on the rows.
func ReadTail(ctx context.Context, store objects.Store, db logdb.Database, number uint32) (Status, *Tail, error) {
	last, h, t, err := readTail(ctx, store, db, number)
	return newStatus(last, h), t, err
}

// errSwitched reports that the tail has closed while it was read.
var errSwitched = errors.New("the volume keeps changing between the store and the database; run the command again")

func readTail(
	ctx context.Context, store objects.Store, db logdb.Database, number uint32,
) (last uint64, h head, t *Tail, err error) {
	for range moveTriesMax {
		last, h, t, err = readTailOnce(ctx, store, db, number)
		if err != nil && db != nil && h.Database != "" && hasSwitched(ctx, store, number, h) {
			err = errSwitched
		}
		if !errors.Is(err, errSwitched) {
			break
		}
	}
	return last, h, t, err
}

func readTailOnce(
	ctx context.Context, store objects.Store, db logdb.Database, number uint32,
) (uint64, head, *Tail, error) {
	last, h, err := newest(ctx, store, number)
	switch {
	case err != nil || h.Database == "":
		return last, h, &Tail{}, err
	case db == nil:
		return last, h, nil, ErrNoDatabase
	}
	// Read the rows before the header that they are to follow. In the other order, a bundle could replace them, or a
	// large commit could belong between them and the header.
	k := logdb.Key{Log: h.Database, Volume: number}
	rows, err := readRows(ctx, db, k, h.Row.Number)
	if err == nil {
		last, h, err = newest(ctx, store, number)
	}
	t := &Tail{Last: h.Row, number: number, position: last, head: h, doubt: doubtOf(db, h)}
	switch {
	case err != nil:
		return last, h, nil, err
	case h.Database != k.Log:
		return last, h, nil, errSwitched
	case len(rows) == 0 || rows[len(rows)-1].Number < h.Row.Number:
		return last, h, t, checkDatabase(ctx, db, number, h)
	}
	t.Last = rows[len(rows)-1].Mark
	t.rows, err = rowsAfter(k, rows, h.Row)
	return last, h, t, err
}
