package objects

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/backoff"
)

const (
	// copiesMax is the maximum number of copies of one request that are in flight concurrently.
	copiesMax = 3
	// resendMax is the longest backoff between two resends of a stalled request.
	resendMax = 8 * time.Second
	// watchInterval is how often a request that takes longer than resendMin is examined.
	watchInterval = 100 * time.Millisecond
)

// response is the outcome of a request of any kind.
type response struct {
	data []byte
	list []Object
	err  error
}

// stallError reports that a request made no progress, and neither did any resend of it.
type stallError struct {
	silent time.Duration
	detail error // the error that the store returned when the request was cancelled
}

func (e *stallError) Error() string {
	return fmt.Sprintf("no response for %s (%v)", e.silent.Round(time.Second), e.detail)
}

func (e *stallError) Unwrap() error { return context.DeadlineExceeded }

// failingSince returns when the failure reported by err started. That is the time of the last progress for a stalled
// request, and the current time otherwise.
func failingSince(err error) time.Time {
	if stall, ok := errors.AsType[*stallError](err); ok {
		return time.Now().Add(-stall.silent)
	}
	return time.Now()
}

// requestCopy is one of the concurrent attempts at a request.
type requestCopy struct {
	*transfer
	response
	cancel context.CancelFunc
	spare  bool // whether to cancel this attempt if the oldest one makes progress again
}

// race holds the concurrent attempts at one request. The first to return a result wins.
type race struct {
	link    *link
	size    int64
	do      func(context.Context) response
	done    chan *requestCopy
	live    []*requestCopy // the attempts that have not been cancelled, oldest first
	running int            // the number of goroutines, including those of cancelled attempts
	started int
	next    time.Time // the earliest time at which the request may be resent
}

// send calls do, and calls it again concurrently if it stalls. The request does not time out while it makes progress.
// All calls have returned when send does, so the caller may reuse its buffers.
//
// Buffers in the kernel and in proxies hide progress, so a stalled upload and a slow link can look alike. If send
// cancelled the first call, an upload on a slow link might never complete. If it only waited, a stall on a fast link
// would delay all acknowledgements. A copy is safe in both cases, because it has the same bytes.
func (l *link) send(ctx context.Context, size int64, do func(context.Context) response) response {
	r := race{link: l, size: size, do: do, done: make(chan *requestCopy, 1)}
	first := r.start(ctx)
	timer := time.NewTimer(resendMin)
	defer timer.Stop()
	for {
		select {
		case c := <-r.done:
			r.running--
			r.drop(c)
			if !isResult(c.err) && len(r.live) > 0 {
				continue // Another attempt may still succeed.
			}
			if isResult(c.err) {
				first.refund(r.started - 1)
			}
			r.stop()
			return c.response
		case <-timer.C:
			if silent, expired := r.expired(); expired {
				oldest := r.live[0]
				oldest.backOff(silent)
				r.stop()
				if isResult(oldest.err) { // It has completed while it was being cancelled.
					return oldest.response
				}
				return response{err: &stallError{silent: silent, detail: oldest.err}}
			}
			r.adjust(ctx)
			timer.Reset(watchInterval)
		}
	}
}

// adjust resends the request if it has stalled, or cancels a resend that has turned out to be needless.
func (r *race) adjust(ctx context.Context) {
	newest := r.live[len(r.live)-1] // while the newest attempt makes progress, another would not help
	if len(r.live) > 1 && newest.spare && r.live[0].movedSince(newest.began) {
		r.drop(newest)
		return
	}
	if ctx.Err() != nil || time.Now().Before(r.next) {
		return
	}
	if claimed, overtaken := newest.claimCopy(); claimed {
		if len(r.live) == copiesMax {
			r.drop(r.live[1]) // keep the oldest attempt, which is furthest along if the link is merely slow
		}
		resent := r.start(ctx)
		resent.spare = !overtaken && r.size >= largeBytes
	}
}

// resendPause returns the least time between the latest of the attempts that have started and the next one. The first
// two resends wait for resendMin, and then the pause doubles up to resendMax.
func resendPause(started int) time.Duration {
	return backoff.Doubled(resendMin, started-2, resendMax)
}

// start sends another copy of the request. Its goroutine ends by sending the copy to r.done.
func (r *race) start(ctx context.Context) *requestCopy {
	c := &requestCopy{transfer: r.link.begin(r.size)}
	ctx, c.cancel = context.WithCancel(withProgress(ctx, c.progress))
	r.live = append(r.live, c)
	r.running++
	r.started++
	r.next = c.began.Add(resendPause(r.started))
	do := r.do
	done := r.done
	go func() {
		c.response = do(ctx)
		c.end(isResult(c.err))
		done <- c
	}()
	return c
}

func (r *race) drop(c *requestCopy) {
	c.cancel()
	r.live = slices.DeleteFunc(r.live, func(other *requestCopy) bool { return other == c })
}

// stop cancels all attempts at the request and waits for them.
func (r *race) stop() {
	for _, c := range r.live {
		c.cancel()
	}
	for ; r.running > 0; r.running-- {
		<-r.done
	}
}

// expired reports whether the oldest attempt at the request has timed out, and no other attempt has transferred bytes
// recently.
func (r *race) expired() (silent time.Duration, expired bool) {
	silent, expired = r.live[0].expired()
	return silent, expired && !slices.ContainsFunc(r.live[1:], func(c *requestCopy) bool { return c.isMoving() })
}
