package statelog

import (
	"context"
	"fmt"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// Replay brings the cold store up to date with a partition's log. It calls fold for each record batch after the
// checkpoint. fold must add the batch's changes to b, which the caller owns.
//
// The log can end before the checkpoint if the disk lost synced data, or if an older version did not wait for fsync.
// New records will then reuse the offsets of the lost ones. In that case, Replay first calls forget with the log's end
// offset, and then replays the whole log. forget must remove the cold store entries that the replay would not
// overwrite.
func (h *Host[S]) Replay(
	ctx context.Context, p *partition.Partition, b *coldstate.Batch,
	fold func(batch.Batch) error, forget func(end int64) error,
) error {
	num := p.Num()
	check, known, err := h.opts.Store.Checkpoint(num)
	if err != nil {
		return err
	}
	flushed, _, err := h.opts.Store.FlushedCheckpoint(num)
	if err != nil {
		return err
	}
	p.SetTombstoneBound(func() int64 { return h.opts.Store.FlushedUpTo(num) })
	state, err := p.State(ctx)
	if err != nil {
		return err
	}
	end := state.HighWatermark
	from := max(check.Offset, state.LogStart)
	ahead := max(check.Offset, flushed.Offset) > end
	if from > end {
		h.opts.Logger.Warn("the log of "+h.opts.What+" has lost its newest records; replaying the whole log",
			"partition", p.Dir(), "end", end, "known", check.Offset)
		p.RecordLoss(fmt.Sprintf("the log of %s ended at offset %d, although it had reached %d", h.opts.What, end, from))
		if err := forget(end); err != nil {
			return err
		}
		from = state.LogStart
		known = false
	}
	commit := func(position int64) error {
		b.SetCheckpoint(num, coldstate.Checkpoint{Offset: position})
		return b.Commit()
	}
	next, err := p.Walk(ctx, from, end, func(records batch.Batch) error {
		if err := fold(records); err != nil || b.Bytes() < h.opts.Store.BatchBytesMax() {
			return err
		}
		return commit(records.Header().LastOffset() + 1)
	})
	if err != nil {
		return err
	}
	if !known || next != from {
		if err := commit(next); err != nil {
			return err
		}
	}
	if ahead {
		// Persist the lowered checkpoint now. Otherwise a power loss could restore the old, higher one, and the next
		// replay would skip new records below it.
		return h.opts.Store.Flush()
	}
	return nil
}
