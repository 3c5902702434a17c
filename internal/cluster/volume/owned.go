package volume

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"ottla/internal/base/fanout"
)

const (
	// fenceBytesMax is more than the size of any fence.
	fenceBytesMax = 4 << 10
	// shareWaitMax is how long a check of ownership waits for a row that is due, before it makes its own request.
	shareWaitMax = 20 * time.Millisecond
)

// CheckOwnership returns nil if this process still owned the volume when the call started. Unlike ConfirmOwnership, it
// does not wait for the commit in progress, which can take long on a slow link. Such a wait could let all leases expire
// although the controller is healthy.
func (v *Volume) CheckOwnership(ctx context.Context) error {
	t := v.tail.Load()
	// The next owner of a closed tail adds no fence to the rows, so the database could not show it (tailswitch.go).
	if t == nil || t.ctx.Err() != nil {
		return v.checkLog(ctx)
	}
	confirmed := v.confirmByNextRow(ctx, t)
	if confirmed {
		return nil
	}
	err := v.checkTail(ctx, t)
	if err == nil || errors.Is(err, ErrLost) || ctx.Err() != nil {
		return err
	}
	// The database has failed. If the volume continues without it, the log decides.
	if t.ctx.Err() != nil {
		return v.checkLog(ctx)
	}
	ended := v.endTail(t, err)
	if ended {
		return v.checkLog(ctx)
	}
	return err
}

// confirmByNextRow reports whether a commit that a sync has already requested confirms the ownership. That saves the
// database a durable commit.
func (v *Volume) confirmByNextRow(ctx context.Context, t *tail) bool {
	v.mu.Lock()
	due := v.mu.wanted > v.mu.started && !v.inBulkLocked(t)
	v.mu.Unlock()
	if !due {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, shareWaitMax)
	defer cancel()
	return v.ConfirmOwnership(ctx) == nil
}

// checkLog is CheckOwnership with two reads from the store. At most one log object has an unknown outcome, so the next
// owner's fence is at one of the two positions after the last known one. Fences are never deleted.
func (v *Volume) checkLog(ctx context.Context) error {
	if err := v.Err(); err != nil {
		return err
	}
	next := v.last.Load() + 1
	return fanout.UntilError(2, 2, func(i int) error {
		start, err := get(ctx, v.log.store, v.log.name(next+uint64(i)), 0, fenceBytesMax)
		if errors.Is(err, fs.ErrNotExist) || len(start) == fenceBytesMax { // An object of that size is no fence.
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
