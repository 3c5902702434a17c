package lag

import (
	"context"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

const (
	// sendWeightMax is the weight of deletions after which a call takes no more.
	sendWeightMax = 2000
	// sendPause lets the deletions of a retention check share calls.
	sendPause = 50 * time.Millisecond
	// A call that has certainly not arrived is retried every resendPause, up to resendsMax times, which covers
	// a takeover.
	resendPause = time.Second
	resendsMax  = 120
)

// Outbox sends deletions to the trackers of other homes, each at most once. An unavailable home delays no other.
type Outbox struct {
	// Send makes one call to a home. It reports whether that may be repeated, because it has certainly not arrived.
	Send func(ctx context.Context, to uint64, deletions []*Deletion) (retry bool)

	mu      sync.Mutex
	queues  map[uint64]*sendQueue // Each has a running goroutine.
	running sync.WaitGroup
}

type sendQueue struct {
	deletions []*Deletion
	weight    int
}

// Add queues a deletion for a home, unless too many wait. ctx ends the sending, and must be the same in all calls.
func (o *Outbox) Add(ctx context.Context, to uint64, d *Deletion) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queues == nil {
		o.queues = map[uint64]*sendQueue{}
	}
	q := o.queues[to]
	if q == nil {
		q = &sendQueue{}
		o.queues[to] = q
		o.running.Go(func() { o.drain(ctx, to) })
	}
	if q.weight < pendingWeightMax {
		q.deletions = append(q.deletions, d)
		q.weight += d.weight()
	}
}

// Wait returns when all sending has ended. It must not be called concurrently with Add.
func (o *Outbox) Wait() { o.running.Wait() }

// drain sends the deletions for one home, until its queue is empty.
func (o *Outbox) drain(ctx context.Context, to uint64) {
	for batch := o.take(to); len(batch) > 0; batch = o.take(to) {
		for range resendsMax {
			retry := o.Send(ctx, to, batch)
			if !retry || !timing.Sleep(ctx, resendPause) {
				break
			}
		}
		timing.Sleep(ctx, sendPause)
	}
}

// take returns the deletions for the next call. If there are none, it removes the queue.
func (o *Outbox) take(to uint64) []*Deletion {
	o.mu.Lock()
	defer o.mu.Unlock()
	q := o.queues[to]
	n := 0
	weight := 0
	for ; n < len(q.deletions) && weight < sendWeightMax; n++ {
		weight += q.deletions[n].weight()
	}
	if n == 0 {
		delete(o.queues, to)
	}
	batch := q.deletions[:n:n]
	q.deletions = q.deletions[n:]
	q.weight -= weight
	return batch
}
