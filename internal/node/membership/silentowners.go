package membership

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"ottla/internal/storage/layout"
)

// silentAfter is how long a former owner has to respond. Its clients wait that much longer. A broker that is only slow
// is still online in the layout, so a wrong result has no effect.
const silentAfter = 500 * time.Millisecond

// WatchSilentOwners calls notify for each broker that loses its last volume and is silent. It returns when ctx is
// cancelled.
func (c *Cluster) WatchSilentOwners(ctx context.Context, notify func(id int32)) {
	last := c.Follower.Layout()
	changed := func() bool { return c.Follower.Layout() != last }
	for c.Follower.Await(ctx, changed) == nil {
		next := c.Follower.Layout()
		for _, b := range last.Brokers {
			replaced := b.ID != c.ID && ownsVolume(last, b.ID) && !ownsVolume(next, b.ID)
			if replaced && c.isSilent(ctx, b) {
				notify(b.ID)
			}
		}
		last = next
	}
}

func ownsVolume(l *layout.Layout, id int32) bool {
	return slices.ContainsFunc(l.Slots, func(v layout.Volume) bool { return v.Owner == id })
}

// isSilent reports whether a broker neither responds nor has exited. Otherwise, its clients notice the change.
func (c *Cluster) isSilent(ctx context.Context, b layout.Broker) bool {
	ctx, cancel := context.WithTimeout(ctx, silentAfter)
	defer cancel()
	if errors.Is(c.process.port.Probe(ctx, b.Address), syscall.ECONNREFUSED) {
		return false
	}
	_, err := activityCall.Do(ctx, c, b.Address, &struct{}{})
	return err != nil
}
