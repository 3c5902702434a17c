package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"ottla/internal/cluster/peers"
)

const (
	// PauseTime is how long an export delays the next commit of a volume.
	PauseTime = time.Second
	// PauseGap is the time between two pauses of an export, in which clients catch up.
	PauseGap = 2 * time.Second
)

// PauseCall makes a broker delay the commits of its volumes, so that an export can read them as of one moment.
// Brokers of all versions know the call by the name "hold".
var PauseCall = peers.Call[struct{}, struct{}]{
	Name:             "hold",
	RequestBytesMax:  1 << 10,
	ResponseBytesMax: 1 << 10,
	Timeout:          2 * time.Second,
}

// handlePauses registers the handler of PauseCall. It rejects a pause within PauseGap of the last, so that repeated
// calls and concurrent exports cannot keep the volumes from committing.
func (c *Cluster) handlePauses() {
	var mu sync.Mutex
	var last time.Time
	PauseCall.Handle(c.Mux(), func(context.Context, *struct{}) (*struct{}, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) < PauseGap {
			return nil, errors.New("the broker has just paused for another export")
		}
		last = time.Now()
		for h := range c.parts.Homes {
			h.Volume.PauseCommits(PauseTime)
		}
		return &struct{}{}, nil
	})
}
