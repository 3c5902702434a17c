package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"ottla/internal/cluster/peers"
)

const (
	// HoldTime is how long a hold delays the next commit of a volume.
	HoldTime = time.Second
	// HoldPause is the time between two holds of an export, in which clients catch up.
	HoldPause = 2 * time.Second
)

// HoldCall makes a broker delay the commits of its volumes, so that an export can read them as of one moment.
var HoldCall = peers.Call[struct{}, struct{}]{
	Name: "hold", RequestBytesMax: 1 << 10, ResponseBytesMax: 1 << 10, Timeout: 2 * time.Second,
}

// handleHolds registers the handler of HoldCall. It rejects a hold within HoldPause of the last, so that repeated calls
// and concurrent exports cannot keep the volumes from committing.
func (c *clusterFront) handleHolds() {
	var mu sync.Mutex
	var last time.Time
	HoldCall.Handle(c.process.port.Mux(), func(context.Context, *struct{}) (*struct{}, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) < HoldPause {
			return nil, errors.New("the broker has just paused for another export")
		}
		last = time.Now()
		for h := range c.homes.all {
			h.volume.Hold(HoldTime)
		}
		return &struct{}{}, nil
	})
}
