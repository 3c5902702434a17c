package partition

import (
	"context"
	"slices"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// In this file, transaction markers and the records of aborted transactions do not count as records.

const (
	// expirySearchMax is how long retention waits to find the last record that it is about to delete, and
	// expiryOffsetsMax is the length of the last range that it searches.
	expirySearchMax  = 2 * time.Second
	expiryOffsetsMax = 1 << 20
)

// Search is the result of a search for a consumer's next record: [From, Offset) has no record. With the previous
// result, Backlog reads nothing twice. The zero value is valid.
type Search struct {
	From, Offset int64
	// Found is set if there is a record at Offset. The remaining fields describe it.
	Found bool
	// Undecided is set if its transaction may still be aborted.
	Undecided bool
	// ByBatch and Newest are the results of seglog.Log.Expiry.
	ByBatch           bool
	Timestamp, Newest int64
	ClosedBytes       int64 // see seglog.Placement
}

// Backlog describes the records from a consumer's position on.
type Backlog struct {
	Start, End int64 // the log start and the high watermark
	// Next is incomplete if it has neither found a record, nor reached End.
	Next Search
	// Searched is set if the log was read.
	Searched bool
	// The remaining fields are set if Next has found a record. A retention of -1 does not apply.
	RetentionMillis, RetentionBytes int64
	BytesAfter, BytesPerOffset      int64 // see seglog.Placement
}

// Backlog describes the records from position on. It reads the log only if previous does not suffice, mayRead is set,
// and ctx is active. It returns ErrLoading instead of loading the partition. After other errors, the offsets are valid.
func (p *Partition) Backlog(ctx context.Context, position int64, previous Search, mayRead bool) (Backlog, error) {
	l := p.log.Load()
	if l == nil && p.untouched.Load() {
		return Backlog{}, nil
	}
	if l == nil {
		return Backlog{}, ErrLoading
	}
	s := p.state(l)
	b := Backlog{Start: s.LogStart, End: s.HighWatermark, Next: previous}
	from := max(position, s.LogStart)
	if !previous.applies(l, from, s) {
		b.Next = Search{From: from, Offset: from}
	}
	if !b.Next.Found && b.Next.Offset < b.End && mayRead && ctx.Err() == nil {
		b.Searched = true
		if err := p.search(ctx, l, &b.Next, s); err != nil {
			return b, err
		}
	}
	if !b.Next.Found {
		return b, nil
	}
	at := l.Place(b.Next.Offset)
	settings := p.Settings()
	b.Next.Newest = max(b.Next.Newest, at.Newest)
	b.Next.ByBatch = b.Next.ByBatch || at.Trimmed
	b.BytesAfter = at.BytesAfter
	b.BytesPerOffset = at.BytesPerOffset
	b.RetentionMillis = settings.Log.RetentionMillis
	b.RetentionBytes = settings.Log.RetentionBytes
	if settings.ReadOnly || settings.HoldRemoval { // Retention deletes nothing; see RetainObserved.
		b.RetentionMillis = -1
		b.RetentionBytes = -1
	}
	return b, nil
}

// applies reports whether the result is still valid for a search that starts at from.
func (r *Search) applies(l *seglog.Log, from int64, s State) bool {
	switch {
	case from < r.From, from > r.Offset, r.Offset > s.HighWatermark:
		return false
	case !r.Found:
		return true
	case r.Undecided && s.Stable > r.Offset:
		return false
	}
	return l.Place(r.Offset).ClosedBytes == r.ClosedBytes
}

// search continues a search. s must have been read before, so that every transaction that it shows as decided is.
func (p *Partition) search(ctx context.Context, l *seglog.Log, r *Search, s State) error {
	var first *seglog.Run
	next, err := l.EachRun(ctx, seglog.RunSearch{
		From:      r.Offset,
		To:        s.HighWatermark,
		IsAborted: p.isAborted,
		Visit: func(run seglog.Run) bool {
			first = &run
			return false
		},
	})
	r.Offset = next
	if first == nil || err != nil {
		return err
	}
	closedBytes := l.Place(first.First).ClosedBytes
	newest, byBatch, err := l.Expiry(ctx, *first)
	if err != nil {
		return err
	}
	*r = Search{
		From:        r.From,
		Offset:      first.First,
		Found:       true,
		Undecided:   first.Transactional && first.First >= s.Stable,
		ByBatch:     byBatch,
		Timestamp:   first.Timestamp,
		Newest:      newest,
		ClosedBytes: closedBytes,
	}
	return nil
}

func (p *Partition) isAborted(h batch.Header) (bool, error) {
	aborted, err := p.prod.Aborted(h.BaseOffset, h.BaseOffset+1)
	return slices.ContainsFunc(aborted, func(a pidstore.Aborted) bool { return a.PID == h.ProducerID }), err
}

// RetainObserved is like Retain, but notifies observe of the records that it deletes. The range ends after the last
// record, so that a consumer that has stopped before a transaction marker loses nothing. Calls must not overlap.
func (p *Partition) RetainObserved(
	ctx context.Context, now time.Time, observe seglog.RetentionObserver,
) (deletedSegments int, err error) {
	if p.readOnly() || p.Settings().HoldRemoval {
		return 0, nil
	}
	l, err := p.open(ctx)
	if err != nil {
		return 0, err
	}
	l.ObserveRetention(func(from, to int64) func() {
		to = p.endOfRecords(ctx, l, from, to)
		if to == from {
			return func() {}
		}
		return observe(from, to)
	})
	defer l.ObserveRetention(nil)
	return p.Retain(ctx, now)
}

// endOfRecords returns the offset after the last record in [from, to), or from. It searches backwards in ranges of
// doubling length. Offsets that it cannot read count as records.
func (p *Partition) endOfRecords(ctx context.Context, l *seglog.Log, from, to int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, expirySearchMax)
	defer cancel()
	for length := int64(2); to > from && length <= expiryOffsetsMax; length *= 2 {
		start := max(to-length, from)
		end := int64(0)
		next, err := l.EachRun(ctx, seglog.RunSearch{
			From:      start,
			To:        to,
			IsAborted: p.isAborted,
			Visit: func(run seglog.Run) bool {
				end = run.Last + 1
				return true
			},
		})
		if err != nil || next < to {
			return to
		}
		if end > 0 {
			return end
		}
		to = start
	}
	return to
}
