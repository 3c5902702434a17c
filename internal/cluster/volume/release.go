package volume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/timing"
)

// A file system call has no context, so a caller that waits for the store cannot stop by itself. This file has the
// limits with which the owner ends such waits during a handover or a split. None of them can lose a change whose sync
// has returned, because a volume that fails is in the same state as after a crash.

const (
	// readGrace is how long reads from the store may continue after StopReads.
	readGrace = 2 * time.Second
	// CloseMax is how long the users of a volume may take to close their files, once their requests have ended.
	CloseMax = 15 * time.Second
	// releaseMax is how long Release waits for the pending changes to be committed.
	releaseMax = time.Minute
	// releaseMin is how long it waits even after Options.StopBy.
	releaseMin = 5 * time.Second
)

var (
	// errStuck is the failure of a volume that its owner has given up.
	errStuck = errors.New("volume: a wait did not end")
	// errReadsStopped wraps errUnreadable, so that a checkpoint continues without the data.
	errReadsStopped = fmt.Errorf("%w, because the data directory is closing", errUnreadable)
)

// readContext returns the context for reads of file data from the store.
func (v *Volume) readContext() context.Context {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.reads
}

// StopReads makes reads from the store fail from 2 seconds after the call until resume is called, including those that
// are running. Bytes in the local copy remain readable. Readers then cannot delay the closing of a data directory.
func (v *Volume) StopReads() (resume func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	stop := v.mu.stopReads
	timer := time.AfterFunc(readGrace, func() { stop(errReadsStopped) })
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if !timer.Stop() && !v.mu.released {
			v.mu.reads, v.mu.stopReads = context.WithCancelCause(v.ctx)
		}
	}
}

// Abandon fails the volume, which ends all waits for it, and discards the changes that are not committed.
func (v *Volume) Abandon(cause error) { v.fail(fmt.Errorf("%w: %w", errStuck, cause)) }

// Limit abandons the volume unless done is called within the given time. It commits the pending changes first, because
// they may have been acknowledged. While the store accepts no commit, the volume could not be reopened anyway, so that
// wait ends only with a commit, a new owner, or Release.
func (v *Volume) Limit(action string, limit time.Duration) (done func()) {
	ctx, cancel := context.WithCancel(v.ctx)
	go func() {
		if timing.Sleep(ctx, limit) && v.sync() == nil && ctx.Err() == nil {
			v.Abandon(fmt.Errorf("%s took more than %s", action, limit.Round(time.Second)))
		}
	}()
	return cancel
}

// Release starts the limits of a handover, and returns immediately. The caller lets its requests finish for the given
// time, closes its files, and calls Close. Reads stop as after StopReads. The volume is abandoned after a further
// CloseMax if its changes are committed, and after a minute or at Options.StopBy in any case. Only the first call has
// an effect.
func (v *Volume) Release(requests time.Duration) {
	v.ReleaseWhile(requests, func() bool { return false })
}

// ReleaseWhile is like Release, but keeps changes that cannot be committed for as long as patient returns true. A
// broker that keeps running gains nothing by discarding them, and another broker can still fence it.
func (v *Volume) ReleaseWhile(requests time.Duration, patient func() bool) {
	v.mu.Lock()
	before := v.mu.released
	v.mu.released = true
	v.mu.Unlock()
	if before {
		return
	}
	v.StopReads()
	go func() {
		if !timing.Sleep(v.ctx, requests) {
			return
		}
		defer v.Limit("closing the data directory", CloseMax)()
		for started, wait := time.Now(), releaseMin; timing.Sleep(v.ctx, wait); wait = time.Second {
			if waited := time.Since(started); v.mustStop() || (waited >= releaseMax && !patient()) {
				v.Abandon(fmt.Errorf("the last changes were not committed within %s", waited.Round(time.Second)))
				return
			}
		}
	}()
}

func (v *Volume) mustStop() bool {
	if v.options.StopBy == nil {
		return false
	}
	end := v.options.StopBy()
	return !end.IsZero() && !time.Now().Before(end)
}
