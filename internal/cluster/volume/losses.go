package volume

import (
	"context"
	"time"
)

const (
	// lossesName is the name of the object with a volume's list of losses. It is no part of the volume's log, so a
	// former owner can write it, and garbage collection ignores it.
	lossesName = "losses.txt"
	// lossesRequestMax limits a broker's requests for that object. The store may be the reason for the loss.
	lossesRequestMax = 2 * time.Second
)

// ReadLosses implements logfile.LossKeeper.
func (d directory) ReadLosses(bytesMax int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lossesRequestMax)
	defer cancel()
	name := prefixOf(d.volume.options.Number) + lossesName
	if d.volume.inspected { // A check can wait for a slow store.
		return get(d.volume.ctx, d.volume.options.Store, name, 0, bytesMax)
	}
	return d.volume.options.Store.Get(ctx, name, 0, bytesMax)
}

// WriteLosses implements logfile.LossKeeper. It also works after the volume has failed.
func (d directory) WriteLosses(list []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), lossesRequestMax)
	defer cancel()
	return d.volume.options.Store.Put(ctx, prefixOf(d.volume.options.Number)+lossesName, list)
}
