package objects

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/base/timing"
)

const (
	// deletesMax is the maximum number of concurrent requests of one Delete, and the number of failures that end it.
	deletesMax = 16
	// deleteTimeout is the time limit for deleting one object. It does not include the wait for a turn.
	deleteTimeout = silenceMax / 2

	// The pace of a process, in deletions per second. They count as writes, of which a new Google bucket takes about
	// 1,000 per second, so they start slowly and leave the capacity to commits.
	paceMin   = 20
	paceStart = 200
	paceMax   = 5000
	// paceGrowth is added to the pace for each second in which objects wait, so no backlog outgrows it. Without a
	// backlog, the pace returns to paceStart as fast.
	paceGrowth = 20
	// paceCut is subtracted for each write that the store fails. Halving the pace would let the few errors of a healthy
	// store hold it below the rate at which objects become obsolete.
	paceCut = 2
)

// deleter implements Store.Delete for a store that deletes one object per request. The zero value is ready for use.
type deleter struct {
	mu   sync.Mutex
	pace float64   // deletions per second; 0 stands for paceStart
	next time.Time // the earliest time of the next request
}

// pacedStore is a Store whose Delete uses a deleter.
type pacedStore interface{ pacesDeletes() }

// each calls remove at most once for each name. remove must return nil for a missing object.
func (d *deleter) each(ctx context.Context, names []string, remove func(ctx context.Context, name string) error) error {
	var failures atomic.Int32
	errSkipped := errors.New("skipped")
	// A call reserves one turn at a time, so that a short call does not wait for all requests of the long ones, and a
	// change of the pace applies soon.
	reserving := make(chan struct{}, 1)
	errs := fanout.All(len(names), deletesMax, func(i int) error {
		reserving <- struct{}{}
		err := errSkipped
		if failures.Load() < deletesMax {
			err = d.wait(ctx)
		}
		<-reserving
		if err == nil {
			limited, cancel := context.WithTimeout(ctx, deleteTimeout)
			defer cancel()
			err = remove(limited, names[i])
			d.noteWrite(ctx, err)
		}
		if err != nil {
			failures.Add(1)
		}
		return err
	})
	var partial partialDelete
	var failed []int
	for i, err := range errs {
		switch {
		case errors.Is(err, errSkipped):
			partial.left = append(partial.left, i)
		case err != nil:
			failed = append(failed, i)
			partial.error = cmp.Or(partial.error, err)
		default:
			partial.advanced = true
		}
	}
	if partial.error == nil {
		return nil
	}
	// The failed names go last, or a run of undeletable objects would end each retry before it reaches the others.
	partial.left = append(partial.left, failed...)
	return &partial
}

// wait returns when it is the caller's turn to send a request.
func (d *deleter) wait(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !timing.Sleep(ctx, d.reserve(time.Now())) {
		return ctx.Err()
	}
	return nil
}

// reserve takes the next turn, and returns the time until it starts.
func (d *deleter) reserve(now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	pace := cmp.Or(d.pace, paceStart)
	pause := max(d.next.Sub(now), 0)
	idle := max(now.Sub(d.next), 0)
	pace = approach(pace, paceStart, paceGrowth*idle.Seconds())
	d.next = now.Add(pause + time.Duration(float64(time.Second)/pace))
	d.pace = min(pace+paceGrowth/pace, paceMax) // A turn takes 1/pace seconds.
	return pause
}

// approach moves value towards goal, by at most step.
func approach(value, goal, step float64) float64 {
	return value + min(max(goal-value, -step), step)
}

// noteWrite lowers the pace if the result of a deletion or a creation suggests that the store is overloaded. A denial
// does not.
func (d *deleter) noteWrite(ctx context.Context, err error) {
	if isResult(err) || isRefusal(err) || ctx.Err() != nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pace = max(cmp.Or(d.pace, paceStart)-paceCut, paceMin)
}
