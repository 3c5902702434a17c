package world

import (
	"context"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/iolock"
	"ottla/internal/base/timing"
)

func init() { iolock.Simulate() }

// Elapse lets time pass.
func Elapse(d time.Duration) { <-time.After(d) }

// Within calls check until it returns nil, and returns how long that took. The test fails if it takes more than limit.
func (c *Cluster) Within(limit time.Duration, what string, check func() error) time.Duration {
	c.T.Helper()
	for start := time.Now(); ; Elapse(Backoff) {
		err := check()
		took := time.Since(start)
		if took > limit {
			c.T.Fatalf("%s: not within %v; the result after %v: %v", what, limit, took, err)
		}
		if err == nil {
			return took
		}
	}
}

// Skip lets any amount of time pass at no cost. All brokers must have been stopped or killed.
func (c *Cluster) Skip(d time.Duration) {
	c.AwaitExits()
	c.clock.resume.Store(time.Now().Add(d).Unix())
	Elapse(d)
}

// clockCheckInterval is how often a clockWatch checks the fake clock, in real time.
const clockCheckInterval = 2 * time.Second

// clockWatch panics if a sync.Mutex has stopped the fake clock, which would otherwise hang the test.
type clockWatch struct {
	ticked atomic.Bool
	resume atomic.Int64 // tick pauses until this Unix time
	close  context.CancelFunc
}

// watchClock must be called outside the bubble of testing/synctest, so that it runs on the real clock.
func watchClock() *clockWatch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &clockWatch{close: cancel}
	go w.watch(ctx)
	return w
}

// watch panics if two checks in a row find no tick, and the same goroutines waiting for a mutex. It ends with ctx.
func (w *clockWatch) watch(ctx context.Context) {
	last := ""
	for timing.Sleep(ctx, clockCheckInterval) {
		ticked := w.ticked.Swap(false)
		stuck := ""
		if !ticked {
			stuck = mutexWaiters()
		}
		if stuck != "" && stuck == last {
			panic("BUG: the fake clock has stopped; a mutex that is held across I/O must be from package iolock:\n\n" +
				stuck)
		}
		last = stuck
	}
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
		state, _, _ := strings.Cut(stack, "\n")
		if !strings.Contains(state, "synctest bubble") || strings.Contains(state, "(durable)") {
			continue
		}
		if !strings.Contains(state, "Mutex") {
			return ""
		}
		waiters = append(waiters, stack)
	}
	return strings.Join(waiters, "\n\n")
}

func allStacks() string {
	buffer := make([]byte, 32<<20)
	return string(buffer[:runtime.Stack(buffer, true)])
}

// UpTo returns a random duration below limit.
func UpTo(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(limit)))
}

// Day is 24 hours on the simulated clock.
const Day = 24 * time.Hour

// HistoryStart is a time at which brokers trust their clock. Before 2026, a restore would not take its epochs from it.
var HistoryStart = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
