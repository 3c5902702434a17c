package partition

import (
	"errors"
	"testing"
	"time"

	"ottla/internal/base/disk"
)

// TestReloadAfterFailedLoad checks that a caller that waited for a failed load gets either an error or the log, even if
// another load succeeds before the caller reads the result.
func TestReloadAfterFailedLoad(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	running := make(chan struct{})
	p.load.running = running // simulate a load in progress
	got := make(chan error)
	go func() {
		l, err := p.open(t.Context())
		if l == nil && err == nil {
			err = errors.New("neither a log nor an error")
		}
		got <- err
	}()
	<-time.After(20 * time.Millisecond) // let open start waiting for the load
	p.load.Lock()
	p.load.running = nil
	close(running)                      // the load fails, leaving no log
	<-time.After(20 * time.Millisecond) // open wakes up and blocks on the lock to read the error
	l, err := p.recover()               // a second load succeeds, as in runLoad
	if err != nil {
		t.Fatal(err)
	}
	p.log.Store(l)
	p.load.err = nil
	p.load.Unlock()
	if err := <-got; err != nil {
		t.Error(err)
	}
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
}
