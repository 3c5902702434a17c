package node

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

const (
	// handoverMax is how long a handover may wait for the store. The next owner then recovers as after a crash.
	handoverMax = time.Minute
	// leaveMax is how long a broker that shuts down lets the controller move its volumes one at a time. It closes the
	// rest together. It does so sooner if it has had no contact with a controller for leaveSilenceMax.
	leaveMax, leaveSilenceMax = 10 * time.Second, 4 * time.Second
)

// serve serves a volume until ctx is cancelled or it fails, and closes the volume.
func (x *holding) serve(ctx context.Context, v *volume.Volume) error {
	now, cancel := context.WithCancel(ctx)
	cancel()
	abandon := sync.OnceFunc(func() { _ = v.Close(now) }) // discards the changes that have not reached the store
	defer abandon()
	// Opening and closing a home wait for commits. Only closing the volume ends such a wait.
	deadline := time.AfterFunc(math.MaxInt64, abandon)
	defer deadline.Stop()
	defer context.AfterFunc(ctx, func() { deadline.Reset(handoverMax) })()
	if err := x.start(ctx, v); err != nil {
		return cmp.Or(v.Err(), err)
	}
	x.logger().Info("this broker serves a volume", "epoch", v.Epoch())
	if err := x.watch(ctx, v); err != nil {
		deadline.Reset(handoverMax)
		_ = x.Stop(now)
		return err
	}
	clients, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveWaitMax)
	defer cancel()
	if err := x.Stop(clients); errors.Is(v.Err(), volume.ErrLost) {
		return v.Err()
	} else if err != nil {
		x.logger().Warn("failed to hand over cleanly; the next broker will recover as after a crash", "error", err)
	}
	x.logger().Info("this broker has handed over a volume")
	return nil
}

// watch returns nil when ctx is cancelled, or the reason why the volume can no longer be served.
func (x *holding) watch(ctx context.Context, v *volume.Volume) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-v.Lost():
			return v.Err()
		case <-x.offline:
			return cmp.Or(v.Err(), x.failure)
		case <-time.After(storePollInterval):
			_ = v.ConfirmOwnership(ctx) // detects a new owner even if no client writes
		}
	}
}

// leave hands over all volumes at shutdown, after volume 0.
func (c *clusterFront) leave(ctx context.Context) {
	s := c.holdings
	s.mu.Lock()
	s.leaving = true
	s.mu.Unlock()
	c.follower.Report()
	ctx, cancel := context.WithTimeout(ctx, min(leaveMax, c.config.Millis("shutdown.deadline.ms")/2))
	defer cancel()
	_ = c.follower.Await(ctx, func() bool {
		others := slices.ContainsFunc(c.follower.Layout().Brokers, func(b layout.Broker) bool { return b.ID != c.id && !b.Offline })
		return len(s.sorted()) == 0 || !others || time.Since(c.follower.Orders().Asked) >= leaveSilenceMax
	})
	for _, x := range s.sorted() {
		x.release()
	}
	s.running.Wait()
}
