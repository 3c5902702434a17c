package broker

import (
	"context"
	"time"

	"ottla/internal/coordination/sharestate"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// poll repeats attempt until the response is complete. The request keeps its place among the waiters of each share
// partition until it closes them.
func (f *shareFetch) poll(ctx context.Context) {
	for _, p := range f.wanted {
		if p.queue != nil {
			p.queue.Watch(f.waiter)
		}
	}
	timer := time.NewTimer(time.Until(f.deadline))
	defer timer.Stop()
	last := false
	for !f.attempt(ctx, last) {
		// Draining and cancellation need not set last, because attempt checks them itself.
		select {
		case <-f.waiter.C:
		case <-f.request.Session.Draining:
		case <-ctx.Done():
		case <-visitOf(f.request).homeRemoved():
			last = true
		case <-timer.C:
			last = true
		}
		f.polled = true
	}
}

// measure updates the positions of the partitions, and returns the size of their available records. It counts only as
// far as min_bytes requires, and at least one byte for each partition that may have records.
func (f *shareFetch) measure(ctx context.Context) (bytes int64) {
	for _, p := range f.wanted {
		if p.home != nil && p.home.removed.Load() {
			f.fail(p, sharestate.ErrGone)
			p.moved = true
		}
		if p.queue == nil {
			continue
		}
		var err error
		p.position, err = p.queue.Position(ctx)
		if err != nil {
			f.fail(p, err)
		} else if p.position.Available() {
			bytes += p.backlog.measure(ctx, p.partition, p.position, f.bytesMin-bytes)
		}
	}
	return bytes
}

// pendingSize is the size of the batches that hold the offsets in [from, next). A waiting request keeps it, so that it
// reads each batch only once.
type pendingSize struct{ from, next, bytes int64 }

// measure returns the size of the batches at a position, or at least needed if they are that large.
func (b *pendingSize) measure(ctx context.Context, p *partition.Partition, at sharestate.Position, needed int64) int64 {
	if needed <= 1 {
		return 1
	}
	if b.from != at.From {
		*b = pendingSize{from: at.From, next: at.From}
	}
	var buffer []byte
	for b.bytes < needed && b.next < at.To {
		r, err := p.Read(ctx, buffer[:0], b.next, int(min(needed-b.bytes, scratchBytesMax)), true)
		buffer = r.Data
		if err != nil || len(buffer) == 0 {
			return needed // Acquire reports the error, or skips the gap.
		}
		for data := buffer; len(data) > 0 && b.next < at.To; {
			h, err := batch.DecodeHeader(data)
			if err != nil {
				return needed
			}
			b.next = h.LastOffset() + 1
			b.bytes += h.Size()
			data = data[h.Size():]
		}
	}
	return b.bytes
}
