package volume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/timing"
)

const (
	// overdueAfter is how long the commit loop may wait for the store before Overdue reports it.
	overdueAfter = 3 * time.Second
	// stuckAfter is the same for Stuck. A large commit also gets the time that it takes at slowBytesPerSecond.
	stuckAfter         = 10 * time.Second
	slowBytesPerSecond = 256 << 10
	// fenceCheckInterval is how often a volume with an overdue commit checks whether it has a new owner.
	fenceCheckInterval = time.Second
)

// outstanding is a request for which the commit loop waits: a commit, or an ownership check, during which no commit can
// start.
type outstanding struct {
	started time.Time
	bytes   int64
	done    chan struct{} // closed when the request has succeeded
}

// slowLinkTime returns the longest time for the request that a slow link explains.
func (o *outstanding) slowLinkTime() time.Duration {
	return stuckAfter + time.Duration(o.bytes/slowBytesPerSecond)*time.Second
}

// awaitStore runs a request of the commit loop, and publishes it for Overdue and Stuck. After a failure it remains
// published, because nothing will be committed again.
func (v *Volume) awaitStore(bytes int64, request func() error) error {
	o := &outstanding{started: time.Now(), bytes: bytes, done: make(chan struct{})}
	v.outstanding.Store(o)
	defer v.watchOverdue()()
	if err := request(); err != nil {
		return err
	}
	v.outstanding.Store(nil)
	close(o.done)
	return nil
}

// watchOverdue calls watchForFence unless stop is called within overdueAfter.
func (v *Volume) watchOverdue() (stop func()) {
	ctx, cancel := context.WithCancel(v.ctx)
	timer := time.AfterFunc(overdueAfter, func() { v.watchForFence(ctx) })
	return func() {
		timer.Stop()
		cancel()
	}
}

// watchForFence fails the volume if another broker takes over before ctx is cancelled. A commit detects that only if
// the store executes it, so a broker whose creates keep failing would retry forever.
func (v *Volume) watchForFence(ctx context.Context) {
	for {
		if errors.Is(v.checkLog(ctx), ErrLost) {
			v.fail(ErrLost)
		}
		if !timing.Sleep(ctx, fenceCheckInterval) {
			return
		}
	}
}

// Overdue returns nil unless the commit loop has been waiting for the store for 3 seconds. Changes that are not
// committed must then not be acknowledged until the returned channel is closed. It remains open if the volume fails.
//
// Each commit has its own 3 seconds. On a slow link, writers thus fill the next commit while one is being uploaded.
func (v *Volume) Overdue() <-chan struct{} {
	if o := v.outstanding.Load(); o != nil && time.Since(o.started) >= overdueAfter {
		return o.done
	}
	return nil
}

// Stuck returns an error if the commit loop has been waiting for the store for longer than a slow link explains.
func (v *Volume) Stuck() error {
	o := v.outstanding.Load()
	if o == nil || time.Since(o.started) < o.slowLinkTime() {
		return nil
	}
	store := "the object store"
	if v.tail.Load() != nil {
		store = "the database or the object store"
	}
	return fmt.Errorf("volume %d has been waiting for %s for %s; writes cannot be acknowledged",
		v.options.Number, store, time.Since(o.started).Round(time.Second))
}
