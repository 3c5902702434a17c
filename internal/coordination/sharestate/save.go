package sharestate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/coordination/statelog"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// pendingBytesMax limits the size of the appended states that are not in the cold store yet.
const pendingBytesMax = 16 << 20

// Receipt stands for the appended state that a result depends on. The zero Receipt is complete.
type Receipt struct {
	// Appended reports that this very call has appended the state. A successful Wait then also proves that the broker
	// still owned the volume after the call.
	Appended bool
	ticket   seglog.Ticket
}

// Wait waits until the state is durable. Appends do not request a sync themselves, so a caller that collects the
// receipts of all its partitions first needs only one.
func (r Receipt) Wait(ctx context.Context) error {
	if err := AwaitDurable(ctx, r.ticket); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

// AwaitDurable requests a sync for an append, and waits for its result.
func AwaitDurable(ctx context.Context, t seglog.Ticket) error {
	select {
	case <-t.Done():
	default:
		t.Hurry()
		select {
		case <-t.Done():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return t.Err()
}

// write is a state that is in the log and not yet in the cold store.
type write struct {
	statelog.Record
	queue *Queue
	value []byte // nil deletes the state
}

func (w *write) applied(bool) {
	w.queue.users--
	w.queue.settleLocked()
}

// saveLocked appends the state if it has changed. Otherwise it returns the receipt of the last append, because a
// repeated request must not succeed before the original one is durable.
func (q *Queue) saveLocked() (Receipt, error) {
	m := q.manager
	if !q.dirty {
		return q.last, nil
	}
	if m.writes.Bytes() >= pendingBytesMax {
		return Receipt{}, fmt.Errorf("%w: too many changes are waiting for the disk", ErrUnavailable)
	}
	w := &write{queue: q}
	now := time.Now()
	if q.state != nil {
		w.value = q.state.Encode()
	}
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	records := []batch.Record{{Timestamp: now.UnixMilli(), Key: []byte(q.group), Value: w.value}}
	o := partition.AppendOptions{AcksAll: true, Now: now, AnySize: true}
	switch err := m.writes.AppendLocked(m.ctx, &q.shard.Shard, h, records, o, w); {
	case errors.Is(err, partition.ErrDeleted):
		return Receipt{}, ErrGone
	case err != nil:
		if !errors.Is(err, seglog.ErrDiskFull) && m.ctx.Err() == nil { // seglog already reports a full disk
			m.opts.Logger.Warn("failed to append the state of a share partition; will retry",
				"group", q.group, "topic", q.partition.Topic(), "partition", q.partition.Index(), "error", err)
		}
		return Receipt{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	q.users++
	q.dirty = false
	q.last = Receipt{ticket: w.Ticket}
	if q.started == nil {
		q.started = new(q.last)
	}
	return Receipt{Appended: true, ticket: w.Ticket}, nil
}
