package transactor

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// checksMax is the maximum number of concurrent ownership checks. Further callers share the next one, so the
	// requests to the store do not grow with the number of transactions.
	checksMax = 4
	// checkWaitMax limits the duration of one check.
	checkWaitMax = 5 * time.Second
)

// check is one call of Peers.CheckOwnership.
type check struct {
	done chan struct{}
	err  error // valid once done is closed
}

// checkOwnership returns nil if this broker still owned the volume when the call started.
func (c *Coordinator) checkOwnership(ctx context.Context) error {
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return kerr.CoordinatorNotAvailable
	}
	// Callers share only a check that has not started yet. A running one may predate the call.
	next := c.mu.nextCheck
	if next == nil {
		next = &check{done: make(chan struct{})}
		c.mu.nextCheck = next
		c.running.Go(func() { c.runCheck(next) })
	}
	c.mu.Unlock()
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *Coordinator) runCheck(x *check) {
	c.checks <- struct{}{}
	defer func() { <-c.checks }()
	c.mu.Lock()
	c.mu.nextCheck = nil // a check proves nothing to a caller that arrives after its start
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(c.ctx, checkWaitMax)
	defer cancel()
	x.err = c.opts.Peers.CheckOwnership(ctx)
	close(x.done)
}
