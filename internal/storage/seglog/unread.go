package seglog

import (
	"context"
	"errors"
	"io"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// This file has the lookups with which a consumer's backlog is measured. They read batch headers where that suffices,
// and neither read ahead nor displace the cursors of consumers.

const (
	// runBatchesMax is the number of batches after which EachRun returns.
	runBatchesMax = 1024
	// runMillisMax is the time that a batch may span for its records to count as one run.
	runMillisMax = 1000
	// shortSegmentBytes is the size up to which reading a segment from its start is cheaper than opening its index.
	shortSegmentBytes = 4 << 10
)

// Run is a range of offsets that all have a record, with about the same timestamp.
type Run struct {
	First, Last   int64
	Timestamp     int64
	Transactional bool
}

// RunSearch selects the committed records in [From, To), without transaction markers.
type RunSearch struct {
	From, To int64
	// IsAborted reports whether a transactional batch is to be skipped.
	IsAborted func(batch.Header) (bool, error)
	// Visit receives the runs in order, until it returns false.
	Visit func(Run) (more bool)
}

// EachRun executes a search, and returns the offset up to which it has visited all runs. That is less than s.To if
// Visit has ended the search, or if it has passed runBatchesMax batches.
func (l *Log) EachRun(ctx context.Context, s RunSearch) (next int64, err error) {
	w := runWalk{RunSearch: s, next: s.From}
	err = l.guardRead("find unread records", s.From, func() error { return l.walkRuns(ctx, &w) })
	if errors.Is(err, errFound) {
		err = nil
	}
	return min(w.next, s.To), err
}

// runWalk is a running RunSearch. Its methods return errFound to end it early.
type runWalk struct {
	RunSearch
	next    int64
	batches int
}

func (l *Log) walkRuns(ctx context.Context, w *runWalk) error {
	for w.next < w.To {
		v, following, err := l.viewAt(w.next)
		if err != nil || v.s == nil {
			return err
		}
		v.request = ctx
		err = l.walkSegment(v, w)
		v.s.release()
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if following < 0 { // Compaction may have removed the records up to the end.
			following = w.To
		}
		w.next = max(w.next, following)
	}
	return nil
}

func (l *Log) walkSegment(v view, w *runWalk) error {
	if v.hint < 0 && v.limit <= shortSegmentBytes {
		v.hint = 0
	}
	pos, _, err := l.seek(v, w.next)
	if err != nil {
		return err
	}
	sc := logfile.NewScanner(v.reader(), pos, v.limit)
	defer sc.Close()
	for w.next < w.To {
		if w.batches == runBatchesMax {
			return errFound
		}
		w.batches++
		at := sc.Pos
		h, err := v.s.NextBatch(sc)
		if err == nil {
			err = w.visitBatch(v, at, h)
		}
		if err != nil {
			return err
		}
		w.next = max(w.next, h.LastOffset()+1)
	}
	return nil
}

func (w *runWalk) visitBatch(v view, at int64, h batch.Header) error {
	if h.Control() || h.RecordCount == 0 || h.BaseOffset >= w.To {
		return nil
	}
	if h.Transactional() {
		aborted, err := w.IsAborted(h)
		if aborted || err != nil {
			return err
		}
	}
	visit := func(first, last, timestamp int64) error {
		r := Run{
			First:         max(first, w.next),
			Last:          min(last, w.To-1),
			Timestamp:     timestamp,
			Transactional: h.Transactional(),
		}
		if r.First <= r.Last && !w.Visit(r) {
			return errFound
		}
		return nil
	}
	_, hasHorizon := h.DeleteHorizon() // It replaces the base timestamp.
	dense := h.RecordCount > h.LastOffsetDelta
	brief := h.LogAppendTime() || (!hasHorizon && h.MaxTimestamp-h.BaseTimestamp <= runMillisMax)
	if dense && brief {
		return visit(h.BaseOffset, h.LastOffset(), h.MaxTimestamp)
	}
	return eachRecord(v.reader(), at, h, func(r batch.Record) error { return visit(r.Offset, r.Offset, r.Timestamp) })
}

// Placement describes the segment that holds an offset.
type Placement struct {
	// ClosedBytes is the size of the segment, or 0 while it is active. Compaction and merging change it.
	ClosedBytes int64
	// Newest is its largest timestamp, as far as that is in memory.
	Newest int64
	// Trimmed is set if RetainInside applies to the segment, because the log starts inside it.
	Trimmed bool
	// BytesAfter is the size of the later segments. Retention deletes the segment when that reaches retention.bytes.
	// BytesPerOffset is the average of the whole log. Both are set only with that limit.
	BytesAfter, BytesPerOffset int64
}

// Place returns the Placement of an offset, without I/O.
func (l *Log) Place(offset int64) Placement {
	cfg := l.config()
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.findLocked(offset)
	s := l.mu.segments[i]
	p := Placement{Newest: batch.NoTimestamp}
	if s.timestampKnown || s.maxTimestamp.Timestamp > 0 {
		p.Newest = s.maxTimestamp.Timestamp
	}
	if s != l.activeLocked() {
		p.ClosedBytes = s.size
		p.Trimmed = !cfg.Compact && s.base < l.start.Load()
	} else if l.mu.tail != nil {
		p.Newest = l.mu.tail.Max.Timestamp
	}
	if cfg.RetentionBytes >= 0 {
		for _, later := range l.mu.segments[i+1:] {
			p.BytesAfter += later.size
		}
		p.BytesPerOffset = max(l.sizeLocked()/max(l.end.Load()-l.mu.segments[0].base, 1), 1)
	}
	return p
}

// Expiry returns the largest timestamp of the segment that holds a run, which may need I/O. byBatch is set if
// retention by time does not wait for it, because RetainInside applies.
func (l *Log) Expiry(ctx context.Context, r Run) (newest int64, byBatch bool, err error) {
	// For an idle log, viewMax would load the state for appends, and the janitor would then write both indexes again.
	at := l.Place(r.First)
	if at.ClosedBytes == 0 && at.Newest != batch.NoTimestamp {
		return at.Newest, false, nil
	}
	v, following, err := l.viewAt(r.First)
	if err != nil || v.s == nil {
		return r.Timestamp, false, err
	}
	defer v.s.release()
	v.request = ctx
	m, err := l.viewMax(v)
	cfg := l.config()
	wide := !cfg.Compact && cfg.SegmentMillis > 0 && m.Timestamp-r.Timestamp > cfg.SegmentMillis
	return m.Timestamp, following >= 0 && (wide || v.s.isMarkedMerged()), err
}

// RetentionObserver is called before retention deletes the offsets in [from, to), which it may still read. Its result
// is called if they have been deleted.
type RetentionObserver func(from, to int64) (deleted func())

// ObserveRetention replaces the observer of Retain and RetainInside. nil removes it.
func (l *Log) ObserveRetention(o RetentionObserver) { l.observer.Store(&o) }

// trimByRetention is like trimTo, but notifies the observer.
func (l *Log) trimByRetention(start int64) (deletedSegments int, err error) {
	observe := l.observer.Load()
	from := l.start.Load()
	if observe == nil || *observe == nil || start <= from {
		return l.trimTo(start)
	}
	deleted := (*observe)(from, start)
	deletedSegments, err = l.trimTo(start)
	if err == nil {
		deleted()
	}
	return deletedSegments, err
}
