package pidstore

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/producer"
)

// This file supports partitions that are copied from another cluster. Their batches are folded without a check, as in a
// replay, but take the path of appends through the overlay and the applier.

// Tracks reports whether a batch in a log changes the entry of its producer.
func Tracks(pid int64, in producer.Incoming) bool {
	if pid < 0 || pid > pidMax || in.Epoch < 0 {
		return false
	}
	return in.Transactional || (in.Marker == producer.NoMarker && in.BaseSequence >= 0 && in.LastSequence >= 0)
}

// LookupImported is like Lookup, for the id of another cluster. It needs no read for an id above all that have left
// memory. A caller that already holds pins must pass a context that is done, so that the call fails instead of waiting.
func (p *Partition) LookupImported(ctx context.Context, pid int64) (Pin, error) {
	p.copied.Store(true)
	return p.Lookup(ctx, pid)
}

// Imported replaces Check, Begin and Applied for a copied batch. Call it under the lock that serializes the partition's
// appends, after the batch is written and before it can be committed.
func (p *Partition) Imported(pin *Pin, in producer.Incoming, stored producer.Stored) {
	p.startAppending(pin)
	if in.Transactional && in.Marker == producer.NoMarker {
		p.Begin(pin, stored.BaseOffset)
	}
	p.Applied(pin, in, stored)
}

// AwaitApplied waits until the cold store has the entries of all batches below end, though not necessarily on disk.
func (p *Partition) AwaitApplied(ctx context.Context, end int64) error {
	deadline := time.NewTimer(trimWaitMax)
	defer deadline.Stop()
	for {
		// Get the channel before reading the position, so that progress in between is not missed.
		progress := p.s.applier.progress.wait()
		written, ready := p.urge(end)
		switch {
		case p.dropped.Load():
			return fmt.Errorf("%s: %w", p.name(), ErrDropped)
		case written >= end:
			return nil
		case ready < end:
			p.s.syncLog(p.num)
		}
		select {
		case <-progress:
		case <-deadline.C:
			return fmt.Errorf("%s: producer state reached offset %d of %d: %w",
				p.name(), written, end, context.DeadlineExceeded)
		case <-ctx.Done():
			return ctx.Err()
		case <-p.s.fatal.ch:
			return p.s.failed()
		}
	}
}

// HighestID returns the highest producer id in the cold store that this cluster could ever issue, or -1.
func (p *Partition) HighestID() (int64, error) {
	pid, found, err := p.s.cold.MaxKey(p.num, issuableMax)
	if err != nil {
		return -1, fmt.Errorf("%s: %w: %w", p.name(), ErrColdRead, err)
	}
	if !found {
		return -1, nil
	}
	return max(pid, -1), nil
}

// OpenOffsets returns the first offsets of the oldest open transactions in the cold store, up to limit, in order.
func (p *Partition) OpenOffsets(limit int) ([]int64, error) {
	open, _, err := p.readOpen(0, limit)
	return open, err
}

// EachOpen calls fn for each entry in the cold store that has an open transaction. It reads all of the partition's
// entries, in bounded memory. fn may change the cold store.
func (p *Partition) EachOpen(ctx context.Context, fn func(pid int64, e *producer.Entry) error) error {
	var open []fold
	for from, more := int64(0), true; more; open = open[:0] {
		err := ctx.Err()
		if err != nil {
			return err
		}
		from, more, err = p.s.cold.Scan(p.num, from, sweepChunk, func(pid int64, val []byte) error {
			f := fold{pid: pid}
			err := producer.Decode(val, &f.entry)
			if f.entry.Txn.Open {
				open = append(open, f)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w: %w", p.name(), ErrColdRead, err)
		}
		// fn runs outside the scan, because it may change the cold store.
		for i := range open {
			if err := fn(open[i].pid, &open[i].entry); err != nil {
				return err
			}
		}
	}
	return nil
}

// CloseDeleted closes, without a marker, the open transactions whose batches are all below the log start. The cold
// store must be up to date with the end of the log, and nothing may be appended during the call. The change is durable
// only after FlushForgotten.
func (p *Partition) CloseDeleted(ctx context.Context) error {
	return p.EachOpen(ctx, func(pid int64, e *producer.Entry) error {
		if e.Txn.End > p.logStart.Load() {
			return nil
		}
		return p.s.applier.do(func(b *coldstate.Batch) error { return p.closeOpen(b, pid, e) })
	})
}

// closeOpen runs on the applier's goroutine.
func (p *Partition) closeOpen(b *coldstate.Batch, pid int64, e *producer.Entry) error {
	if p.dropped.Load() {
		return nil
	}
	putOpen(b, p.num, e.Txn.OpenAt(), 0)
	e.Txn.Open = false
	b.Put(p.num, pid, e.Encode(nil))
	if err := p.s.applier.commitBatch(b); err != nil {
		return err
	}
	p.left(pid)
	p.s.removeFromMemory(p, pid)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.txnsLocked().cancel(e.Txn.First)
	return nil
}
