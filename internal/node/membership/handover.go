package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

const (
	// leaveMax is how long a broker that shuts down lets the controller move its volumes one at a time. It closes the
	// rest together.
	leaveMax = 10 * time.Second
	// leaveSilenceMax ends that wait sooner, if the broker has had no contact with a controller for so long.
	leaveSilenceMax = 4 * time.Second
)

// serve serves a volume until ctx is cancelled or it fails, and closes the volume. Volume.Release limits the waits
// after that.
func (x *ownership) serve(ctx context.Context, v *volume.Volume) error {
	// After a failure, the cancelled context keeps the steps from waiting.
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	if err := x.start(ctx, v); err != nil {
		err = cmp.Or(v.Err(), err)
		_ = v.Close(cancelled) // No client depends on the pending changes.
		return err
	}
	x.logger().Info("this broker serves a volume", "epoch", v.Epoch())
	if err := x.watch(ctx, v); err != nil {
		v.Release(0)
		_ = x.Stop(cancelled)             // The failure is reported instead.
		_ = v.Close(context.Background()) // If only the home has failed, this commits what it has acknowledged.
		return err
	}
	v.ReleaseWhile(MoveWaitMax, x.cluster.keepsRunning) // an outage of the store may start during a move
	clients, cancel := context.WithTimeout(context.WithoutCancel(ctx), MoveWaitMax)
	defer cancel()
	err := errors.Join(x.Stop(clients), v.Close(context.Background()))
	if errors.Is(v.Err(), volume.ErrLost) {
		return v.Err()
	}
	if err != nil {
		x.logger().Warn("failed to hand over cleanly; the next broker will recover as after a crash", "error", err)
	}
	x.logger().Info("this broker has handed over a volume")
	return nil
}

// keepsRunning reports whether this broker is neither shutting down nor drained.
func (c *Cluster) keepsRunning() bool {
	c.volumes.mu.Lock()
	defer c.volumes.mu.Unlock()
	return !c.volumes.leaving && !c.View.Drained()
}

// watch returns nil when ctx is cancelled, or the reason why the volume can no longer be served.
func (x *ownership) watch(ctx context.Context, v *volume.Volume) error {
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
func (c *Cluster) leave(ctx context.Context) {
	s := c.volumes
	s.mu.Lock()
	s.leaving = true
	s.mu.Unlock()
	c.Follower.Report() // It shows this broker as drained, so the controller starts to move the volumes.
	ctx, cancel := context.WithTimeout(ctx, min(leaveMax, c.parts.Config.Millis("shutdown.deadline.ms")/2))
	defer cancel()
	_ = c.Follower.Await(ctx, func() bool {
		return len(s.sorted()) == 0 || !c.hasOthers() || time.Since(c.Follower.Orders().Asked) >= leaveSilenceMax
	})
	for _, x := range s.sorted() {
		x.release()
	}
	s.running.Wait()
}

// hasOthers reports whether another broker accepts clients.
func (c *Cluster) hasOthers() bool {
	return slices.ContainsFunc(c.Follower.Layout().Brokers, func(b layout.Broker) bool {
		return b.ID != c.ID && !b.Offline
	})
}

// linger keeps the front open after leave, so that clients can learn the new leaders from it. It returns early if there
// is no broker to send them to.
func (c *Cluster) linger(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.parts.Config.Millis("store.shutdown.linger.ms"))
	defer cancel()
	_ = c.Follower.Await(ctx, func() bool { return !c.hasOthers() || !c.Follower.Current(time.Now()) })
}
