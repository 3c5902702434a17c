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
	// releasePoll is how often it checks Options.StopBy and the caller's patience after that.
	releasePoll = time.Second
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
		stopped := !timer.Stop()
		if stopped && !v.mu.released { // After Release, reads never resume.
			v.mu.reads, v.mu.stopReads = context.WithCancelCause(v.ctx)
		}
	}
}

// Abandon fails the volume, which ends all waits for it, and discards the changes that are not committed.
func (v *Volume) Abandon(cause error) { v.fail(fmt.Errorf("%w: %w", errStuck, cause)) }

// MarkLost fails the volume with ErrLost. The caller must know that another broker has written its fence, because the
// changes that are not committed are discarded.
func (v *Volume) MarkLost() { v.fail(ErrLost) }

// Limit abandons the volume unless done is called within the given time. It commits the pending changes first, because
// they may have been acknowledged. While the store accepts no commit, the volume could not be reopened anyway, so that
// wait ends only with a commit, a new owner, or Release.
func (v *Volume) Limit(action string, limit time.Duration) (done func()) {
	ctx, cancel := context.WithCancel(v.ctx)
	go func() {
		if !timing.Sleep(ctx, limit) {
			return
		}
		err := v.sync()
		if err == nil && ctx.Err() == nil { // The caller may have finished during the sync.
			v.Abandon(tookTooLong(action, limit))
		}
	}()
	return cancel
}

func tookTooLong(action string, limit time.Duration) error {
	return fmt.Errorf("%s took more than %s", action, limit.Round(time.Second))
}

// Release starts the limits of a handover, and returns immediately. The caller lets its requests finish for the given
// time, closes its files, and calls Close. Reads stop as after StopReads. The volume is abandoned after a further
// CloseMax if its changes are committed, and after a minute or at Options.StopBy in any case. Only the first call has
// an effect.
func (v *Volume) Release(requests time.Duration) {
	v.ReleaseWhile(requests, func() bool { return false })
}

// ReleaseWhile is like Release, but keeps changes that cannot be committed for as long as patient returns true. A
// broker that keeps running gains nothing by discarding them, and another broker can still fence it. patient must not
// block.
func (v *Volume) ReleaseWhile(requests time.Duration, patient func() bool) {
	v.mu.Lock()
	repeated := v.mu.released
	v.mu.released = true
	v.mu.Unlock()
	if repeated {
		return
	}
	v.StopReads()
	go v.watchRelease(requests, patient)
}

// watchRelease abandons the volume when a limit of Release has passed. It ends with that, or when the volume is closed
// or fails.
func (v *Volume) watchRelease(requests time.Duration, patient func() bool) {
	if !timing.Sleep(v.ctx, requests) {
		return
	}
	started := time.Now()
	closeLimit := time.After(CloseMax)
	poll := time.After(releaseMin)
	synced := make(chan error, 1)
	var cause error
	for cause == nil {
		select {
		case <-closeLimit:
			// The pending changes may have been acknowledged, so commit them first. That blocks while the store fails,
			// and the other limits must still apply then. The sync ends with the volume at the latest.
			go func() { synced <- v.sync() }()
		case err := <-synced:
			if err != nil { // The volume has failed already.
				return
			}
			cause = tookTooLong("closing the data directory", CloseMax)
		case <-poll:
			waited := time.Since(started)
			if v.mustStop() || (waited >= releaseMax && !patient()) {
				cause = fmt.Errorf("the last changes were not committed within %s", waited.Round(time.Second))
			}
			poll = time.After(releasePoll)
		case <-v.ctx.Done():
			return
		}
	}
	if v.ctx.Err() == nil { // select may have preferred a limit to a Close that came in time.
		v.Abandon(cause)
	}
}

// mustStop reports whether Options.StopBy has passed.
func (v *Volume) mustStop() bool {
	if v.options.StopBy == nil {
		return false
	}
	end := v.options.StopBy()
	return !end.IsZero() && !time.Now().Before(end)
}
