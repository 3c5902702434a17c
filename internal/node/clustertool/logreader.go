package clustertool

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ottla/internal/base/fanout"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// logReadsMax is the number of logs whose end a command reads concurrently.
const logReadsMax = 64

// logReader reads the ends of the logs of a store.
type logReader struct {
	store objects.Store
	// rows is set if the reader also needs the rows of volumes that commit to a database. Only then do the following
	// fields apply.
	rows bool

	db         Database       // nil if the command was given none
	acceptLoss bool           // do without the rows if db is nil or has lost some, but not if db fails
	heartbeats []member.Entry // read before any rows; see storedVolume.verifyTail
}

// newRowReader returns a logReader that also reads rows.
func newRowReader(ctx context.Context, store objects.Store, db Database, acceptLoss bool) (r logReader, err error) {
	r = logReader{store: store, rows: true, db: db, acceptLoss: acceptLoss}
	if db != nil {
		r.heartbeats, err = member.Entries(ctx, store)
	}
	return r, err
}

// readLogs returns a copy of volumes with the current end of each log.
func (r logReader) readLogs(ctx context.Context, volumes []storedVolume) ([]storedVolume, error) {
	volumes = slices.Clone(volumes)
	errs := fanout.All(len(volumes), logReadsMax, func(i int) (err error) {
		v := &volumes[i]
		if r.rows {
			err = r.readEndAndRows(ctx, v)
		} else {
			err = r.readEnd(ctx, v)
		}
		v.Modulus = max(v.Modulus, v.last.Modulus) // a missing or damaged log does not undo a known split
		return err
	})
	return volumes, cmp.Or(errs...)
}

// readEnd sets v.last and v.damaged.
func (r logReader) readEnd(ctx context.Context, v *storedVolume) (err error) {
	v.last, v.damaged, err = volume.LastIntact(ctx, r.store, v.Number)
	return err
}

// readEndAndRows is like readEnd, but also sets v.tail and v.omitted.
func (r logReader) readEndAndRows(ctx context.Context, v *storedVolume) (err error) {
	var db logdb.Database
	if r.db != nil {
		db = markedReads{r.db}
	}
	v.damaged = false
	v.omitted = ""
	v.last, v.tail, err = volume.ReadTail(ctx, r.store, db, v.Number)
	switch {
	case errors.Is(err, volume.ErrCorrupt):
		return r.readDamagedEnd(ctx, v, err)
	case r.acceptLoss && errors.Is(err, ErrNoDatabase):
		v.omitted = omittedNoDatabase
	case r.acceptLoss && errors.Is(err, ErrRowsLost):
		v.omitted = omittedRowsLost
	default:
		return err
	}
	v.tail = &volume.Tail{}
	return nil
}

// readDamagedEnd reads v without rows, after volume.ReadTail has failed with the error corruption. That is acceptable
// only if the newest log object is the corrupt one. Otherwise it returns corruption.
func (r logReader) readDamagedEnd(ctx context.Context, v *storedVolume, corruption error) error {
	err := r.readEnd(ctx, v)
	if err == nil && !v.damaged {
		return corruption // Rows could follow this position, and were not read.
	}
	if v.inDatabase() {
		v.omitted = omittedAfterDamage
	}
	v.tail = &volume.Tail{}
	return err
}

// verifyTails returns ErrRowsLost if a volume lacks rows that a broker has committed. With acceptLoss, it records that
// in the volume instead. It is separate from readLogs, which an export needs to be quick.
func (r logReader) verifyTails(ctx context.Context, all []storedVolume) error {
	errs := fanout.All(len(all), logReadsMax, func(i int) error {
		v := &all[i]
		if r.db != nil {
			_ = v.noteCopy(r.db, r.heartbeats) // A command that only reads reports the doubt, and continues.
		}
		usable, err := v.verifyTail(ctx, r.store, r.heartbeats)
		switch {
		case errors.Is(err, volume.ErrCorrupt):
			return nil // The replay of the log reports the object.
		case r.acceptLoss && errors.Is(err, ErrRowsLost):
			v.omitted = omittedNewestLost
			if !usable {
				v.tail = &volume.Tail{}
			}
			return nil
		}
		return err
	})
	return cmp.Or(errs...)
}
