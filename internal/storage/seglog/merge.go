package seglog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// A slow partition closes a small segment every segment.ms, and each costs memory and files for as long as it is kept.
// Merge concatenates runs of them. No batch changes, so producer state, leader epochs and transactions are unaffected.
// merge_retain.go keeps a merged segment from postponing retention.

const (
	// A run has at least mergeRunMin segments, and is at least mergeGrowth times as large as the largest of them. So a
	// byte is copied at most once each time that its segment grows by that factor, and not at all once that is no
	// longer small.
	mergeRunMin = 8
	mergeGrowth = 4
	// mergedBytesMax limits a merged segment, which is held in memory. A segment is small if mergeRunMin of them fit.
	mergedBytesMax = 32 << 20
	// mergedPerRetention limits the time that a merged segment spans to this part of retention.ms. While it expires,
	// erasure copies its remainder again and again.
	mergedPerRetention = 8
	// mergeReadsMax limits the concurrent reads of a merge. On a cluster, each may be a request to the store.
	mergeReadsMax = 16
)

// errNoTimestamp reports a batch whose age only its segment's file can tell.
var errNoTimestamp = errors.New("seglog: a batch has no timestamp")

// Merge replaces at most one run of small closed segments by one segment, and counts it in the Segments and the
// BytesWritten of the result. It merges only logs that keep many segments for a long time, and of a compacted log only
// the compacted part. It does nothing while the log is being compacted. throttle is as in CleanOptions.
func (l *Log) Merge(ctx context.Context, throttle func(bytes int) time.Duration) (CleanStats, error) {
	cfg := l.config()
	short := cfg.RetentionMillis >= 0 && cfg.RetentionMillis/(mergedPerRetention*mergeRunMin) < cfg.SegmentMillis
	if short || cfg.RetentionBytes >= 0 {
		return CleanStats{}, nil
	}
	if !l.cleanMu.TryLock() {
		return CleanStats{}, nil
	}
	defer l.cleanMu.Unlock()
	c := &cleaning{l: l, ctx: ctx, o: CleanOptions{Throttle: throttle}, cfg: cfg}
	if err := ignoreStale(l.guard("merge", 0, c.merge)); err != nil {
		return c.stats, fmt.Errorf("merge segments of %s: %w", l.name, err)
	}
	return c.stats, nil
}

// merge finds the first run that can be merged, and merges it.
func (c *cleaning) merge() error {
	if err := c.stopped(); err != nil {
		return err
	}
	// The caller's checkpoint must get past the run, because it has a position in a file.
	upTo := c.l.Durable() - 1
	if c.cfg.Compact {
		upTo = min(upTo, c.l.cleaned.Load())
	}
	held, ends := c.l.holdClosed(upTo)
	defer releaseAll(held)
	for i := 0; i < len(held); i++ {
		n, err := c.timelyRunLen(held[i:], ends[i:])
		if err != nil {
			return err
		}
		if n == 0 {
			continue
		}
		run := held[i : i+n]
		end := ends[i+n-1]
		if ok, err := c.remainsDivisible(run); err != nil {
			return err
		} else if !ok {
			continue
		}
		if err := c.mergeRun(run, end); !errors.Is(err, errNoTimestamp) {
			return err
		}
		i-- // The run now ends before that segment.
	}
	return nil
}

// timelyRunLen is like runLen, but shortens a run that spans too much of retention.ms.
func (c *cleaning) timelyRunLen(segments []*segment, ends []int64) (int, error) {
	n := c.runLen(segments, ends)
	if n == 0 || c.cfg.RetentionMillis < 0 {
		return n, nil
	}
	from, err := segments[0].firstTimestamp(segments[0].size)
	for i := 0; i < n && err == nil; i++ {
		var m batch.TimestampOffset
		m, err = c.l.segmentMax(segments[i])
		if err == nil && m.Timestamp-from > c.cfg.RetentionMillis/mergedPerRetention {
			return c.runLen(segments[:max(i, 1)], ends), nil
		}
	}
	if errors.Is(err, ErrCorrupt) { // Readers report it, and later runs can still be merged.
		return 0, nil
	}
	return n, err
}

// runLen returns the length of the longest run to merge that starts with the first segment, or 0.
func (c *cleaning) runLen(segments []*segment, ends []int64) (n int) {
	if segments[0].base < c.l.Start() {
		return 0 // Deleted records must not be copied.
	}
	bytesMax := min(segmentBytesMax(c.cfg), mergedBytesMax)
	var total, largest int64
	for i, s := range segments[:min(len(segments), cleanGroupSegmentsMax)] {
		total += s.size
		largest = max(largest, s.size)
		tooLarge := s.size > bytesMax/mergeRunMin || total > bytesMax
		if s.unmergeable.Load() || tooLarge || ends[i]-1-segments[0].base > math.MaxInt32 {
			break
		}
		if i+1 >= mergeRunMin && total >= mergeGrowth*largest {
			n = i + 1
		}
	}
	return n
}

// remainsDivisible reports whether retention would recognize the merged run without its mark; see divisible.
func (c *cleaning) remainsDivisible(run []*segment) (bool, error) {
	if c.cfg.Compact {
		return true, nil
	}
	return c.l.exceedsSegmentMillis(run[0], run[len(run)-1], c.cfg)
}

// mergeRun replaces the segments, whose offsets end before end.
func (c *cleaning) mergeRun(run []*segment, end int64) error {
	l := c.l
	if err := c.roomFor(run); err != nil {
		return err
	}
	contents, err := c.readRun(run)
	if err != nil {
		return err
	}
	w, err := c.newWriter(run[0].base)
	if err != nil {
		return err
	}
	err = c.copyRun(run, end, contents, w)
	if err == nil && l.beforeTrim != nil {
		err = l.beforeTrim(end + 1)
	}
	if err == nil { // As for compaction, neither the journal nor recovery may write to the run again.
		err = l.store.flusher.flush([]*Log{l})
	}
	if err == nil {
		err = l.noteCleaning(logfile.StartFile{Recovery: end})
	}
	if err == nil {
		err = w.finish()
	}
	if err == nil {
		err = l.markMerged(run[0])
	}
	if err != nil {
		l.removeCleaned(w.f, run[0].base)
		return err
	}
	return c.replace(run, w)
}

// readRun returns the content of each segment. Their files remain open, as the swap requires.
func (c *cleaning) readRun(run []*segment) ([][]byte, error) {
	contents := make([][]byte, len(run))
	readers := 1
	if c.l.store.ordered {
		readers = mergeReadsMax
	}
	return contents, fanout.UntilError(len(run), readers, func(i int) error {
		s := run[i]
		if err := c.spent(int(s.size)); err != nil {
			return err
		}
		if _, err := s.handle(false); err != nil {
			return err
		}
		if _, err := c.l.segmentMax(s); err != nil || s.size == 0 {
			return err
		}
		contents[i] = make([]byte, s.size)
		return logfile.ReadFull(s, contents[i], 0)
	})
}

// copyRun verifies the batches and writes them. A segment that fails is left out of later runs, so that the merge hides
// no damage, and the others can still be merged.
func (c *cleaning) copyRun(run []*segment, end int64, contents [][]byte, w *cleanWriter) error {
	c.l.trimMu.Lock()
	holes := max(c.l.holes, c.l.sparse.Load())
	c.l.trimMu.Unlock()
	for i, s := range run {
		next := end
		if i+1 < len(run) {
			next = run[i+1].base
		}
		if err := c.copySegment(s, next, holes, contents[i], w); err != nil {
			s.unmergeable.Store(errors.Is(err, ErrCorrupt) || errors.Is(err, errNoTimestamp))
			return fmt.Errorf("segment %d: %w", s.base, err)
		}
	}
	return nil
}

// copySegment writes the batches of a segment that ends before end. Offsets may be missing only below holes.
func (c *cleaning) copySegment(s *segment, end, holes int64, content []byte, w *cleanWriter) error {
	r := compact.NewReader(bytes.NewReader(content), s.size, func(int) error { return nil })
	for next := s.base; ; {
		at := r.Pos
		b, err := r.Next()
		h := batch.Header{BaseOffset: end} // At the end of the file, this checks that no offsets are missing there.
		if err == nil {
			h = b.Header()
		} else if !errors.Is(err, io.EOF) {
			return cmp.Or(view{s: s}.verifyAt(at, s.size), err)
		}
		switch {
		case h.BaseOffset < next || h.BaseOffset > max(next, holes):
			return fmt.Errorf("%w: expected offset %d at byte %d, found %d", ErrCorrupt, next, at, h.BaseOffset)
		case err != nil:
			return nil
		case h.RecordCount > 0 && h.MaxTimestamp <= batch.NoTimestamp:
			return errNoTimestamp
		}
		if err := w.Add(h, b.Bytes()); err != nil {
			return err
		}
		next = h.LastOffset() + 1
	}
}
