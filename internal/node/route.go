package node

import (
	"context"
	"errors"
)

// Errors of a call for a partition whose volume is changing owners. The caller should retry.
var (
	errNoOwner = errors.New("no broker is known to serve the volume")
	errNotHere = errors.New("this broker does not serve the volume")
)

// ownerOf returns the address for calls about the partition with the given internal number. The number 0 always belongs
// to the controller's volume.
func (c *clusterFront) ownerOf(partition uint64) (address string, err error) {
	l := c.follower.Layout()
	v := l.VolumeOf(partition)
	for h := range c.homes.all {
		if h.share.Has(partition) && h.catalog.Run() >= v.Run {
			return c.process.address(), nil
		}
	}
	if owner, found := l.Broker(v.Owner); found && !owner.Offline {
		return owner.Address, nil
	}
	return "", errNoOwner
}

// withHome calls use with the home of a partition. The home remains open until use returns, so use must return soon
// after its context is cancelled.
func (c *clusterFront) withHome(ctx context.Context, partition uint64, use func(context.Context, *home) error) error {
	for h := range c.homes.all {
		if h.share.Has(partition) {
			return h.use(ctx, use)
		}
	}
	return errNotHere
}

func (h *home) use(ctx context.Context, use func(context.Context, *home) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.listed, cancel)()
	return use(ctx, h)
}
