package seglog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// fillMap notes the last offset of each key of the dirty part, segment by segment, until the map is full.
func (c *cleaning) fillMap(firstDirty int64) error {
	held, ends := c.l.holdClosed(c.upper)
	defer releaseAll(held)
	var next int64 // the offset after the batches so far
	for i, s := range held {
		if ends[i] <= firstDirty {
			next = ends[i]
			continue
		}
		err := c.eachBatch(s, func(b batch.Batch) error {
			c.l.recordGap(next, min(b.Header().BaseOffset, ends[i]))
			next = b.Header().LastOffset() + 1
			c.stats.MapBytes += int64(b.Size())
			return c.pass.Index(b)
		})
		if errors.Is(err, compact.ErrMapFull) {
			c.stats.MapFull = true
			break
		} else if err != nil {
			return err
		}
		c.l.recordGap(next, ends[i])
		next = ends[i]
		c.pass.MarkIndexed(ends[i])
	}
	c.stats.Keys = int64(c.o.Map.Keys())
	return nil
}

// eachBatch calls fn for the batches of a segment, whose reference the caller holds. Their checksums are right.
func (c *cleaning) eachBatch(s *segment, fn func(batch.Batch) error) error {
	return c.eachBatchBefore(s, s.size, fn)
}

// eachBatchBefore is like eachBatch, for the first size bytes.
func (c *cleaning) eachBatchBefore(s *segment, size int64, fn func(batch.Batch) error) error {
	r := compact.NewReader(s, size, c.spent)
	for {
		at := r.Pos
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			if errors.Is(err, ErrCorrupt) {
				c.l.ReportCorrupt(err, "segment", s.base, "position", at)
				err = cmp.Or(view{s: s}.verifyAt(at, s.size), err)
			}
			return fmt.Errorf("segment %d at byte %d: %w", s.base, at, err)
		}
		if err := fn(b); err != nil {
			return err
		}
	}
}

// spent counts bytes against the rate, and ends the cleaning when it is time.
func (c *cleaning) spent(bytes int) error {
	if err := c.stopped(); err != nil {
		return err
	}
	if c.o.Throttle == nil {
		return nil
	}
	for wait := c.o.Throttle(bytes); wait > 0; wait -= throttleSlice {
		timer := time.NewTimer(min(wait, throttleSlice))
		select {
		case <-timer.C:
		case <-c.ctx.Done():
			timer.Stop()
		}
		if err := c.stopped(); err != nil {
			return err
		}
	}
	return nil
}

// roomFor refuses to begin where the disk might get full, of which others depend.
func (c *cleaning) roomFor(group []*segment) error {
	s := c.l.store
	if s.freeBytesMin < 0 {
		return nil
	}
	bytes := ClaimState.FreeBytesMin(s.freeBytesMin)
	for _, seg := range group {
		bytes += seg.size
	}
	free, err := s.fs.FreeBytes(s.dir)
	if err == nil && free < bytes {
		return fmt.Errorf("%w: %d bytes free in %s, compaction needs %d", ErrDiskFull, free, s.dir, bytes)
	}
	return nil
}

// beforeSwap makes sure that the headers which were given up are needed no more, also after a power loss: KeepEmpty went
// by all that was appended.
func (c *cleaning) beforeSwap() error {
	if c.o.KeepEmpty != nil {
		if err := c.l.sync(); err != nil {
			return err
		}
	}
	if c.o.BeforeSwap == nil {
		return nil
	}
	return c.o.BeforeSwap()
}

// replace swaps the segments and gives the old ones up.
func (c *cleaning) replace(group []*segment, w *cleanWriter) error {
	l := c.l
	w.index.AddTime()
	err := l.swap(&cleanedSegment{file: w.f, old: group, size: w.size, index: w.index})
	if err != nil {
		l.removeCleaned(w.f, group[0].base)
		return err
	}
	for _, s := range group {
		s.dropped.Store(true) // the caller's reference is the last one, or a reader's is
		c.stats.BytesRemoved += s.size
	}
	c.stats.BytesRemoved -= w.size
	c.stats.BytesWritten += w.size
	c.stats.Segments += int64(len(group))
	return nil
}

// cleanWriter writes the batches of a new segment, and its index.
type cleanWriter struct {
	l     *Log
	f     disk.File
	size  int64 // written
	buf   []byte
	spent func(bytes int) error
	index logfile.IndexBuilder
}

// Add implements compact.Writer.
func (w *cleanWriter) Add(h batch.Header, b []byte) error {
	pos := w.size + int64(len(w.buf))
	if pos+int64(len(b)) > cleanedBytesMax {
		return fmt.Errorf("%w: the compacted segment would exceed %d bytes", ErrIO, cleanedBytesMax)
	}
	w.index.Add(&h, pos)
	if w.buf == nil {
		w.buf = make([]byte, 0, cleanBufferBytes)
	}
	if len(w.buf)+len(b) > cap(w.buf) {
		if err := w.flush(); err != nil {
			return err
		}
	}
	w.buf = append(w.buf, b...)
	return nil
}

func (w *cleanWriter) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	if err := w.spent(len(w.buf)); err != nil {
		return err
	}
	n, err := w.f.WriteAt(w.buf, w.size)
	if err == nil && n != len(w.buf) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return w.l.ioError("write compacted segment", err)
	}
	w.size += int64(len(w.buf))
	w.buf = w.buf[:0]
	return nil
}

// finish makes everything durable. Nobody depends on the file yet: if the fsync fails it is thrown away, and the old
// segments are what they were.
func (w *cleanWriter) finish() error {
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.f.Sync(); err != nil {
		return w.l.ioError("fsync compacted segment", err)
	}
	return nil
}
