package cases

import (
	"testing"
	"time"
)

// TestRestartOnEmptyDisks restarts all brokers with their old ids and addresses, as after the loss of their pods. Each
// waits 6 s for a heartbeat of its predecessor, and must not wait for one again before it takes over.
func TestRestartOnEmptyDisks(t *testing.T) {
	withVolumePair(t, func(x volumePair) {
		k := x.Client()
		x.Report("producer id", k.Init())
		for _, id := range x.C.IDs() {
			x.C.Kill(id)
			x.C.LoseDisk(id)
			x.C.Start(id)
		}
		t.Log(x.C.Within(10*time.Second, "produce", func() error { return k.Write(x.far, 1) }))
	})
}
