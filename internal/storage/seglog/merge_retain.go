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
// Nothing is stored about merges, because an older version would not maintain it.

// divisible reports whether a closed segment may have been merged. The caller holds trimMu and a reference.
func (l *Log) divisible(s *segment, cfg *Config) (bool, error) {
	if s.base < l.holes || s.base < l.start.Load() { // compacted, or the rest of a segment that may have been wider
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
	if cfg.RetentionMillis < 0 && cfg.RetentionBytes < 0 || l.swapping.Load() { // see Retain
		return false, nil
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if l.closed.Load() {
		return false, fmt.Errorf("%w: apply retention to %s", ErrClosed, l.name)
	}
	old, start := l.start.Load(), int64(0)
	err = l.guardRead("apply retention", old, func() (err error) {
		start, err = l.retainedFrom(cfg, now)
		return err
	})
	if err != nil || start <= old {
		return false, err
	}
	if _, err := l.trimTo(start); err != nil {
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
	pos, _, err := l.seek(v, l.start.Load())
	sc := logfile.NewScanner(v.s, pos, v.limit)
	defer sc.Close()
	for err == nil {
		var h batch.Header
		at := sc.Pos
		if h, err = sc.Next(); err == nil {
			expired := cfg.RetentionMillis >= 0 && h.MaxTimestamp > batch.NoTimestamp && now.UnixMilli()-h.MaxTimestamp > cfg.RetentionMillis
			if due := expired || sc.Pos <= excess; !due && h.RecordCount > 0 || h.LastOffset() >= v.end {
				return start, nil
			} else if err = sc.Verify(h); err == nil && due { // A corrupt timestamp must not delete anything.
				start = h.LastOffset() + 1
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
