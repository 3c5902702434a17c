package logdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/fanout"
)

// exerciseVolumes is the number of sequences that Exercise uses concurrently. A pooler or a limit on connections may
// serve one client, and fail several.
const exerciseVolumes = 4

// Exercise makes each request that brokers make, once and without retries. It leaves the table, but no rows of a log.
func Exercise(ctx context.Context, db Database) error {
	if _, err := db.TableID(ctx); err != nil {
		return err
	}
	log := NewLog()
	return fanout.UntilError(exerciseVolumes, exerciseVolumes, func(i int) error {
		k := Key{log, uint32(i)}
		err := exercise(ctx, db, k)
		dropErr := db.Drop(ctx, k)
		if err == nil {
			err = dropErr
		}
		return err
	})
}

func exercise(ctx context.Context, db Database, k Key) error {
	// The data is large enough to need the table's storage for long values.
	first := Mark{1, 1}
	row := Row{Mark{2, 1}, bytes.Repeat([]byte("ottla"), 20<<10)}
	fence := Mark{3, 2}
	if err := db.Start(ctx, k, first); err != nil {
		return err
	}
	if err := db.Append(ctx, k, first, row.Epoch, row.Data); err != nil {
		return err
	}
	if newest, _, err := db.Fence(ctx, k, fence.Epoch); err != nil {
		return err
	} else if newest != fence {
		return fmt.Errorf("the newest row is %v instead of %v", newest, fence)
	}
	rows, err := db.Read(ctx, k, row.Number)
	if err != nil {
		return err
	}
	isAppended := func(r Row) bool { return r.Mark == row.Mark && bytes.Equal(r.Data, row.Data) }
	if !slices.ContainsFunc(rows, isAppended) {
		return errors.New("the database has not returned the row that it had accepted")
	}
	return db.Trim(ctx, k, fence)
}
