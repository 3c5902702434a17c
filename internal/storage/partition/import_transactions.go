package partition

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// abortsMax is the maximum number of transactions that AbortImported holds in memory.
const abortsMax = 4096

// OpenTransaction is a transaction that has batches in the log, but no marker yet.
type OpenTransaction struct {
	ProducerID       int64
	Epoch            int16
	CoordinatorEpoch int32 // of the producer's last marker, or 0
	First            int64 // offset of the first batch, which may be below the log start
}

// OpenTransactions returns up to limit transactions that are open at the end of a read-only partition, oldest first.
func (p *Partition) OpenTransactions(ctx context.Context, limit int) (open []OpenTransaction, err error) {
	l, err := p.open(ctx)
	if err != nil {
		return nil, err
	}
	p.imports.Lock()
	defer p.imports.Unlock()
	return p.openTransactions(ctx, l, limit)
}

func (p *Partition) openTransactions(ctx context.Context, l *seglog.Log, limit int) ([]OpenTransaction, error) {
	if !p.transacts.Load() || p.prod.Stable(l.Committed()) == l.End() {
		return nil, nil
	}
	if err := p.awaitApplied(ctx, l); err != nil {
		return nil, err
	}
	offsets, err := p.prod.OpenOffsets(limit)
	if err != nil || len(offsets) == 0 {
		return nil, err
	}
	open := make([]OpenTransaction, len(offsets))
	found := 0
	add := func(pid int64, e *producer.Entry) error {
		if i, listed := slices.BinarySearch(offsets, e.Txn.First); listed && e.Txn.Open {
			open[i] = OpenTransaction{
				ProducerID:       pid,
				Epoch:            e.Epoch,
				CoordinatorEpoch: e.Txn.CoordinatorEpoch,
				First:            e.Txn.First,
			}
			found++
		}
		return nil
	}
	// A transaction's first batch identifies its producer. If that batch is deleted, all entries must be searched.
	if offsets[0] < l.Start() {
		err = p.prod.EachOpen(ctx, add)
	} else {
		err = p.eachProducerAt(l, offsets, add)
	}
	if err != nil {
		return nil, err
	}
	if found != len(open) {
		return nil, fmt.Errorf("%s: found the producers of %d of %d open transactions", p.Dir(), found, len(open))
	}
	return open, nil
}

// eachProducerAt calls fn with the producer of the batch at each offset. The entry of an unknown producer is zero.
func (p *Partition) eachProducerAt(l *seglog.Log, offsets []int64, fn func(int64, *producer.Entry) error) (err error) {
	var data []byte
	for _, offset := range offsets {
		if data, err = l.Read(data[:0], offset, 0, true); err != nil {
			return err
		}
		h, err := batch.DecodeHeader(data)
		if err != nil {
			return fmt.Errorf("%s: batch at offset %d: %w", p.Dir(), offset, err)
		}
		e, _, _, err := p.prod.Remembered(h.ProducerID)
		if err == nil {
			err = fn(h.ProducerID, &e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// AbortImported ends a copy: it appends an abort marker, under this broker's leader epoch, for each open transaction.
// The markers take offsets that the source may have used, so nothing may be imported afterwards. If it returns no
// error, the whole log is durable.
func (p *Partition) AbortImported(ctx context.Context) (aborted int, err error) {
	err = p.importing(ctx, func(l *seglog.Log) error {
		if err := p.flushClosed(); err != nil {
			return err
		}
		for {
			open, err := p.openTransactions(ctx, l, abortsMax)
			if err != nil {
				return err
			}
			if len(open) == 0 {
				return p.awaitApplied(ctx, l)
			}
			end := l.End()
			err = p.abort(ctx, l, open)
			aborted += int(l.End() - end)
			if err != nil {
				return err
			}
		}
	})
	return aborted, err
}

func (p *Partition) abort(ctx context.Context, l *seglog.Log, open []OpenTransaction) error {
	markers := make([]batch.Batch, len(open))
	now := time.Now().UnixMilli()
	for i, t := range open {
		marker := batch.Marker{CoordinatorEpoch: t.CoordinatorEpoch}
		data, err := batch.BuildMarker(nil, t.ProducerID, t.Epoch, marker, now)
		if err == nil {
			markers[i], err = batch.Parse(data)
		}
		if err != nil {
			return err
		}
		markers[i].Patch(l.End()+int64(i), p.LeaderEpoch())
	}
	return p.importBatches(ctx, l, markers, 0)
}

// closeTransactionsBelow durably closes the open transactions that have no batch at or after offset. If there may be
// any, it first moves the log start to offset. A replay of the remaining log would not know them either. If one of them
// continues on the source, its next batch opens it again. The caller must have called awaitApplied.
func (p *Partition) closeTransactionsBelow(ctx context.Context, l *seglog.Log, offset int64) error {
	oldest, err := p.prod.OpenOffsets(1)
	if err != nil {
		return err
	}
	if len(oldest) > 0 && oldest[0] < offset {
		if err := p.deleteBelow(l, offset); err != nil {
			return err
		}
		p.imports.unflushed = true
		defer p.wake() // The last stable offset moves.
		if err := p.prod.CloseDeleted(ctx); err != nil {
			return err
		}
	}
	return p.flushClosed()
}

// flushClosed makes the changes of closeTransactionsBelow durable, including those of a call that failed.
func (p *Partition) flushClosed() error {
	if !p.imports.unflushed {
		return nil
	}
	err := p.prod.FlushForgotten()
	p.imports.unflushed = err != nil
	return err
}
