package partition

import (
	"context"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// This file has the queries with which the transaction coordinator matches an open transaction to its decisions.

const (
	// markerSearchBytesMax is the amount of log after which MarkerBefore starts no further read.
	markerSearchBytesMax = 256 << 20
	// markerSearchFirstOffsets is the number of offsets that the first read of MarkerBefore covers.
	markerSearchFirstOffsets = 16
)

// ProducerEntry returns the state of a producer at the end of the log. It is zero for an unknown producer.
func (p *Partition) ProducerEntry(ctx context.Context, pid int64) (producer.Entry, error) {
	l, err := p.open(ctx)
	if err != nil {
		return producer.Entry{}, err
	}
	if err := p.awaitApplied(ctx, l); err != nil {
		return producer.Entry{}, err
	}
	e, _, _, err := p.prod.Remembered(pid) // An idle producer is returned like any other.
	return e, err
}

// MarkerBefore returns the timestamp of the marker that ended the producer's previous transaction on the partition.
// found is false if there was none, or if it is deleted or too far back.
func (p *Partition) MarkerBefore(ctx context.Context, t OpenTransaction) (millis int64, found bool, err error) {
	l, err := p.open(ctx)
	if err != nil {
		return 0, false, err
	}
	e, _, _, err := p.prod.Remembered(t.ProducerID)
	if err != nil || !e.Txn.Marked {
		return 0, false, err
	}
	// Walk reads only forwards. So the search steps backwards in ranges of doubling length, and keeps the last match in
	// a range, which is the nearest to the transaction.
	var bytesRead int64
	end := t.First
	length := int64(markerSearchFirstOffsets)
	for end > l.Start() && bytesRead < markerSearchBytesMax {
		from := max(end-length, l.Start())
		_, err = p.Walk(ctx, from, end, func(b batch.Batch) error {
			h := b.Header()
			bytesRead += int64(b.Size())
			if h.Control() && h.ProducerID == t.ProducerID && h.BaseOffset < t.First {
				millis = h.MaxTimestamp
				found = true
			}
			return nil
		})
		if found || err != nil {
			break
		}
		end = from
		length *= 2
	}
	return millis, found, err
}

// FirstBatch returns the header of a transaction's first batch. found is false if that is deleted.
func (p *Partition) FirstBatch(ctx context.Context, t OpenTransaction) (h batch.Header, found bool, err error) {
	l, err := p.open(ctx)
	if err != nil || t.First < l.Start() {
		return h, false, err
	}
	h, err = headerAt(l, t.First)
	return h, err == nil, err
}

// SpansLeaders reports whether the first and the last batch of a transaction have different leader epochs. It also
// returns true if the first is deleted.
func (p *Partition) SpansLeaders(ctx context.Context, t OpenTransaction) (bool, error) {
	l, err := p.open(ctx)
	if err != nil || t.First < l.Start() {
		return true, err
	}
	e, err := p.ProducerEntry(ctx, t.ProducerID)
	if err != nil {
		return true, err
	}
	first, err := headerAt(l, t.First)
	if err != nil {
		return true, err
	}
	last, err := headerAt(l, e.Txn.End-1)
	if err != nil {
		return true, err
	}
	return first.LeaderEpoch != last.LeaderEpoch, nil
}

// headerAt returns the header of the batch that contains offset.
func headerAt(l *seglog.Log, offset int64) (batch.Header, error) {
	const ( // Together, they select exactly one batch.
		bytesMax   = 0
		atLeastOne = true
	)
	data, err := l.Read(nil, offset, bytesMax, atLeastOne)
	if err != nil {
		return batch.Header{}, err
	}
	return batch.DecodeHeader(data)
}
