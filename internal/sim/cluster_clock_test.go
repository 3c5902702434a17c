package sim

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/iolock"
	"ottla/internal/base/timing"
)

func init() { iolock.Simulate() }

// elapse lets time pass.
func elapse(d time.Duration) { <-time.After(d) }

// within calls check until it returns nil, and returns how long that took. The test fails if it takes more than limit.
func (c *simCluster) within(limit time.Duration, what string, check func() error) time.Duration {
	c.t.Helper()
	for start := time.Now(); ; elapse(simBackoff) {
		err := check()
		took := time.Since(start)
		if took > limit {
			c.t.Fatalf("%s: not within %v; the result after %v: %v", what, limit, took, err)
		}
		if err == nil {
			return took
		}
	}
}

// skip lets any amount of time pass at no cost. All brokers must have been stopped or killed.
func (c *simCluster) skip(d time.Duration) {
	c.awaitExits()
	c.clock.resume.Store(time.Now().Add(d).Unix())
	elapse(d)
}

// clockCheckInterval is how often a clockWatch checks the fake clock, in real time.
const clockCheckInterval = 2 * time.Second

// clockWatch panics if a sync.Mutex has stopped the fake clock, which would otherwise hang the test.
type clockWatch struct {
	ticked atomic.Bool
	resume atomic.Int64 // tick pauses until this Unix time
	close  context.CancelFunc
}

// watchClock must be called outside the bubble.
func watchClock() *clockWatch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &clockWatch{close: cancel}
	go func() {
		for last := ""; timing.Sleep(ctx, clockCheckInterval); {
			stuck := ""
			if !w.ticked.Swap(false) {
				stuck = mutexWaiters()
			}
			if stuck != "" && stuck == last {
				panic("BUG: the fake clock has stopped; a mutex that is held across I/O must be from package iolock:\n\n" + stuck)
			}
			last = stuck
		}
	}()
	return w
}

// tick must be called inside the bubble.
func (w *clockWatch) tick(ctx context.Context) {
	for timing.Sleep(ctx, max(time.Second, time.Until(time.Unix(w.resume.Load(), 0)))) {
		w.ticked.Store(true)
	}
}

// mutexWaiters returns the stacks of the goroutines in bubbles that wait for a mutex, or "" if any other can run.
func mutexWaiters() string {
	var waiters []string
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		switch state, _, _ := strings.Cut(stack, "\n"); {
		case !strings.Contains(state, "synctest bubble") || strings.Contains(state, "(durable)"):
		case strings.Contains(state, "Mutex"):
			waiters = append(waiters, stack)
		default:
			return ""
		}
	}
	return strings.Join(waiters, "\n\n")
}

func allStacks() string {
	buffer := make([]byte, 32<<20)
	return string(buffer[:runtime.Stack(buffer, true)])
}
