package sim

import (
	"testing"
	"time"
)

// TestRestartOnEmptyDisks restarts all brokers with their old ids and addresses, as after the loss of their pods. Each
// waits 6 s for a heartbeat of its predecessor, and must not wait for one again before it takes over.
func TestRestartOnEmptyDisks(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.client()
		x.report("producer id", k.init())
		for _, id := range x.c.ids() {
			x.c.kill(id)
			x.c.loseDisk(id)
			x.c.start(id)
		}
		t.Log(x.c.within(10*time.Second, "produce", func() error { return k.write(x.far, 1) }))
	})
}
