package volume

import (
	"context"
	"errors"
	"io/fs"

	"ottla/internal/base/fanout"
)

// fenceBytesMax is more than the size of any fence.
const fenceBytesMax = 1 << 10

// CheckOwnership returns nil if this process still owned the volume when the call started. Unlike ConfirmOwnership, it
// does not wait for the commit in progress, which can take long on a slow link.
func (v *Volume) CheckOwnership(ctx context.Context) error {
	if v.tail != nil {
		return v.checkTail(ctx)
	}
	return v.checkLog(ctx)
}

// checkLog is CheckOwnership with two reads from the store. At most one log object has an unknown outcome, so the next
// owner's fence is at one of the two positions after the last known one. Fences are never deleted.
func (v *Volume) checkLog(ctx context.Context) error {
	if err := v.Err(); err != nil {
		return err
	}
	next := v.last.Load() + 1
	return fanout.UntilError(2, 2, func(i int) error {
		start, err := get(ctx, v.log.o, v.log.name(next+uint64(i)), 0, fenceBytesMax)
		if errors.Is(err, fs.ErrNotExist) || len(start) == fenceBytesMax {
			return nil
		}
		if err != nil {
			return err
		}
		h, _, err := decodeHead(start)
		if err == nil && h.Epoch != v.epoch {
			return ErrLost
		}
		return err
	})
}
