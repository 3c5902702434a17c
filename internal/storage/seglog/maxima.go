package seglog

import (
	"context"
	"math"
	"sort"

	"ottla/internal/protocol/batch"
)

// A search by time starts at the first segment whose largest timestamp is at least the target. To avoid checking every
// segment, Log.mu.maxima holds a running maximum: for each closed segment except the first, the largest timestamp from
// the second segment up to that one. The list is sorted even if segments overlap in time, which allows a binary search.
//
// The first segment is omitted because the log start may be inside it, so its largest timestamp may belong to a deleted
// record. The active segment is omitted because it grows.
//
// The list is filled lazily, as far as a search needs it. After a restart, this reads one time index entry per segment,
// or the summary of summary.go.
// Removing or replacing segments clears the list, which is then refilled from the timestamps cached in the segments.

// extendMaximaLocked fills maxima up to the first segment with a timestamp of at least ts, or up to the last closed
// segment. If it meets a segment whose largest timestamp is not loaded yet, it stops and returns that segment.
func (l *Log) extendMaximaLocked(ts int64) (unknown *segment) {
	largest := batch.NoTimestamp
	if n := len(l.mu.maxima); n > 0 {
		largest = l.mu.maxima[n-1]
	}
	for i := len(l.mu.maxima) + 1; i < len(l.mu.segments)-1 && largest < ts; i++ {
		if s := l.mu.segments[i]; s.size != 0 { // An empty segment has no timestamp to load.
			if !s.timestampKnown {
				return s
			}
			largest = max(largest, s.maxTimestamp.Timestamp)
		}
		l.mu.maxima = append(l.mu.maxima, largest)
	}
	return nil
}

// withMaxima fills maxima as far as a search for ts needs it, and then calls fn with l.mu held.
func (l *Log) withMaxima(ctx context.Context, ts int64, fn func()) error {
	for {
		l.mu.Lock()
		s := l.extendMaximaLocked(ts)
		if s == nil {
			fn()
			l.mu.Unlock()
			return nil
		}
		s.acquireLocked()
		l.mu.Unlock()
		_, err := l.viewMax(view{s: s, request: ctx})
		s.release()
		if err != nil {
			return err
		}
	}
}

// viewReaching returns a view of the first segment that may hold an offset >= from and a timestamp >= ts. The view is
// empty if that segment has no committed data. The first and the active segment are always candidates. If compaction
// has merged segments since the last call, the view may include batches that the caller has already scanned.
func (l *Log) viewReaching(ctx context.Context, from, ts int64) (v view, err error) {
	err = l.withMaxima(ctx, ts, func() {
		i := l.findLocked(from)
		for i < len(l.mu.segments)-1 && l.mu.segments[i].size == 0 {
			i++
		}
		if i > 0 {
			i = max(i, 1+sort.Search(len(l.mu.maxima), func(k int) bool { return l.mu.maxima[k] >= ts }))
		}
		v = l.readableLocked(i)
	})
	v.request = ctx
	return v, err
}

// readableLocked is like viewLocked, but returns an empty view if the segment has no committed data.
func (l *Log) readableLocked(i int) view {
	v := l.viewLocked(i)
	if v.s != nil && v.limit == 0 {
		// Drop the view's reference. No cleanup is needed, because the segment is still part of the log.
		v.s.refs.Add(-1)
		return view{}
	}
	return v
}

// largestTimestamp returns the largest timestamp of the readable records. Log.mu.maxima provides the maximum over most
// segments. Two are examined separately: the first, which may hold deleted records, and the last one with committed
// data, which may also hold uncommitted records.
func (l *Log) largestTimestamp(ctx context.Context) (int64, error) {
	largest := batch.NoTimestamp
	var views [2]view
	err := l.withMaxima(ctx, math.MaxInt64, func() {
		last := l.findLocked(l.mu.committed.SegmentBase)
		// maxima may not cover all closed segments: it ends early if a segment has the timestamp math.MaxInt64. No
		// later segment can exceed that, so the last entry is still the maximum.
		if known := min(last-1, len(l.mu.maxima)); known > 0 {
			largest = l.mu.maxima[known-1]
		}
		views[0] = l.readableLocked(last)
		if last > 0 {
			views[1] = l.readableLocked(0)
		}
	})
	for _, v := range views {
		if v.s == nil {
			continue
		}
		v.request = ctx
		m, maxErr := l.viewMax(v)
		if maxErr == nil && m.Timestamp > largest {
			m, maxErr = l.committedMax(v)
			largest = max(largest, m.Timestamp)
		}
		v.s.release()
		if err == nil {
			err = maxErr
		}
	}
	return largest, err
}
