package iolock

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func init() { Simulate() }

// Each goroutine holds its lock for a second of the fake clock.
func TestWaitersAreAdmittedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var rw RWMutex
		type use struct{ lock, unlock func() }
		plain, read, write := use{m.Lock, m.Unlock}, use{rw.RLock, rw.RUnlock}, use{rw.Lock, rw.Unlock}
		uses := []use{plain, plain, read, read, write, read, read, write, write}
		want := []float64{0, 1, 0, 0, 1, 2, 2, 3, 4}
		got, start := make([]float64, len(uses)), time.Now()
		var all sync.WaitGroup
		for i, u := range uses {
			all.Go(func() {
				u.lock()
				defer u.unlock()
				got[i] = time.Since(start).Seconds()
				<-time.After(time.Second)
			})
			synctest.Wait()
		}
		if m.TryLock() || rw.TryLock() {
			t.Error("TryLock took a mutex that is held")
		}
		all.Wait()
		if !slices.Equal(got, want) {
			t.Errorf("admitted after %v seconds, want %v", got, want)
		}
		if !m.TryLock() || !rw.TryLock() || m.TryLock() || rw.TryLock() {
			t.Error("TryLock did not take a free mutex exactly once")
		}
	})
}
