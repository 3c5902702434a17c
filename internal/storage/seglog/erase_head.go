package seglog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// DeleteRecords and RetainInside can move the log start into the first segment, the head. Erasure then closes that
// segment, and replaces it as compaction does. The copy lacks the records below the log start, and has the same base.
//
// Batches below the log start are omitted. Their effect on producers and transactions has been durable in the cold
// store since BeforeTrim, and recovery already skips them. A batch that straddles the log start keeps its offsets and
// its producer's sequence numbers.

// largeHeadBytes is the size above which only one segment is rewritten at a time.
const largeHeadBytes = 8 << 20

// errNothingDeleted ends the copy of a segment that has no record below the log start.
var errNothingDeleted = errors.New("seglog: nothing to erase")

// eraseHead drops or rewrites the first segment. The caller holds cleanMu.
func (l *Log) eraseHead(ctx context.Context, began time.Time) error {
	todo, end, err := l.closeHead()
	if err != nil || todo.head == nil {
		return err
	}
	defer todo.head.release()
	err = l.guard("erase", 0, func() error { return l.rewriteHead(ctx, todo.head, todo.start, end) })
	switch {
	case errors.Is(err, errStale):
		return nil // the whole segment was dropped in the meantime
	case err != nil && !errors.Is(err, errNothingDeleted):
		return err
	}
	return l.writeMark(logfile.ErasedMark{Offset: todo.start, Time: began}, todo.marks)
}

// closeHead closes the first segment if it has deleted records, and drops it if it has no others. If todo.head is not
// nil, it must be rewritten: the caller gets a reference to it, and end is the base of the next segment.
func (l *Log) closeHead() (todo erasure, end int64, err error) {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if todo, err = l.findErasureLocked(); err != nil || todo.head == nil {
		return todo, 0, err
	}
	if err := l.closeSegment(todo.head); err != nil {
		return todo, 0, err
	}
	if todo.emptied {
		if err := l.dropBelowStart(); err != nil {
			return todo, 0, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	todo.head = l.mu.segments[0]
	if todo.head.base >= todo.start {
		return erasure{}, 0, nil
	}
	todo.head.acquireLocked()
	return todo, l.segmentEndLocked(0), nil
}

// closeSegment starts a new segment if s is the active one.
func (l *Log) closeSegment(s *segment) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.mu.Lock()
	active := l.activeLocked() == s
	l.mu.Unlock()
	if !active {
		return nil
	}
	if err := l.cleanStopped(); err != nil {
		return err
	}
	_, _, err := l.rollLocked(time.Now())
	return err
}

// rewriteHead replaces the closed segment s, whose offsets end before end, with its records from start on.
func (l *Log) rewriteHead(ctx context.Context, s *segment, start, end int64) error {
	if s.size > largeHeadBytes {
		l.store.eraser.large.Lock()
		defer l.store.eraser.large.Unlock()
	}
	c := &cleaning{l: l, ctx: ctx, cfg: l.config()}
	group := []*segment{s}
	if err := c.roomFor(group); err != nil {
		return err
	}
	if _, err := s.handle(false); err != nil { // its readers need the open file after the swap
		return err
	}
	copier, err := l.newHeadCopier(s, start, end)
	if err != nil {
		return err
	}
	w, err := c.newWriter(s.base)
	if err != nil {
		return err
	}
	err = c.eachBatch(s, func(b batch.Batch) error { return copier.copy(b, w) })
	if err == nil {
		err = w.finish()
	}
	if err == nil {
		err = l.releasePositions(start, end)
	}
	if err != nil {
		l.removeCleaned(w.f, s.base)
		return err
	}
	return c.replace(group, w)
}

// releasePositions ensures that neither the journal nor the caller's checkpoint will refer to a byte position before
// the offset end, and allows the gap that a rewrite leaves below start.
func (l *Log) releasePositions(start, end int64) error {
	if l.durable.Load() < end {
		if err := l.sync(); err != nil {
			return err
		}
	}
	if err := l.store.flusher.flush([]*Log{l}); err != nil {
		return err
	}
	if l.beforeTrim != nil {
		if err := l.beforeTrim(end); err != nil {
			return err
		}
	}
	// Compaction never starts below the log start. Cleaned only keeps `ottla check` from taking the gap for a salvage.
	return l.noteCleaning(logfile.StartFile{Recovery: end, Holes: start, Cleaned: start})
}

// headCopier copies the records of a segment that are at or after the log start.
type headCopier struct {
	start, end int64
	gapsBelow  int64 // no batch above this offset may follow a gap
	next       int64 // the offset after the previous batch
	// newest is the time from which retention counts for the old segment, and newestAt the last offset of the batch
	// that has it as its timestamp, or -1.
	newest, newestAt int64
	dropped          *batch.Header // of the last batch that was omitted
	copying          bool          // a batch has been written
}

func (l *Log) newHeadCopier(s *segment, start, end int64) (*headCopier, error) {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if l.start.Load() >= end {
		return nil, errStale
	}
	largest, err := l.segmentMax(s)
	if err != nil {
		return nil, err
	}
	c := &headCopier{start: start, end: end, gapsBelow: max(l.holes, l.sparse.Load()), next: s.base, newestAt: -1}
	if largest.Timestamp != batch.NoTimestamp {
		c.newestAt = largest.Offset
	}
	_, c.newest, err = l.newestMillis(s, false)
	return c, err
}

func (c *headCopier) copy(b batch.Batch, w *cleanWriter) error {
	h := b.Header()
	// No checksum covers the base offset, and a corrupt one must not make a live batch look deleted.
	if h.BaseOffset < c.next || h.BaseOffset > max(c.next, c.gapsBelow) || h.LastOffset() >= c.end {
		return fmt.Errorf("%w: a batch has offset %d, expected %d", ErrCorrupt, h.BaseOffset, c.next)
	}
	c.next = h.LastOffset() + 1
	switch {
	case c.copying:
		return w.Add(h, b.Bytes())
	case h.LastOffset() < c.start:
		c.dropped = &h
		return nil
	}
	c.copying = true
	return c.copyFirst(b, w)
}

// copyFirst writes the first batch that reaches the log start.
func (c *headCopier) copyFirst(b batch.Batch, w *cleanWriter) error {
	h := b.Header()
	straddles := h.BaseOffset < c.start
	changed := c.dropped != nil
	if straddles {
		filter := batch.Filter{
			Keep:    func(offset int64, _ []byte, _ bool) bool { return offset >= c.start },
			Horizon: batch.NoTimestamp,
		}
		out, result, err := filter.Apply(nil, b)
		if err == nil && result.Kept == 0 {
			out, err = c.emptied(h)
		}
		if err == nil {
			b, err = batch.ParseOne(out)
		}
		if err != nil {
			return fmt.Errorf("%w: batch at offset %d: %w", ErrCorrupt, h.BaseOffset, err)
		}
		changed = changed || result.Dropped > 0
	}
	if !changed {
		return errNothingDeleted
	}
	if err := c.keepTime(b, w); err != nil {
		return err
	}
	return w.Add(b.Header(), b.Bytes())
}

// emptied returns what remains of a straddling batch that has no record from the log start on. If no later batch has
// the segment's time, it gets a record below the log start for that; see keepTime. There may be no offset before it.
func (c *headCopier) emptied(h batch.Header) ([]byte, error) {
	if c.newestAt > h.LastOffset() {
		return batch.AppendEmpty(nil, h), nil
	}
	h.Attributes &= batch.AttributeTransactional
	return batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: c.newest, Value: []byte{}}})
}

// keepTime ensures that the new segment has a timestamp, given its first batch. Otherwise retention would go by its
// modification time, which the rewrite changes. The old segment's time goes into a batch below the log start.
func (c *headCopier) keepTime(first batch.Batch, w *cleanWriter) error {
	h := first.Header()
	switch {
	case (h.RecordCount > 0 && h.MaxTimestamp > batch.NoTimestamp) || c.newestAt > h.LastOffset():
		return nil
	case h.RecordCount > 0 && h.BaseOffset < c.start:
		first.SetMaxTimestamp(c.newest)
		return nil
	case c.dropped == nil:
		return nil
	}
	// The batch needs a record, because the timestamp of an empty batch is ignored. No consumer can fetch it.
	raw, err := batch.Build(nil, batch.Header{
		BaseOffset:    c.dropped.LastOffset(),
		LeaderEpoch:   c.dropped.LeaderEpoch,
		ProducerID:    batch.NoProducerID,
		ProducerEpoch: -1,
		BaseSequence:  -1,
	}, batch.CodecNone, []batch.Record{{Timestamp: c.newest, Value: []byte{}}})
	if err != nil {
		return err
	}
	b, err := batch.ParseOne(raw)
	if err != nil {
		return err
	}
	return w.Add(b.Header(), raw)
}
