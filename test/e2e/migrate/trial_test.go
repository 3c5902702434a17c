//go:build e2e

package migrate

import (
	"testing"
	"time"

	"ottla/test/harness/e2e"
)

const (
	waitMax      = 5 * time.Minute // the timeout of any condition; it allows for a busy machine
	pollInterval = 200 * time.Millisecond
)

// trial is one test.
type trial struct{ *e2e.Test }

func newTrial(t *testing.T) *trial {
	return &trial{e2e.New(t, e2e.Limits{Total: 20 * time.Minute, Wait: waitMax, Poll: pollInterval})}
}

// spawn calls f in a goroutine. The channel is closed when f has returned or failed.
func spawn(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}
