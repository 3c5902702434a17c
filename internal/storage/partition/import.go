package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// errNotReadOnly rejects an import into a partition that clients may write.
var errNotReadOnly = errors.New("cannot copy into a partition that is open for writes")

// ErrRemovalHeld rejects a move of the log start that would delete records.
var ErrRemovalHeld = errors.New("the source has deleted records, but removal is held here; see log.removal.hold")

// importing loads the partition, and calls fn with imports locked.
func (p *Partition) importing(ctx context.Context, fn func(l *seglog.Log) error) error {
	l, err := p.open(ctx)
	if err != nil {
		return err
	}
	p.imports.Lock()
	defer p.imports.Unlock()
	if err := p.importable(l); err != nil {
		return err
	}
	return fn(l)
}

func (p *Partition) importable(l *seglog.Log) error {
	switch {
	case p.log.Load() != l:
		return ErrDeleted
	case !p.readOnly():
		return fmt.Errorf("%s: %w", p.Dir(), errNotReadOnly)
	}
	return nil
}

// Import appends batches of another cluster unchanged, and updates the entries of their producers as a replay would.
// The batches must come from batch.Parse, and ascend from the end of the log; holes are allowed. None of the topic's
// rules apply to them. sourceEnd is the source's high watermark, a hint up to where more holes may follow.
//
// Like all methods that import, it fails unless the partition is read-only. It may wait for space in the overlay. It
// starts a commit without waiting for it; the ticket covers the whole log. After an error, a prefix of the batches is
// appended.
func (p *Partition) Import(ctx context.Context, batches []batch.Batch, sourceEnd int64) (t seglog.Ticket, err error) {
	err = p.importing(ctx, func(l *seglog.Log) error {
		err := p.importBatches(ctx, l, batches, sourceEnd)
		t = l.PendingTicket()
		return err
	})
	return t, err
}

// pinned is the producer of a batch that is about to be imported.
type pinned struct {
	pin     pidstore.Pin
	in      producer.Incoming
	tracked bool // the batch changes an entry
}

func (p *Partition) importBatches(ctx context.Context, l *seglog.Log, batches []batch.Batch, sourceEnd int64) error {
	pins := make([]pinned, min(len(batches), seglog.ImportBatchesMax))
	for len(batches) > 0 {
		// On a full disk, a lookup could wait for appends that cannot become durable.
		if err := cmp.Or(ctx.Err(), p.o.Logs.Writable()); err != nil {
			return err
		}
		if err := p.pin(ctx, batches[0], &pins[0]); err != nil {
			return err
		}
		// A holder of pins must not wait for more. After any error here, the next round starts with that batch.
		n := 1
		limit := min(len(batches), len(pins))
		for ; n < limit; n++ {
			if err := p.pin(ended, batches[n], &pins[n]); err != nil {
				break
			}
		}
		err := p.importPinned(l, batches[:n], pins, sourceEnd)
		for i := range n {
			p.prod.Release(&pins[i].pin)
		}
		if err != nil {
			return err
		}
		if n < limit {
			l.RequestSync() // Only a commit frees space in the overlay.
		}
		batches = batches[n:]
	}
	return nil
}

func (p *Partition) pin(ctx context.Context, b batch.Batch, to *pinned) (err error) {
	h := b.Header()
	if to.in, to.tracked, err = incoming(b); err != nil {
		return fmt.Errorf("%s: batch at offset %d: %w", p.Dir(), h.BaseOffset, err)
	}
	if to.tracked {
		to.pin, err = p.prod.LookupImported(ctx, h.ProducerID)
		to.pin.Bytes = int32(b.Size())
	}
	return err
}

func (p *Partition) importPinned(l *seglog.Log, batches []batch.Batch, pins []pinned, sourceEnd int64) error {
	p.appendMu.Lock()
	defer p.appendMu.Unlock()
	if err := p.importable(l); err != nil {
		return err
	}
	return l.Import(batches, sourceEnd, func(i int) {
		p.traffic.countAppended(batches[i].Header())
		if one := &pins[i]; one.tracked {
			if one.in.Transactional {
				p.transacts.Store(true)
			}
			p.prod.Imported(&one.pin, one.in, producer.StoredOf(batches[i].Header()))
		}
	})
}

// ImportEnd records that the source has no batch between the end of the log and end. It appends an empty batch without
// a producer at the last of these offsets, so that consumers reach the end. The ticket is as for Import.
func (p *Partition) ImportEnd(ctx context.Context, end int64) (t seglog.Ticket, err error) {
	err = p.importing(ctx, func(l *seglog.Log) error {
		err := p.importEnd(ctx, l, end)
		t = l.PendingTicket()
		return err
	})
	return t, err
}

func (p *Partition) importEnd(ctx context.Context, l *seglog.Log, end int64) error {
	if end <= l.End() {
		return nil
	}
	b, err := batch.Parse(batch.AppendEmpty(nil, batch.Header{
		BaseOffset:    end - 1,
		LeaderEpoch:   l.LatestEpoch(),
		MaxTimestamp:  batch.NoTimestamp,
		ProducerID:    batch.NoProducerID,
		ProducerEpoch: -1,
		BaseSequence:  batch.NoSequence,
	}))
	if err != nil {
		return err
	}
	return p.importBatches(ctx, l, []batch.Batch{b}, end)
}

// ImportStart durably raises the log start to the source's. start may be inside an imported batch, or above the end of
// the log, which then moves there too. After an error or a crash, call it again if the log start is still below start.
func (p *Partition) ImportStart(ctx context.Context, start int64) error {
	return p.ImportStartInside(ctx, start, start)
}

// ImportStartInside is like ImportStart, just after the import of the batch at base, whose first records the source had
// already deleted. A hold does not keep those, unless the log has older records.
func (p *Partition) ImportStartInside(ctx context.Context, base, start int64) error {
	return p.importing(ctx, func(l *seglog.Log) error {
		if start <= l.Start() {
			return nil
		}
		if err := p.checkRemovable(ctx, l, min(base, l.End())); err != nil {
			return err
		}
		// The end moves first, so that this is an ordinary deletion to recovery and to the producers' checkpoint.
		if err := p.importEnd(ctx, l, start); err != nil {
			return err
		}
		if err := p.awaitApplied(ctx, l); err != nil {
			return err
		}
		// The source may have deleted markers that were never copied. Their transactions end below start-1. They must
		// be closed after their records are hidden, but while a crash still makes the caller repeat this call.
		if err := p.closeTransactionsBelow(ctx, l, start-1); err != nil {
			return err
		}
		return p.deleteBelow(l, start)
	})
}

// checkRemovable returns ErrRemovalHeld if a hold keeps a batch below end. It does not keep the batches of importEnd,
// or a move of the log start that was interrupted could not be repeated.
func (p *Partition) checkRemovable(ctx context.Context, l *seglog.Log, end int64) error {
	if !p.settings.Load().HoldRemoval {
		return nil
	}
	for next := l.Start(); next < end; {
		data, err := l.ReadContext(ctx, nil, next, batch.HeaderSize, false)
		if err != nil {
			return err
		}
		if len(data) == 0 { // The batch has records, or is not committed yet.
			return ErrRemovalHeld
		}
		h, err := batch.DecodeHeader(data)
		if err != nil {
			return err
		}
		if h.RecordCount > 0 || h.HasProducer() {
			return ErrRemovalHeld
		}
		next = h.LastOffset() + 1
	}
	return nil
}

func (p *Partition) deleteBelow(l *seglog.Log, offset int64) error {
	start, err := l.DeleteRecords(offset)
	if err == nil {
		p.prod.LogStartMoved(start)
	}
	return err
}

// awaitApplied waits until all batches are durable, and their entries are in the cold store.
func (p *Partition) awaitApplied(ctx context.Context, l *seglog.Log) error {
	end := l.End()
	if !l.CatchUp(ctx) || l.Committed() < end {
		return fmt.Errorf("%s: %w", p.Dir(), cmp.Or(p.o.Logs.Writable(), ErrUncommitted))
	}
	return p.prod.AwaitApplied(ctx, end)
}

// HighestProducerID returns the highest producer id that the partition knows, or -1. It ignores ids that are too large
// for this cluster ever to issue.
func (p *Partition) HighestProducerID(ctx context.Context) (int64, error) {
	l, err := p.open(ctx)
	if err == nil {
		err = p.awaitApplied(ctx, l)
	}
	if err != nil {
		return -1, err
	}
	return p.prod.HighestID()
}

// WasImported reports whether the batch at offset is known to have been copied from another cluster.
func (p *Partition) WasImported(ctx context.Context, offset int64) (bool, error) {
	epoch, err := p.EpochAt(ctx, offset)
	return epoch >= 0 && epoch < p.epochBase.Load(), err
}

// RaiseEpochs replaces Options.LeaderEpoch and EpochBase, so that a copy can continue with higher epochs of its source.
// The partition must have only copied batches.
func (p *Partition) RaiseEpochs(leader, base int32) {
	p.load.Lock() // A load that ends now sets the epochs of its log under this lock.
	defer p.load.Unlock()
	p.leaderEpoch.Store(leader)
	p.epochBase.Store(base)
	if l := p.log.Load(); l != nil {
		l.SetEpochs(leader, base)
	}
}
