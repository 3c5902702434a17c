package seglog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// Retention deletes whole segments, so a merged one would keep its oldest records for as long as its newest. Retention
// therefore also moves the log start into such a segment, from batch to batch. That is never later than the original
// segments would have gone, and deletes only batches that are themselves past the limit.
//
// A merged segment has a mark (logfile.MergedSuffix). An older version removes it, so its timestamps must tell too.

// markMerged marks the first segment of a run. The swap that follows makes the mark durable. If there is no swap, the
// mark only lets retention delete batches that are due.
func (l *Log) markMerged(s *segment) error {
	l.trimMu.Lock() // The name belongs to the segment only while that is in the list, and the log is not deleted.
	defer l.trimMu.Unlock()
	if _, err := l.swapEnd([]*segment{s}); err != nil {
		return err
	}
	f, err := l.store.fs.Create(s.path(logfile.MergedSuffix))
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return l.ioError("mark a merged segment of", err)
	}
	return nil
}

// isMarkedMerged reports whether the segment has the mark. After an error, retention is only late.
func (s *segment) isMarkedMerged() bool {
	_, err := s.log.store.fs.Stat(s.path(logfile.MergedSuffix))
	return err == nil
}

// divisible reports whether a closed segment may have been merged. The caller holds trimMu and a reference.
func (l *Log) divisible(s *segment, cfg *Config) (bool, error) {
	switch {
	case s.isMarkedMerged():
		return true, nil
	case cfg.Compact || s.base < l.holes:
		// Compaction joins old keys with newer ones. Kafka keeps them until the whole segment is due, and applications
		// come to rely on that.
		return false, nil
	case s.base < l.start.Load(): // it may have been wider
		return true, nil
	}
	wide, err := l.exceedsSegmentMillis(s, s, cfg)
	if errors.Is(err, ErrCorrupt) { // Readers report it, and the segment still expires as a whole.
		return false, nil
	}
	return wide, err
}

// exceedsSegmentMillis reports whether the timestamps of the closed segments from first to last span more than
// segment.ms. Those of a segment that was filled by appends never do.
func (l *Log) exceedsSegmentMillis(first, last *segment, cfg *Config) (bool, error) {
	from, err := first.firstTimestamp(first.size)
	if err != nil || from <= batch.NoTimestamp || cfg.SegmentMillis <= 0 {
		return false, err
	}
	m, err := l.segmentMax(last)
	return err == nil && m.Timestamp-from > cfg.SegmentMillis, err
}

// RetainInside applies retention.ms and retention.bytes to the batches of the first segment, if that may have been
// merged. It reports whether the log start has moved. Call it after Retain.
func (l *Log) RetainInside(now time.Time) (moved bool, err error) {
	cfg := l.config()
	if (cfg.RetentionMillis < 0 && cfg.RetentionBytes < 0) || l.swapping.Load() { // see Retain
		return false, nil
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if l.closed.Load() {
		return false, fmt.Errorf("%w: apply retention to %s", ErrClosed, l.name)
	}
	old := l.start.Load()
	start := int64(0)
	err = l.guardRead("apply retention", old, func() (err error) {
		start, err = l.retainedFrom(cfg, now)
		return err
	})
	if err != nil || start <= old {
		return false, err
	}
	if _, err := l.trimByRetention(start); err != nil {
		return false, err
	}
	l.store.logger.Info("retention deleted a part of a segment", "partition", l.name, "log_start", start)
	return true, nil
}

// retainedFrom returns the offset after the leading batches of the first segment that retention deletes, or 0.
func (l *Log) retainedFrom(cfg *Config, now time.Time) (start int64, err error) {
	bySize := cfg.RetentionBytes >= 0 && l.copyBacklog(cfg).end == 0 // see oversizedAfterCopy
	var v view
	var excess int64
	l.mu.Lock()
	if len(l.mu.segments) > 1 {
		v = l.readableLocked(0)
	}
	if bySize {
		excess = l.sizeLocked() - cfg.RetentionBytes
	}
	l.mu.Unlock()
	if v.s == nil {
		return 0, nil
	}
	defer v.s.release()
	if cfg.RetentionMillis < 0 && excess <= 0 {
		return 0, nil
	}
	if ok, err := l.divisible(v.s, cfg); err != nil || !ok {
		return 0, err
	}
	return l.skipDue(v, func(h batch.Header, endPos int64) bool {
		if endPos <= excess {
			return true
		}
		canExpire := cfg.RetentionMillis >= 0 && h.MaxTimestamp > batch.NoTimestamp
		return canExpire && now.UnixMilli()-h.MaxTimestamp > cfg.RetentionMillis
	})
}

// skipDue returns the offset after the batches from the log start on that are due, or 0. The caller holds trimMu.
func (l *Log) skipDue(v view, isDue func(h batch.Header, endPos int64) bool) (start int64, err error) {
	next := l.start.Load()
	gapsBelow := max(l.holes, l.sparse.Load())
	pos, _, err := l.seek(v, next)
	sc := logfile.NewScanner(v.s, pos, v.limit)
	defer sc.Close()
	for err == nil {
		var h batch.Header
		at := sc.Pos
		h, err = sc.Next()
		// No checksum covers the base offset, and a corrupt one must not move the log start past live batches. Where
		// gaps are allowed, only the next batch reveals it. The first batch may straddle the log start.
		if err == nil && ((h.BaseOffset < next && at > pos) || h.BaseOffset > max(next, gapsBelow)) {
			err = fmt.Errorf("%w: expected offset %d at byte %d of segment %d, found %d",
				ErrCorrupt, next, at, v.s.base, h.BaseOffset)
		}
		if err == nil {
			next = h.LastOffset() + 1
			due := isDue(h, sc.Pos)
			if (!due && h.RecordCount > 0) || next > v.end {
				return start, nil
			}
			err = sc.Verify(h)
			if err == nil && due { // A corrupt timestamp must not delete anything.
				start = next
			}
		}
		err = v.s.batchDamage(at, sc.Pos, err)
	}
	if errors.Is(err, io.EOF) {
		return start, nil
	}
	return 0, err
}

// wasMerged reports whether a segment that retention deletes, and whose largest timestamp is newest, spans more than
// segment.ms. The caller holds trimMu. It reads nothing of a segment whose file is as old as its records.
func (l *Log) wasMerged(s *segment, newest int64) bool {
	l.mu.Lock()
	closed := s != l.activeLocked()
	l.mu.Unlock()
	if !closed || s.modifiedMillis(math.MaxInt64)-newest <= l.config().RetentionMillis+oldWhenWrittenMillis {
		return false
	}
	s.refs.Add(1)
	defer s.release()
	wide, _ := l.exceedsSegmentMillis(s, s, l.config()) // only the level of a log line depends on it
	return wide
}
