package seglog

import (
	"errors"
	"io"
	"math"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// hasCompactionDeadline reports whether max.compaction.lag.ms applies. Compaction then needs no further writes.
func (c *Config) hasCompactionDeadline() bool {
	return c.Compact && c.MaxCompactionMillis > 0 && c.MaxCompactionMillis < math.MaxInt64
}

// firstTimestamp returns the timestamp of the first batch in the first size bytes of the segment, or batch.NoTimestamp.
// The caller holds a reference.
func (s *segment) firstTimestamp(size int64) (int64, error) {
	if ts := s.first.Load(); ts != nil {
		return *ts, nil
	}
	sc := logfile.NewScanner(s, 0, size)
	defer sc.Close()
	h, err := s.NextBatch(sc)
	if errors.Is(err, io.EOF) {
		return batch.NoTimestamp, nil
	} else if err != nil {
		return batch.NoTimestamp, err
	}
	ts := h.MaxTimestamp
	s.first.Store(&ts)
	return ts, nil
}

// waitsSince returns since when the first batch of a segment has been waiting for compaction, in Unix milliseconds. The
// time of the file stands in for a timestamp that is missing or in the future.
func (s *segment) waitsSince(size int64, now time.Time) (int64, error) {
	ts, err := s.firstTimestamp(size)
	since := s.modifiedMillis(now.UnixMilli())
	if ts > 0 {
		since = min(since, ts)
	}
	return since, err
}

// foundOverdueLocked reports whether the active segment has records of an earlier run that have waited for longer than
// max.compaction.lag.ms. activeSince starts again with each restart or takeover. The caller holds appendMu.
func (l *Log) foundOverdueLocked(now time.Time) bool {
	l.mu.Lock()
	s := l.activeLocked()
	s.acquireLocked()
	l.mu.Unlock()
	defer s.release()
	cfg := l.config()
	found := s.foundBytes.Load()
	if !cfg.hasCompactionDeadline() || found == 0 {
		return false
	}
	var since int64
	err := l.guard("read the first timestamp", s.base, func() (err error) {
		since, err = s.waitsSince(found, now)
		return err
	})
	// After an error, activeSince still closes the segment, and compaction then reports the error.
	return err == nil && now.UnixMilli()-since > cfg.MaxCompactionMillis
}
