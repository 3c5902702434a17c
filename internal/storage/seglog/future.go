package seglog

import "time"

// A timestamp counts as future if it is ahead by more than retention.ms, within these bounds. Less is the usual error
// of a producer's clock, and delays retention only a little. The upper bound is what a topic accepts by default.
const (
	futureMarginMin = time.Minute
	futureMarginMax = time.Hour
)

// FutureSegment describes a segment with a timestamp in the future. Retention by time deletes neither that segment nor
// any later one.
type FutureSegment struct {
	Largest time.Time // the largest timestamp
	End     int64     // the first offset after the segment
}

// noteFuture records the i-th segment, at which retention by time stops, if its largest timestamp is in the future. The
// caller holds trimMu.
func (l *Log) noteFuture(i int, largest int64, cfg *Config, now time.Time) {
	margin := min(max(cfg.RetentionMillis, futureMarginMin.Milliseconds()), futureMarginMax.Milliseconds())
	if largest <= now.UnixMilli()+margin {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.future.Store(&FutureSegment{Largest: time.UnixMilli(largest), End: l.segmentEndLocked(i)})
}

// FutureSegment returns the segment whose timestamp has stopped the last Retain. It returns nil if there was none, or
// if the segment has been deleted since, for example by retention.bytes.
func (l *Log) FutureSegment() *FutureSegment {
	if s := l.future.Load(); s != nil && s.End > l.start.Load() {
		return s
	}
	return nil
}
