package seglog

import (
	"errors"
	"fmt"
	"math"

	"ottla/internal/storage/logfile"
)

// A copy from another cluster is not compacted while it runs, so it can be far larger than its source. If the log also
// has retention.bytes, that limit would delete keys that the source has kept. Retention by size therefore waits until
// the cleaner has passed the copy, and then ignores the copied tombstones, which the source may have removed long ago.
//
// Nothing is stored for this. The leader epochs show where the copy ends, and CleanedUpTo how far the cleaner is.

// copyBacklog describes the copied part of a compacted log that exceeds retention.bytes. It is zero for any other log.
type copyBacklog struct {
	end         int64 // the offset after the copied batches
	uncompacted bool  // the cleaner has not reached end
	// overrun means that the later batches alone exceed both retention.bytes and the copy. It ends the wait, so that a
	// log without a working cleaner cannot grow for ever.
	overrun bool
}

func (b copyBacklog) holdsRetention() bool { return b.uncompacted && !b.overrun }

func (l *Log) copyBacklog(cfg *Config) copyBacklog {
	if l.epochBase.Load() <= 0 || !cfg.Compact || cfg.RetentionBytes < 0 {
		return copyBacklog{}
	}
	_, end := l.EpochEnd(l.epochBase.Load() - 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	var copied, later int64
	for _, s := range l.mu.segments {
		if s.base < end {
			copied += s.size
		} else {
			later += s.size
		}
	}
	if end <= l.start.Load() || copied+later <= cfg.RetentionBytes {
		return copyBacklog{}
	}
	return copyBacklog{
		end:         end,
		uncompacted: l.CleanedUpTo() < end,
		overrun:     later > max(copied, cfg.RetentionBytes),
	}
}

// AwaitsCompaction reports whether retention by size is waiting for the cleaner to pass a copy.
func (l *Log) AwaitsCompaction() bool { return l.copyBacklog(l.config()).holdsRetention() }

// hasCopyBacklogLocked reports whether the active segment must be closed, so that the cleaner can pass the copy. The
// caller holds appendMu.
func (l *Log) hasCopyBacklogLocked() bool {
	b := l.copyBacklog(l.config())
	l.mu.Lock()
	defer l.mu.Unlock()
	return b.uncompacted && l.activeLocked().base < b.end
}

// oversizedAfterCopy is like oversized, but spares a copy. The caller holds trimMu.
func (l *Log) oversizedAfterCopy(segments []*segment, cfg *Config) (int, error) {
	b := l.copyBacklog(cfg)
	switch {
	case b.holdsRetention():
		return 0, nil
	case b.uncompacted:
		l.store.logger.Error("retention.bytes deletes copied records that were never compacted; keys may be lost", "partition", l.name)
		l.store.RecordLoss(false,
			"retention.bytes deleted copied records of %s that were never compacted; keys may be lost", l.name)
		return l.oversized(segments, cfg, 0), nil
	}
	ignored, err := l.copiedTombstoneBytes(b.end)
	if err != nil {
		return 0, fmt.Errorf("read the copied batches of %s: %w", l.name, err)
	}
	return l.oversized(segments, cfg, ignored), nil
}

// copiedTombstoneBytes returns the size of the batches before end that await their delete horizon. The cleaner must
// have passed end.
func (l *Log) copiedTombstoneBytes(end int64) (total int64, err error) {
	if end == 0 {
		return 0, nil
	}
	held, _ := l.holdClosed(math.MaxInt64)
	defer releaseAll(held)
	for _, s := range held {
		if s.base >= end {
			break
		}
		if s.tombstoneBytes.Load() == nil {
			if err := s.countTombstoneBytes(end); err != nil {
				return 0, err
			}
		}
		total += *s.tombstoneBytes.Load()
	}
	return total, nil
}

func (s *segment) countTombstoneBytes(end int64) error {
	sc := logfile.NewScanner(s, 0, s.size)
	defer sc.Close()
	var bytes int64
	for sc.Pos < s.size {
		h, err := sc.Next()
		if errors.Is(err, logfile.ErrCorrupt) { // must not stop retention for ever; the cleaner reports it
			bytes = s.size
			break
		}
		if err != nil {
			return err
		}
		if _, set := h.DeleteHorizon(); set && h.BaseOffset < end {
			bytes += h.Size()
		}
	}
	s.tombstoneBytes.Store(&bytes)
	return nil
}

// SetEpochs replaces OpenOptions.LeaderEpoch and EpochBase. They may rise while the log has only copied batches.
func (l *Log) SetEpochs(leader, base int32) {
	l.epoch.Store(leader)
	l.epochBase.Store(base)
}
