package seglog

import (
	"errors"
	"math"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// A pass goes through the segments in order. It skips those that their key files clear, and reads the others. It starts
// to write only at the first batch that changes. Adjacent segments that change become one, as far as they fit.

// cleanedGroup is a new segment that is being written, with the old ones that it will replace.
type cleanedGroup struct {
	old        []*segment
	end        int64 // the offset after the last of them
	writer     *cleanWriter
	summarizer *compact.Summarizer
}

// Add implements compact.Writer.
func (g *cleanedGroup) Add(h batch.Header, b []byte) error {
	if err := g.summarizer.Add(h, b); err != nil {
		return err
	}
	return g.writer.Add(h, b)
}

// retained holds what the pass has retained of one batch.
type retained struct {
	header batch.Header
	data   []byte // nil if the batch was dropped; valid until the pass gets the next one
}

// Add implements compact.Writer.
func (r *retained) Add(h batch.Header, b []byte) error {
	r.header = h
	r.data = b
	return nil
}

// cleanSegments compacts the segments that start before end.
func (c *cleaning) cleanSegments(end int64) error {
	defer c.abandonGroup()
	c.bytesLeft = c.l.SizeBytes()
	for from := c.l.Start(); ; {
		if err := c.stopped(); err != nil {
			return err
		}
		s, next := c.holdNext(from, end)
		if s == nil {
			return c.finishGroup()
		}
		err := c.cleanSegment(s, next)
		c.bytesLeft -= s.size
		s.release()
		if err != nil {
			return err
		}
		from = next
	}
}

// holdNext takes a reference of the segment that holds from, if the pass covers it, and returns where it ends.
func (c *cleaning) holdNext(from, end int64) (s *segment, next int64) {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.findLocked(from)
	s = l.mu.segments[i]
	next = l.segmentEndLocked(i)
	if s == l.activeLocked() || s.base >= end || next > c.upper {
		return nil, 0
	}
	s.acquireLocked()
	return s, next
}

// cleanSegment adds a segment to the group if it changes, and otherwise finishes the group.
func (c *cleaning) cleanSegment(s *segment, end int64) error {
	if c.skip(s, end) {
		return c.finishGroup()
	}
	c.stats.BytesRead += s.size
	entered := c.pass.Enter()
	z := compact.NewSummarizer(s.base, s.size, entered)
	var to compact.Writer = z
	var unchangedBytes int64
	changed := false
	err := c.eachBatch(s, func(b batch.Batch) error {
		var out retained
		same, err := c.pass.Copy(b, &out)
		if err == nil && !same && !changed {
			// Nothing is written until a batch changes. From then on, the segment's batches go to the group.
			changed = true
			err = c.join(s, end, unchangedBytes, entered)
			to = c.group
		}
		unchangedBytes += int64(b.Size())
		if err != nil || out.data == nil {
			return err
		}
		return to.Add(out.header, out.data)
	})
	if err != nil || changed {
		return err
	}
	if err := c.finishGroup(); err != nil {
		return err
	}
	c.saveSummary(z, s.base, end)
	return nil
}

// join adds a segment to the group, or to a new one if it does not fit, and copies its first unchangedBytes.
func (c *cleaning) join(s *segment, end, unchangedBytes int64, entered compact.Entered) error {
	if c.group != nil && !c.fits(s, end) {
		if err := c.finishGroup(); err != nil {
			return err
		}
	}
	if err := c.roomFor([]*segment{s}); err != nil {
		return err
	}
	// Readers may use it after it has lost its name: the file must be open, and the largest timestamp known.
	if _, err := s.handle(false); err != nil {
		return err
	}
	if _, err := c.l.segmentMax(s); err != nil {
		return err
	}
	if c.group == nil {
		w, err := c.newWriter(s.base)
		if err != nil {
			return err
		}
		bytesMax := max(s.size, min(c.bytesLeft, segmentBytesMax(c.cfg)))
		c.group = &cleanedGroup{writer: w, summarizer: compact.NewSummarizer(s.base, bytesMax, entered)}
	}
	g := c.group
	s.refs.Add(1) // the caller holds one too
	g.old = append(g.old, s)
	g.end = end
	return c.eachBatchBefore(s, unchangedBytes, func(b batch.Batch) error { return g.Add(b.Header(), b.Bytes()) })
}

// newWriter creates the file of a segment that will replace others.
func (c *cleaning) newWriter(base int64) (*cleanWriter, error) {
	f, err := c.l.createCleaned(base)
	if err != nil {
		return nil, err
	}
	w := &cleanWriter{l: c.l, f: f, spent: c.spent, index: logfile.NewIndexBuilder(base, c.cfg.IndexIntervalBytes)}
	w.index.Limit = c.cfg.indexEntriesMax()
	return w, nil
}

// fits reports whether the group remains within the limits of a segment if all of s is added.
func (c *cleaning) fits(s *segment, end int64) bool {
	g := c.group
	indexMax := int64(c.cfg.indexEntriesMax()) * logfile.OffsetEntryBytes
	if len(g.old) >= cleanGroupSegmentsMax || end-1-g.old[0].base > math.MaxInt32 {
		return false
	}
	if g.writer.size+int64(len(g.writer.buf))+s.size > segmentBytesMax(c.cfg) {
		return false
	}
	offsetBytes := int64(len(g.writer.index.Offsets))*logfile.OffsetEntryBytes + c.indexBytes(s, logfile.IndexSuffix)
	if offsetBytes > indexMax {
		return false
	}
	timeBytes := int64(len(g.writer.index.Times))*logfile.TimeEntryBytes + c.indexBytes(s, logfile.TimeIndexSuffix)
	return timeBytes <= indexMax
}

// finishGroup puts the group's new segment, if there is one, in the place of the old ones.
func (c *cleaning) finishGroup() error {
	g := c.group
	if g == nil {
		return nil
	}
	if err := g.writer.finish(); err != nil {
		return err
	}
	if err := c.beforeSwap(); err != nil {
		return err
	}
	c.group = nil
	defer releaseAll(g.old)
	if err := c.replace(g.old, g.writer); err != nil {
		return err
	}
	c.saveSummary(g.summarizer, g.old[0].base, g.end)
	return nil
}

// abandonGroup removes the new segment after an error.
func (c *cleaning) abandonGroup() {
	if g := c.group; g != nil {
		c.l.removeCleaned(g.writer.f, g.old[0].base)
		releaseAll(g.old)
		c.group = nil
	}
}

// ignoreStale drops errStale: retention was faster, and the next attempt sees what is left.
func ignoreStale(err error) error {
	if errors.Is(err, errStale) {
		return nil
	}
	return err
}
