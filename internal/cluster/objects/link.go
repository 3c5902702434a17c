package objects

import (
	"context"
	"math/bits"
	"sync"
	"time"
)

const (
	// resendMin is the minimum time before a pending request is sent again. It is one second because some stores allow
	// only one write per second to an object.
	resendMin = time.Second
	// silenceMax is how long a small request may go without progress before it fails.
	silenceMax = 10 * time.Second
	// largeBytes is the minimum size of a large request. Resending large requests is limited, because it would burden a
	// slow network.
	largeBytes = 256 << 10
	// slowBytesPerSecond is the speed assumed for bytes whose progress cannot be seen, because they are in the buffers
	// of the kernel or of a proxy. A slower link works too, after some requests have failed.
	slowBytesPerSecond = 256 << 10
	// overtakeFactor distinguishes a stalled request from a slow network. A large request counts as stalled if another
	// one completes at this many times its speed.
	overtakeFactor = 4
	// creditMax is the size of the resend budget that the large requests of one size class share. Each resend costs one
	// credit, which is refunded when the request completes. So that the end of an outage is noticed, credits also
	// return over time: one in the time that the request would take at slowBytesPerSecond, and at least one per
	// resendMax.
	creditMax = 2
	// sizeClasses is the number of request size classes. One is for small requests, and each further one spans a factor
	// of 4.
	sizeClasses = 6
)

// link tracks the requests in one direction, such as uploads. It distinguishes a stalled request, which should be sent
// again, from a slow network, where resending would only do harm.
type link struct {
	mu       sync.Mutex
	queued   int64     // the total declared size of the large transfers in progress
	moved    time.Time // when a large transfer last made progress
	finished time.Time // when a large transfer last succeeded
	speed    float64   // the speed of the last successful large transfer, in bytes per second
	classes  [sizeClasses]sizeClass
}

// sizeClass holds statistics on recent requests of similar size.
type sizeClass struct {
	silence time.Duration // moving average of each request's longest time without progress
	limit   time.Duration // a lower bound on the timeout, raised by backOff; resends do not depend on it
	debt    float64       // the number of resends charged against the budget of creditMax
	repaid  time.Time     // when the resend budget was last refilled
}

// transfer tracks the progress of one attempt at a request. Its fields are guarded by link.mu.
type transfer struct {
	link         *link
	declared     int64 // the expected size in bytes, or 0 if unknown
	bytes        int64 // bytes transferred so far
	queued       int64 // the highest value of link.queued seen during this transfer
	began, moved time.Time
	silence      time.Duration // longest time without progress
}

type progressKey struct{}

func withProgress(ctx context.Context, progress func(n int)) context.Context {
	return context.WithValue(ctx, progressKey{}, progress)
}

// progressOf returns the callback with which a store reports that it has transferred n more bytes of the request.
func progressOf(ctx context.Context) func(n int) {
	if progress, ok := ctx.Value(progressKey{}).(func(int)); ok {
		return progress
	}
	return func(int) {}
}

func (t *transfer) size() int64 { return max(t.declared, t.bytes) }

func (t *transfer) isLarge() bool { return t.size() >= largeBytes }

func (t *transfer) class() *sizeClass { return &t.link.classes[classOfSize(t.size())] }

// classOfSize returns 0 for a small request, 1 from largeBytes on, and one more for each further factor of 4.
func classOfSize(bytes int64) int {
	doublings := bits.Len64(uint64(bytes / largeBytes))
	return min((doublings+1)/2, sizeClasses-1)
}

func (l *link) begin(size int64) *transfer {
	now := time.Now()
	t := &transfer{link: l, declared: size, began: now, moved: now}
	if size >= largeBytes {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.queued += size
		t.queued = l.queued
	}
	return t
}

func (t *transfer) progress(n int) {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	t.progressLocked(n)
}

func (t *transfer) progressLocked(n int) {
	now := time.Now()
	t.bytes += int64(n)
	t.silence = max(t.silence, now.Sub(t.moved))
	t.moved = now
	if t.isLarge() {
		t.link.moved = now
	}
}

// end removes the transfer from the link. If it succeeded, end also updates the link's statistics.
func (t *transfer) end(succeeded bool) {
	l := t.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.declared >= largeBytes {
		l.queued -= t.declared
	}
	if !succeeded {
		return
	}
	t.progressLocked(0)
	c := t.class()
	c.silence = (c.silence + t.silence) / 2
	c.limit /= 2
	if t.isLarge() {
		l.finished = t.moved
		l.speed = float64(t.size()) / max(t.moved.Sub(t.began), time.Microsecond).Seconds()
	}
}

// expired returns how long the transfer has made no progress, and whether that exceeds its timeout.
func (t *transfer) expired() (silent time.Duration, expired bool) {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	c := t.class()
	if t.isLarge() {
		t.queued = max(t.queued, t.link.queued)
	}
	silent = time.Since(t.moved)
	// The bytes of all large transfers may be waiting in buffers ahead of this one.
	draining := time.Duration(t.queued/slowBytesPerSecond) * time.Second
	limit := max(silenceMax+draining, 4*c.silence, c.limit)
	return silent, silent >= limit
}

// backOff doubles the timeout of the size class after a large transfer has timed out, so that requests eventually
// succeed however slow the link is.
func (t *transfer) backOff(silent time.Duration) {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	c := t.class()
	if t.isLarge() {
		c.limit = max(c.limit, 2*min(silent, time.Hour))
	}
}

// claimCopy reports whether the request should be sent again. If so, and the request is large, it deducts one from the
// resend budget (see creditMax). overtaken is true if the reason is that another request was much faster.
func (t *transfer) claimCopy() (claimed, overtaken bool) {
	l := t.link
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	c := t.class()
	// On a slow network, send buffers drain in bursts. So tolerate a pause that is as long as the transfer has been
	// sending so far.
	usual := max(resendMin, 2*c.silence, 2*t.silence, t.moved.Sub(t.began))
	if !t.isLarge() {
		return now.Sub(t.moved) >= usual, false
	}
	fastLink := now.Sub(t.began).Seconds()*l.speed >= overtakeFactor*float64(t.size())
	overtaken = fastLink && l.finished.After(t.began)
	idle := now.Sub(t.moved) >= usual && now.Sub(l.moved) >= resendMin
	if !idle && !overtaken {
		return false, false
	}
	c.repay(now, t.size())
	if c.debt > creditMax-1 {
		return false, false
	}
	c.debt++
	return true, overtaken
}

// repay lowers the debt by the credits that time has earned for requests of the given size; see creditMax.
func (c *sizeClass) repay(now time.Time, bytes int64) {
	secondsPerCopy := min(float64(bytes)/slowBytesPerSecond, resendMax.Seconds())
	earned := now.Sub(c.repaid).Seconds() / secondsPerCopy
	c.debt = max(c.debt-earned, 0)
	c.repaid = now
}

// refund returns n resends to the budget (see creditMax) after their request has completed.
func (t *transfer) refund(n int) {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	c := t.class()
	c.debt = max(c.debt-float64(n), 0)
}

// isMoving reports whether the transfer has made progress within the last silenceMax. Progress right after its start is
// ignored, because that may only have filled buffers.
func (t *transfer) isMoving() bool {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	return t.moved.Sub(t.began) >= resendMin && time.Since(t.moved) < silenceMax
}

func (t *transfer) movedSince(since time.Time) bool {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	return t.moved.After(since)
}
