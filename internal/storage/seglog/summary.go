package seglog

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io/fs"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// Lookups by time and retention need the largest timestamp of many closed segments. Each is the last entry of a time
// index, which on a cluster's volume costs a request. Two things keep these requests from adding up. A summary, the
// file logfile.TimesFileName, has the timestamps of all segments that were closed when it was written. The others are
// requested in parallel.
//
// The summary cannot outlive a change of a segment: a swap removes it (logfile.RemoveReplaced), so does a version that
// does not maintain it, and an entry applies only to a segment of its size.
const (
	// summarySegmentsMin is the number of closed segments from which a summary is worth a file.
	summarySegmentsMin = 4
	// timePrefetchesMax limits the time indexes that are requested together.
	timePrefetchesMax = 64
)

// loadClosedMax sets the largest timestamp of the view's segment, which is closed, from the summary or the time index.
func (l *Log) loadClosedMax(v view) error {
	s := v.s
	if l.store.ordered {
		ctx := cmp.Or(v.request, context.Background())
		l.readSummary(ctx)
		l.mu.Lock()
		known := s.timestampKnown
		l.mu.Unlock()
		if known {
			return nil
		}
		l.prefetchTimes(ctx, s)
	}
	m, err := l.closedMax(v)
	if err == nil {
		l.mu.Lock()
		s.maxTimestamp = m
		s.timestampKnown = true
		l.mu.Unlock()
	}
	return err
}

// readSummary applies the summary, once. A summary that is missing, corrupt or unreadable is ignored.
func (l *Log) readSummary(ctx context.Context) {
	l.mu.Lock()
	done := l.mu.summaryRead
	l.mu.Unlock()
	if done {
		return
	}
	data := l.summaryFile(ctx)
	entries, err := logfile.DecodeSegmentTimes(data)
	if err != nil && ctx.Err() != nil {
		return // The read was cancelled, so the next call tries again.
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.summaryRead = true
	l.mu.summarySum = crc32.ChecksumIEEE(data)
	for _, e := range entries {
		s := l.mu.segments[l.findLocked(e.Base)]
		// An entry applies only to the closed segment that it describes, which may have been replaced since.
		if s.base == e.Base && s.size == e.Size && s != l.activeLocked() && !s.timestampKnown {
			s.maxTimestamp = e.Max
			s.timestampKnown = true
		}
	}
}

// summaryFile returns the content of the summary, or nil.
func (l *Log) summaryFile(ctx context.Context) []byte {
	f, err := l.store.fs.Open(l.path(logfile.TimesFileName))
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size > logfile.TimesBytesMax || l.deleted.Load() { // the name may be that of a new log
		return nil
	}
	data := make([]byte, size)
	if logfile.ReadFull(requestFile{f, ctx}, data, 0) != nil {
		return nil
	}
	return data
}

// prefetchTimes requests the last time entry of s. If that takes a new request, it also requests those of the following
// segments, but of no more than precede s: a caller that stops early has at most doubled its requests.
func (l *Log) prefetchTimes(ctx context.Context, s *segment) {
	if s.prefetchLastTime(ctx) != disk.Requested {
		return
	}
	var unknown []*segment
	l.mu.Lock()
	i := l.findLocked(s.base)
	for k := i + 1; k < len(l.mu.segments)-1 && k <= i+min(i, timePrefetchesMax-1); k++ {
		if next := l.mu.segments[k]; !next.timestampKnown && next.size > 0 {
			unknown = append(unknown, next)
		}
	}
	l.mu.Unlock()
	for _, next := range unknown {
		next.prefetchLastTime(ctx)
	}
}

// prefetchLastTime needs no reference to s, because a hint for a file that has taken its name does no harm.
func (s *segment) prefetchLastTime(ctx context.Context) disk.Presence {
	f, err := s.log.store.fs.openIndex(s.path(logfile.TimeIndexSuffix))
	if err != nil {
		return disk.Local
	}
	defer f.Close()
	p, can := f.(disk.Prefetcher)
	size, err := f.Size()
	if !can || err != nil {
		return disk.Local
	}
	return p.Prefetch(ctx, max(size-logfile.TimeEntryBytes, 0), size)
}

// Summarize brings the summary of the closed segments' timestamps up to date, on a cluster's volume. It reads the time
// indexes that the summary lacks, and writes nothing if no segment has changed. A failure only costs later requests.
func (l *Log) Summarize(ctx context.Context) {
	if !l.store.ordered {
		return
	}
	segments := l.listed()
	if len(segments) > summarySegmentsMin {
		for _, s := range segments[:len(segments)-1] {
			if ctx.Err() != nil {
				return
			}
			if s.inFile.Load() > 0 && s.acquire() {
				_, _ = l.viewMax(view{s: s, request: ctx}) // After an error, the summary omits the segment.
				s.release()
			}
		}
	}
	if !l.trimMu.TryLock() { // The holder may wait for space. The next call writes the summary.
		return
	}
	defer l.trimMu.Unlock()
	if l.closed.Load() || l.deleted.Load() || l.store.isOffline.Load() {
		return
	}
	if err := l.writeSummary(); err != nil {
		l.store.metrics.IndexWriteErrors.Inc()
	}
}

// writeSummary replaces or removes the summary if it is outdated. The caller holds trimMu, which keeps swaps away.
func (l *Log) writeSummary() error {
	var entries []logfile.SegmentTime
	l.mu.Lock()
	closed := l.mu.segments[:len(l.mu.segments)-1]
	written := l.mu.summarySum
	for _, s := range closed {
		if s.timestampKnown {
			entries = append(entries, logfile.SegmentTime{Base: s.base, Size: s.size, Max: s.maxTimestamp})
		}
	}
	l.mu.Unlock()
	name := l.path(logfile.TimesFileName)
	_, err := l.store.fs.Stat(name)
	missing := errors.Is(err, fs.ErrNotExist)
	if len(entries) < summarySegmentsMin {
		if missing {
			return nil
		}
		return l.store.fs.Remove(name)
	}
	data := logfile.EncodeSegmentTimes(entries)
	sum := crc32.ChecksumIEEE(data) // not the polynomial of the file's own checksum, with which all files have one sum
	if !missing && sum == written {
		return nil
	}
	if err := disk.WriteFileAtomic(l.store.lazyFS(), name, data); err != nil {
		return err
	}
	l.mu.Lock()
	l.mu.summaryRead = true
	l.mu.summarySum = sum
	l.mu.Unlock()
	return nil
}
