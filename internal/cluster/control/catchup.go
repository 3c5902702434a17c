package control

import (
	"context"
	"sync"

	"ottla/internal/base/timing"
)

// catchUps lets concurrent callers of CatchUp share one call. A caller cannot join a call that is in progress, because
// that call may have read the revision before a change that the caller's client knows of.
type catchUps struct {
	sync.Mutex
	running bool
	next    *catchUp // the call that starts when the running one has returned
}

type catchUp struct {
	done     chan struct{}
	revision uint64
	err      error
}

// CatchUp implements broker.Cluster.
func (f *Follower) CatchUp(ctx context.Context) error {
	for {
		c := f.joinCatchUp()
		select {
		case <-c.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if c.err == nil {
			return f.awaitRevision(ctx, c.revision)
		}
		if !timing.Sleep(ctx, retryPause) {
			return c.err
		}
	}
}

func (f *Follower) awaitRevision(ctx context.Context, revision uint64) error {
	return f.Await(ctx, func() bool { return f.options.Catalog.Revision() >= revision })
}

func (f *Follower) joinCatchUp() *catchUp {
	calls := &f.catchUps
	calls.Lock()
	defer calls.Unlock()
	if calls.next == nil {
		calls.next = &catchUp{done: make(chan struct{})}
	}
	if !calls.running {
		calls.running = true
		go f.runCatchUps()
	}
	return calls.next
}

// runCatchUps makes one call after the other, and returns when no caller waits for the next.
func (f *Follower) runCatchUps() {
	calls := &f.catchUps
	for {
		calls.Lock()
		c := calls.next
		calls.next = nil
		calls.running = c != nil
		calls.Unlock()
		if c == nil {
			return
		}
		c.revision, c.err = f.askRevision()
		close(c.done)
	}
}

func (f *Follower) askRevision() (uint64, error) {
	l := f.link()
	if l.Address == "" {
		return 0, errUnknownController
	}
	revision, err := revisionCall.Do(l.ctx, f.options.Transport, l.Address, &struct{}{})
	if err != nil {
		return 0, err
	}
	return *revision, nil
}

// revision handles revisionCall.
func (c *Controller) revision(ctx context.Context, _ *struct{}) (*uint64, error) {
	if err := c.checkOwnership(ctx); err != nil {
		return nil, err
	}
	return new(c.catalog().Revision()), nil
}
