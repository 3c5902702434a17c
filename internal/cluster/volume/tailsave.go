package volume

import (
	"context"
	"errors"
	"slices"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
)

const (
	// abandonedAfter is how long the log must stand still before the rows that follow it count as abandoned. A mistake
	// costs a live owner its volume, but no commit.
	abandonedAfter = 2 * BundleInterval
	// tailReadsMax is how many volumes SaveRows reads concurrently.
	tailReadsMax = 4
	// saveTimeMax limits the saving of one volume's rows.
	saveTimeMax = 2 * time.Minute
)

// SaveRows writes the abandoned rows of the first count volumes to the store, and returns the volumes that had some.
// It takes each of them over and closes it, so the checks of a takeover apply. At level 3, that also closes the tails.
// It skips the volumes whose rows o.Database lacks or may lack, and a failure of one volume does not keep it from
// saving the others.
func SaveRows(ctx context.Context, o Options, count uint32) (saved []uint32, err error) {
	positions := make([]uint64, count) // 0 for a volume with nothing to save
	errs := fanout.All(len(positions), tailReadsMax, func(i int) error {
		position, _, t, err := readTail(ctx, o.Store, o.Database, uint32(i))
		// Without such rows, the log of a live owner stands still too.
		if err != nil || !slices.ContainsFunc(t.rows, func(r logdb.Row) bool { return len(r.Data) > 0 }) {
			return err
		}
		// Closing the tail would make the rows void that only the former primary has.
		if !t.Doubtful() {
			positions[i] = position
		}
		return nil
	})
	if slices.Max(positions) > 0 && !timing.Sleep(ctx, abandonedAfter) {
		return nil, ctx.Err()
	}
	for i, position := range positions {
		if position == 0 {
			continue
		}
		o.Number = uint32(i)
		done, err := o.saveRows(ctx, position)
		errs[i] = err
		if done {
			saved = append(saved, o.Number)
		}
	}
	return saved, errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, ErrRowsLost) })...)
}

// saveRows does nothing unless the log still ends at position.
func (o *Options) saveRows(ctx context.Context, position uint64) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, saveTimeMax)
	defer cancel()
	if last, _, err := newest(ctx, o.Store, o.Number); err != nil || last != position {
		return false, err
	}
	_, err = Save(ctx, *o)
	return err == nil, err
}

// Save takes a volume over, writes its rows to the store, and leaves it without an owner. It reports whether
// there is a SeriousDoubt about them.
func Save(ctx context.Context, o Options) (doubt bool, err error) {
	o.CheckpointBytes = -1
	o.CheckpointAge = -1
	o.Keep = KeepForever
	v, err := Open(ctx, o)
	if err != nil {
		return false, err
	}
	err = v.Close(ctx)
	// Close only logs a failure to write the last bundle or, at level 3, to close the tail.
	if bytes, _ := v.Unbundled(); err == nil && (bytes > 0 || (v.switches() && v.tail.Load() != nil)) {
		err = errors.New("the bundle was not written")
	}
	if err == nil {
		err = v.Vacate(ctx)
	}
	return v.Doubt() == SeriousDoubt, err
}
