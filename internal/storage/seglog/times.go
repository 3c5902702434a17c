package seglog

import (
	"context"
	"errors"
	"fmt"
	"io"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// errFound ends a walk over records.
var errFound = errors.New("seglog: found")

// OffsetForTimestamp returns the first committed record whose timestamp is not below ts, as Kafka does: the first
// segment whose largest timestamp reaches it, then its time index, then its batches, then their records. It stops
// waiting for a cluster's store when ctx is done.
func (l *Log) OffsetForTimestamp(ctx context.Context, ts int64) (found batch.TimestampOffset, hit bool, err error) {
	l.touched.Store(true)
	err = l.guardRead("search by time", ts, func() (err error) {
		found, hit, err = l.offsetForTimestamp(ctx, ts)
		return err
	})
	return found, hit, err
}

func (l *Log) offsetForTimestamp(ctx context.Context, ts int64) (batch.TimestampOffset, bool, error) {
	for from, committed := int64(0), l.committed.Load(); from < committed; {
		v, err := l.viewReaching(ctx, from, ts)
		if err != nil || v.s == nil {
			return batch.TimestampOffset{}, false, err
		}
		found, hit, err := l.searchTime(v, ts)
		v.s.release()
		if err != nil || hit {
			return found, hit, err
		}
		from = v.end
	}
	return batch.TimestampOffset{}, false, nil
}

// MaxTimestamp returns the first committed record with the largest timestamp of the log. It stops waiting for a
// cluster's store when ctx is done.
func (l *Log) MaxTimestamp(ctx context.Context) (found batch.TimestampOffset, hit bool, err error) {
	l.touched.Store(true)
	err = l.guardRead("find the largest timestamp", 0, func() (err error) {
		found, hit, err = l.maxTimestamp(ctx)
		return err
	})
	return found, hit, err
}

func (l *Log) maxTimestamp(ctx context.Context) (batch.TimestampOffset, bool, error) {
	for {
		start := l.start.Load()
		largest, err := l.largestTimestamp(ctx)
		if err != nil || largest == batch.NoTimestamp {
			return batch.TimestampOffset{}, false, err
		}
		found, hit, err := l.offsetForTimestamp(ctx, largest)
		if err != nil || hit || l.start.Load() == start {
			return found, hit, err
		}
		// The record was deleted in between.
	}
}

// segmentMax returns the largest timestamp of a segment, committed or not, and the last offset of its batch. The caller
// holds a reference, or trimMu.
func (l *Log) segmentMax(s *segment) (batch.TimestampOffset, error) { return l.viewMax(view{s: s}) }

// viewMax is like segmentMax, but its reads of a closed segment end with the view's request. The state of the active
// segment is loaded regardless, because appends wait for it too.
func (l *Log) viewMax(v view) (batch.TimestampOffset, error) {
	s := v.s
	l.mu.Lock()
	active, known, m := s == l.activeLocked(), s.timestampKnown, s.maxTimestamp
	if t := l.mu.tail; active && t != nil {
		known, m = true, t.Max
	}
	l.mu.Unlock()
	if known {
		return m, nil
	}
	if active {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		if l.deleted.Load() {
			return logfile.NoMaximum, fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		l.mu.Lock()
		active = s == l.activeLocked()
		l.mu.Unlock()
		if active {
			t, err := l.loadTailLocked()
			if err != nil {
				return logfile.NoMaximum, err
			}
			return t.Max, nil
		}
	}
	if err := l.loadClosedMax(v); err != nil {
		return logfile.NoMaximum, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.maxTimestamp, nil
}

// closedMax reads the last time entry, which the roll has put there.
func (l *Log) closedMax(v view) (batch.TimestampOffset, error) {
	s := v.s
	last := func() (batch.TimestampOffset, error) {
		e, found, err := v.lastTime()
		if err != nil || !found {
			return logfile.NoMaximum, err
		}
		if e.Timestamp < 0 || int64(e.Rel) > int64(^uint32(0)>>1) {
			return logfile.NoMaximum, fmt.Errorf("%w: invalid time index entry (%d, %d)", ErrCorrupt, e.Timestamp, e.Rel)
		}
		return batch.TimestampOffset{Offset: s.base + int64(e.Rel), Timestamp: e.Timestamp, LeaderEpoch: -1}, nil
	}
	m, err := last()
	if !errors.Is(err, ErrCorrupt) {
		return m, err
	}
	if err := l.reindexClosed(s); err != nil {
		return logfile.NoMaximum, err
	}
	return last()
}

// lastTime returns the last entry of the time index, with a single read.
func (v view) lastTime() (e logfile.TimeEntry, found bool, err error) {
	err = v.s.withIndex(logfile.TimeIndexSuffix, logfile.TimeEntryBytes, -1, func(f disk.File, n int) error {
		if n == 0 {
			return nil
		}
		var b [logfile.TimeEntryBytes]byte
		err := logfile.ReadFull(v.index(f), b[:], int64(n-1)*logfile.TimeEntryBytes)
		e, found = logfile.DecodeTimeEntry(b[:]), err == nil
		return err
	})
	return e, found, err
}

// searchTime looks for the first record of the view that is not older than ts.
func (l *Log) searchTime(v view, ts int64) (batch.TimestampOffset, bool, error) {
	m, err := l.viewMax(v)
	if err != nil || m.Timestamp < ts {
		return batch.TimestampOffset{}, false, err
	}
	from, err := l.timeStart(v, func(e logfile.TimeEntry) bool { return e.Timestamp <= ts })
	if err != nil {
		return batch.TimestampOffset{}, false, err
	}
	return l.recordAt(v, from, func(r batch.Record) bool { return r.Timestamp >= ts })
}

// timeStart returns the offset from which a search by time has to look: the batch of the last time entry for which keep
// holds, or the segment's start.
func (l *Log) timeStart(v view, keep func(logfile.TimeEntry) bool) (int64, error) {
	start := max(v.s.base, l.start.Load())
	e, found, err := v.lookupTime(v.timesOnFile, keep)
	if err != nil || !found {
		if errors.Is(err, ErrCorrupt) {
			err = nil // it can only save time
		}
		return start, err
	}
	offset := v.s.base + int64(e.Rel)
	_, h, err := l.seek(v, offset)
	switch {
	case err == nil && h.LastOffset() == offset && h.MaxTimestamp == e.Timestamp:
		return max(offset, start), nil
	case err == nil || err == io.EOF || errors.Is(err, ErrCorrupt):
		return start, nil // the entry is not of this log
	default:
		return 0, err
	}
}

// recordAt returns the first record at or behind the batch that holds offset for which match holds.
func (l *Log) recordAt(v view, offset int64, match func(batch.Record) bool) (out batch.TimestampOffset, found bool, err error) {
	start := l.start.Load()
	v.hint = -1
	pos, _, err := l.seek(v, offset)
	if err == io.EOF {
		return out, false, nil
	} else if err != nil {
		return out, false, err
	}
	sc := logfile.NewScanner(v.reader(), pos, v.limit)
	defer sc.Close()
	for {
		at := sc.Pos
		h, err := v.s.NextBatch(sc)
		if err == io.EOF {
			return out, false, nil
		} else if err != nil {
			return out, false, err
		}
		if !match(batch.Record{Timestamp: h.MaxTimestamp}) || h.LastOffset() < start {
			continue
		}
		err = eachRecord(v.reader(), at, h, func(r batch.Record) error {
			if r.Offset < start || !match(r) {
				return nil
			}
			out = batch.TimestampOffset{Offset: r.Offset, Timestamp: r.Timestamp, LeaderEpoch: h.LeaderEpoch}
			return errFound
		})
		if err == errFound {
			return out, true, nil
		} else if err != nil {
			return out, false, err
		}
	}
}

// eachRecord reads a batch, whose size the scanner has checked against the file, and walks its records.
func eachRecord(f io.ReaderAt, at int64, h batch.Header, fn func(batch.Record) error) error {
	b := make([]byte, h.Size())
	if err := logfile.ReadFull(f, b, at); err != nil {
		return err
	}
	v, err := batch.ParseTrusted(b)
	if err != nil {
		return fmt.Errorf("%w: batch at byte %d: %w", ErrCorrupt, at, err)
	}
	if err := v.Records(fn); err != nil && !errors.Is(err, errFound) {
		return fmt.Errorf("%w: batch at byte %d: %w", ErrCorrupt, at, err)
	} else if err != nil {
		return errFound
	}
	return nil
}

// committedMax is segmentMax restricted to what may be read: below the committed end, at or behind the log start.
func (l *Log) committedMax(v view) (batch.TimestampOffset, error) {
	m, err := l.viewMax(v)
	if err != nil || m.Timestamp == batch.NoTimestamp {
		return m, err
	}
	committed, start := l.committed.Load(), l.start.Load()
	if m.Offset < committed && m.Offset >= start {
		return m, nil
	}
	from := max(v.s.base, start)
	if m.Offset >= committed {
		if from, err = l.timeStart(v, func(e logfile.TimeEntry) bool { return v.s.base+int64(e.Rel) < committed }); err != nil {
			return logfile.NoMaximum, err
		}
	}
	v.hint = -1
	pos, _, err := l.seek(v, from)
	if err == io.EOF {
		return logfile.NoMaximum, nil
	} else if err != nil {
		return logfile.NoMaximum, err
	}
	sc := logfile.NewScanner(v.reader(), pos, v.limit)
	defer sc.Close()
	for m = logfile.NoMaximum; ; {
		h, err := v.s.NextBatch(sc)
		if err == io.EOF {
			return m, nil
		} else if err != nil {
			return m, err
		}
		if h.RecordCount > 0 && h.MaxTimestamp > m.Timestamp {
			m = batch.TimestampOffset{Offset: h.LastOffset(), Timestamp: h.MaxTimestamp, LeaderEpoch: h.LeaderEpoch}
		}
	}
}
