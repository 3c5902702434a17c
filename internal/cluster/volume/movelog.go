package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// moveTriesMax is how often a command may lose the race for a volume's next position against a broker.
const moveTriesMax = 20

// eachVolume calls do for the newest header of each volume that has a log, in ascending order. It includes the children
// that do creates.
func eachVolume(ctx context.Context, store objects.Store, do func(number uint32, h head) error) error {
	count := uint32(1) // Only the headers show how many volumes there are.
	for number := uint32(0); number < count; number++ {
		last, h, err := newest(ctx, store, number)
		switch {
		case err != nil:
			return err
		case last == 0 && number == 0:
			return noLogError(0)
		case last == 0:
			continue
		case h.Format < 2:
			return fmt.Errorf("%w: a database needs level 2; run `ottla cluster upgrade` first", ErrLevel)
		}
		count = max(count, h.Modulus)
		if err := do(number, h); err != nil {
			return fmt.Errorf("volume %d: %w", number, err)
		}
	}
	return nil
}

// limitTries makes allow fail if a broker keeps winning the race for the next position.
func limitTries(allow func(head) (head, error)) func(head) (head, error) {
	tries := 0
	return func(before head) (head, error) {
		tries++
		if tries > moveTriesMax {
			return before, errors.New("a broker keeps writing to the log; stop it, and run the command again")
		}
		return allow(before)
	}
}

// MoveLog makes the volumes of a store at level 2 commit to db from now on, and returns how many did not before. It
// ends each log with a fence that names the database, so a broker that is still running loses its volumes. It may be
// repeated after an interruption. If a volume already names a database that db is not, MoveLog fails before it changes
// anything.
func MoveLog(ctx context.Context, store objects.Store, db logdb.Database) (moved int, err error) {
	errMoved := errors.New("already moved")
	id := ""
	for { // Repeat until no volume is left, because a running broker may split one in the meantime.
		var left []uint32
		err := eachVolume(ctx, store, func(number uint32, h head) error {
			if h.Format >= versions.LogSwitch.Level() {
				return fmt.Errorf("%w: the owners choose the database from level 3 on", ErrLevel)
			}
			if h.Database == "" {
				left = append(left, number)
				return nil
			}
			return checkDatabase(ctx, db, number, h)
		})
		if err == nil && len(left) > 0 && id == "" {
			id, err = createLog(ctx, db)
		}
		if err != nil || len(left) == 0 {
			return moved, err
		}
		for _, number := range slices.Backward(left) { // Brokers with store.log start once volume 0 is moved.
			_, err := fence(ctx, store, number, noOwner, limitTries(func(h head) (head, error) {
				if h.Database != "" {
					return h, errMoved
				}
				h.Database = id
				return h, nil
			}))
			if err != nil && !errors.Is(err, errMoved) {
				return moved, fmt.Errorf("volume %d: %w", number, err)
			}
			moved++
		}
	}
}

// Loss describes what AcceptLoss has found of one volume.
type Loss struct {
	Number uint32 `json:"volume"`
	// Rows reports whether the database had rows that continue the log. They were saved, but later ones may be lost.
	Rows bool `json:"rows"`
	// Stored is when the last log object was written, by the clock of the store. Only commits that were acknowledged
	// shortly before that or later can be lost.
	Stored time.Time `json:"stored"`
	// Complete reports that the store had all commits, because the tail was closed.
	Complete bool `json:"complete,omitempty"`
}

// AcceptLoss makes the volumes of a store continue with o.Database, from what the store and that database still have.
// It calls mark for each volume, and commits those changes together with the new log id, so that no broker serves a
// volume that lacks them. mark may correct the result. A broker that is still running loses its volumes.
// At level 3, the tails are closed instead, and o.Database may be nil. AcceptLoss may be repeated.
func AcceptLoss(
	ctx context.Context, o Options, mark func(fsys disk.FS, dir string, loss *Loss) error,
) (all []Loss, err error) {
	o.setDefaults()
	o.CheckpointBytes = -1 // There is no commit loop for which a change could wait.
	first, err := Last(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	o.Level = first.Level
	id := ""
	if o.Level < versions.LogSwitch.Level() { // At level 3 the tails are closed, which needs no new log id.
		if o.Database == nil {
			return nil, ErrNoDatabase
		}
		if id, err = createLog(ctx, o.Database); err != nil {
			return nil, err
		}
	}
	err = eachVolume(ctx, o.Store, func(number uint32, _ head) error {
		o.Number = number
		loss, err := o.acceptLoss(ctx, id, mark)
		if err == nil {
			all = append(all, loss)
		}
		return err
	})
	if err == nil { // A broker that was still running may have added a volume.
		err = eachVolume(ctx, o.Store, func(_ uint32, h head) error {
			if h.Database != id {
				return errors.New("a broker or another command has changed the store; stop it, and run the command again")
			}
			return nil
		})
	}
	return all, err
}

// acceptLoss is AcceptLoss for the volume o.Number. id is its new log id, or "" at level 3.
func (o *Options) acceptLoss(
	ctx context.Context, id string, mark func(disk.FS, string, *Loss) error,
) (loss Loss, err error) {
	lock, err := clearCache(o.Local, o.Dir)
	if err != nil {
		return loss, err
	}
	defer func() { err = errors.Join(err, lock.Close(), o.Local.RemoveAll(o.Dir)) }()
	loss.Number = o.Number
	if loss.Stored, err = lastStored(ctx, o.Store, o.Number); err != nil {
		return loss, err
	}
	log, err := fence(ctx, o.Store, o.Number, newOwner(), limitTries(func(h head) (head, error) { return h, nil }))
	if err != nil {
		return loss, err
	}
	v := newVolume(ctx, *o, log)
	defer v.cancel()
	defer v.nearby.clear()
	loss.Complete = log.head.Database == ""
	rows, err := v.loadRemains(ctx)
	loss.Rows = len(rows) > 0
	if err == nil && v.isUnfinished() {
		err = errUnfinished
	}
	if err == nil {
		err = v.completeSplit(ctx)
	}
	if err == nil {
		err = mark(v.Background(), o.Dir, &loss)
	}
	if err != nil {
		return loss, err
	}
	b := changeSet{changes: changesOf(rows).changes}
	b.changes.join(v.mu.changes)
	former := logdb.Key{Log: log.head.Database, Volume: o.Number}
	last := log.head.Row
	if len(rows) > 0 {
		last = rows[len(rows)-1].Mark
	}
	if len(rows) > 0 && o.Level >= versions.LogSwitch.Level() {
		// The database may be a former primary, whose promoted standby has the rows too. The brokers delete those.
		table, err := readTableID(ctx, o.Database)
		if err != nil {
			return loss, err
		}
		log.head.Void = append(slices.Clip(log.head.Void), Sequence{Log: former.Log, Table: table})
	}
	log.head.Format = max(log.head.Format, o.Level)
	log.head.Database = id
	log.head.Server = tailServer{}
	if _, err := log.append(ctx, b); err != nil {
		return loss, err
	}
	// Delete the rows only now that the store has their changes.
	if err := eraseRows(ctx, o.Database, former, last); err != nil {
		return loss, err
	}
	// Brokers then do not wait for this owner.
	_, err = fence(ctx, o.Store, o.Number, noOwner, limitTries(func(h head) (head, error) { return h, nil }))
	return loss, err
}

// loadRemains loads the log and the rows that continue it, and returns those rows. There are none if the database does
// not fit.
func (v *Volume) loadRemains(ctx context.Context) (rows []logdb.Row, err error) {
	first, err := v.loadLog(ctx)
	switch {
	case err != nil || v.first.Database == "" || v.options.Database == nil:
		return nil, err
	case first.endsFalse(v.log.head):
		rows, err = v.rowsAfterFalseBundle(ctx, first[0])
	default:
		rows, err = fenceRows(ctx, v.options.Database, v.log)
	}
	if err != nil && !errors.Is(err, ErrRowsLost) {
		return nil, err
	}
	return rows, v.loadRows(rows)
}

// eraseRows deletes the data of a sequence that the store no longer uses, up to the last row that the store has. Later
// rows belong to another store if this one is a copy.
func eraseRows(ctx context.Context, db logdb.Database, k logdb.Key, last logdb.Mark) error {
	if db == nil || k.Log == "" {
		return nil
	}
	rows, err := readRows(ctx, db, k, 0)
	rows = slices.DeleteFunc(rows, func(r logdb.Row) bool { return r.Number > last.Number })
	if err != nil || len(rows) == 0 {
		return err
	}
	return objects.Retry(ctx, func() error { return db.Trim(ctx, k, rows[len(rows)-1].Mark) })
}

// lastStored returns the modification time of the newest log object that is neither a fence nor written after a loss,
// or zero.
func lastStored(ctx context.Context, store objects.Store, number uint32) (time.Time, error) {
	page, err := list(ctx, store, prefixOf(number)+logPrefix, prefixOf(number)+logStart, headsMax)
	l := &objectLog{store: store, number: number}
	for _, o := range page {
		if logPosition(o.Name) == 0 {
			continue
		}
		if h, err := l.readHead(ctx, logPosition(o.Name)); err != nil || (!h.Fence && !h.followsLoss()) {
			return o.Modified, err
		}
	}
	return time.Time{}, err
}
