package seglog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// view is a segment that a reader may use up to limit, with a reference.
type view struct {
	s      *segment
	end    int64 // first offset behind the segment
	limit  int64 // committed bytes
	onFile int   // offset index entries on file, below zero: ask the file
	// timesOnFile is the same for the time index.
	timesOnFile int
	hint        int64 // a batch boundary at or before the offset; below zero: none
	// stops are those of the cursor that gave the hint.
	stops []logfile.OffsetEntry
	// request, if not nil, ends the waits of the view's reads for a cluster's store.
	request context.Context
	// pace is that of the read that ended where this one starts.
	pace pace
}

// reader returns the reader for the view's batches.
func (v view) reader() io.ReaderAt {
	if v.request == nil {
		return v.s
	}
	return requestReader{v.request, v.s}
}

// index returns the reader for an index file of the view's segment.
func (v view) index(f disk.File) disk.File {
	if v.request == nil {
		return f
	}
	return requestFile{f, v.request}
}

// requestReader reads a segment for one request.
type requestReader struct {
	ctx context.Context
	s   *segment
}

func (r requestReader) ReadAt(b []byte, at int64) (int, error) { return r.s.readAt(r.ctx, b, at) }

// requestFile reads an index for one request.
type requestFile struct {
	disk.File
	ctx context.Context
}

func (f requestFile) ReadAt(b []byte, at int64) (int, error) {
	return disk.ReadAt(f.ctx, f.File, b, at)
}

// Read appends whole batches to dst, from the one that holds offset on, up to the committed end or the end of a segment.
// At most bytesMax bytes are added, but with atLeastOne the first batch always is. At the end of the log, and between the
// committed end and the end, there is nothing yet; beyond, the offset is out of range.
//
// On an ordered file system, Read verifies the batches. It stops before a damaged one, or returns ErrDamaged if that is the first.
func (l *Log) Read(dst []byte, offset int64, bytesMax int, atLeastOne bool) ([]byte, error) {
	return l.ReadContext(context.Background(), dst, offset, bytesMax, atLeastOne)
}

// ReadContext is like Read, but stops waiting for a cluster's store when ctx is done.
func (l *Log) ReadContext(ctx context.Context, dst []byte, offset int64, bytesMax int, atLeastOne bool) ([]byte, error) {
	l.touched.Store(true)
	err := l.guardRead("read", offset, func() (err error) {
		dst, err = l.read(ctx, dst, offset, bytesMax, atLeastOne)
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		l.ReportCorrupt(err, "offset", offset)
	}
	return dst, err
}

func (l *Log) read(ctx context.Context, dst []byte, offset int64, bytesMax int, atLeastOne bool) ([]byte, error) {
	for before := (pace{}); ; {
		v, next, err := l.viewAt(offset)
		if err != nil || v.s == nil {
			return dst, err
		}
		if l.store.ordered { // A local disk needs no context, and saves the allocation.
			v.request, v.pace = ctx, cmp.Or(v.pace, before)
		}
		n := len(dst)
		dst, err = l.readView(dst, v, offset, bytesMax, atLeastOne)
		v.s.release()
		if err != io.EOF {
			l.store.metrics.ReadBytes.Add(float64(len(dst) - n))
			return dst, err
		}
		// Nothing at or behind the offset in this segment: go on with the next.
		if next < 0 {
			return dst, nil
		}
		l.noticeGap(offset, next)
		offset, before = next, v.pace
	}
}

// SpansSegments reports whether the offset from lies in an older segment than the offset to.
func (l *Log) SpansSegments(from, to int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.findLocked(from) < l.findLocked(to)
}

// viewAt finds the segment that holds offset. next is where the segment after it starts, below zero if this one is last.
// No segment and no error: nothing is committed there yet.
func (l *Log) viewAt(offset int64) (v view, next int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start, end := l.start.Load(), l.end.Load(); offset < start || offset > end {
		return v, 0, fmt.Errorf("%w: %d, log has [%d, %d)", ErrOffsetOutOfRange, offset, start, end)
	}
	if offset >= l.mu.committed.Offset {
		return v, 0, nil
	}
	i := l.findLocked(offset)
	v = l.viewLocked(i)
	if v.s == nil {
		return v, 0, nil
	}
	next = -1
	if i+1 < len(l.mu.segments) {
		next = l.mu.segments[i+1].base
	}
	for _, c := range l.mu.cursors {
		if c.offset == offset { // also at the end of the previous segment
			v.pace = c.pace
		}
		if c.seg == v.s && c.offset == offset && c.pos > 0 {
			v.hint, v.stops = c.pos, c.stops
			return v, next, nil
		}
	}
	v.hint = l.hintLocked(v.s, offset)
	return v, next, nil
}

// viewLocked takes a reference of segment i, if anything in it is committed.
func (l *Log) viewLocked(i int) view {
	s := l.mu.segments[i]
	v := view{s: s, end: l.segmentEndLocked(i), limit: s.size, onFile: -1, timesOnFile: -1, hint: -1}
	switch c := l.mu.committed; {
	case s.base > c.SegmentBase:
		return view{}
	case s.base == c.SegmentBase:
		v.limit = c.Position
	}
	if t := l.mu.tail; t != nil && s == l.activeLocked() {
		v.onFile, v.timesOnFile = t.onFile[0], t.onFile[1]
	}
	s.acquireLocked()
	return v
}

// hintLocked looks for a place to start from that needs no file: the start of the segment, or an entry of the index
// that is still in memory.
func (l *Log) hintLocked(s *segment, offset int64) int64 {
	if offset == s.base {
		return 0
	}
	if t := l.mu.tail; t != nil && s == l.activeLocked() && len(t.Offsets) > 0 {
		i, found := slices.BinarySearchFunc(t.Offsets, offset-s.base, func(e logfile.OffsetEntry, rel int64) int { return int(int64(e.Rel) - rel) })
		if found {
			return int64(t.Offsets[i].Pos)
		} else if i > 0 {
			return int64(t.Offsets[i-1].Pos)
		}
	}
	return -1
}

func (l *Log) remember(c cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.seg.dropped.Load() {
		return // of no use to anybody, and not to be kept from the garbage collector
	}
	// Consumers that follow the end of a log all stop at the same place. Copies of that cursor would push out the one
	// before it, which the rest of them still need.
	for i := range l.mu.cursors {
		if known := &l.mu.cursors[i]; known.seg == c.seg && known.offset == c.offset {
			*known = c
			return
		}
	}
	l.mu.cursors[l.mu.cursorNext%readCursors] = c
	l.mu.cursorNext++
}

// readView reads from one segment; io.EOF says that it holds nothing at or behind offset.
func (l *Log) readView(dst []byte, v view, offset int64, bytesMax int, atLeastOne bool) ([]byte, error) {
	early := v.hint >= 0 && atLeastOne // One request then brings both the header and the records.
	if early {
		v.announce(v.hint, int64(bytesMax))
	}
	pos, h, err := l.seek(v, offset)
	if err != nil {
		return dst, err
	}
	want := min(int64(max(bytesMax, 0)), v.limit-pos)
	if want < h.Size() {
		if !atLeastOne {
			return dst, nil
		}
		want = h.Size()
	}
	if !early {
		v.announce(pos, want)
	}
	n := len(dst)
	dst = slices.Grow(dst, int(want))[:n+int(want)]
	err = logfile.ReadFull(v.reader(), dst[n:], pos)
	if errors.Is(err, ErrDamaged) && want > h.Size() { // the first batch may be before the damage
		dst = dst[:n+int(h.Size())]
		err = logfile.ReadFull(v.reader(), dst[n:], pos)
	}
	if err != nil {
		return dst[:n], err
	}
	whole, last, err := wholeBatches(dst[n:], l.store.ordered)
	if err != nil && whole == 0 {
		return dst[:n], fmt.Errorf("%s: segment %d at byte %d: %w", l.name, v.s.base, pos, v.s.batchDamage(pos, pos+h.Size(), err))
	} else if err != nil {
		_ = v.verifyAt(pos+int64(whole), v.limit) // a volume must not keep or copy the damaged bytes
		l.ReportCorrupt(err, "segment", v.s.base, "position", pos+int64(whole))
	} else if last >= v.end { // No checksum covers the base offset, and this one makes a consumer skip records.
		l.ReportCorrupt(fmt.Errorf("%w: a batch ends at offset %d, after its segment", ErrCorrupt, last), "segment", v.s.base)
	}
	l.remember(cursor{seg: v.s, offset: last + 1, pos: pos + int64(whole), pace: v.pace})
	return dst[:n+whole], nil
}

// wholeBatches returns the length of the complete batches in b and their last offset. With verify, it checks their checksums.
func wholeBatches(b []byte, verify bool) (n int, last int64, err error) {
	for len(b)-n >= batch.HeaderSize {
		h, err := batch.DecodeHeader(b[n:])
		if err == nil {
			err = logfile.CheckHeader(h)
		}
		if err == nil && n > 0 && h.BaseOffset <= last {
			// No checksum covers the base offset: a damaged one must not send a consumer back.
			err = fmt.Errorf("offset %d is out of order after %d", h.BaseOffset, last)
		}
		if err != nil {
			return n, last, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if h.Size() > int64(len(b)-n) {
			break
		}
		if verify {
			if _, err := batch.Parse(b[n:]); err != nil {
				return n, last, fmt.Errorf("%w: %w", ErrCorrupt, err)
			}
		}
		n += int(h.Size())
		last = h.LastOffset()
	}
	return n, last, nil
}

// seek finds the first batch of the view whose last offset is not below offset; io.EOF if there is none.
func (l *Log) seek(v view, offset int64) (pos int64, h batch.Header, err error) {
	if v.hint >= 0 {
		return v.scanTo(v.hint, offset)
	}
	if err := l.ensureIndex(v.s); err != nil {
		return 0, h, err
	}
	e, found, err := v.lookupOffset(offset, v.onFile)
	if err == nil && found && int64(e.Pos) >= v.limit {
		// An entry of a batch that is not committed yet, or nonsense: the batches before it will do.
		found, err = false, v.checkEntry(e, v.size())
	}
	if err == nil && found {
		err = v.checkEntry(e, v.limit)
	}
	if errors.Is(err, ErrCorrupt) {
		found = false
		err = l.reindex(v.s)
		if err == nil {
			e, found, err = v.lookupOffset(offset, -1)
			found = found && int64(e.Pos) < v.limit
		}
	}
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return 0, h, err
	}
	if !found || err != nil {
		e.Pos = 0
	}
	return v.scanTo(int64(e.Pos), offset)
}

// size is the end of what was written to the segment, committed or not.
func (v view) size() int64 {
	v.s.log.mu.Lock()
	defer v.s.log.mu.Unlock()
	return v.s.size
}

func (v view) scanTo(from, offset int64) (pos int64, h batch.Header, err error) {
	s, limit := v.s, v.limit
	sc := logfile.NewScanner(v.reader(), from, limit)
	defer sc.Close()
	for skipped := int64(-1); ; skipped = pos {
		pos = sc.Pos
		if h, err = sc.Next(); err == nil && h.LastOffset() < offset {
			continue
		}
		// If no batch holds the offset, damage may have changed the last offset or the length of the previous one.
		if skipped >= 0 && (err != nil || h.BaseOffset > offset) {
			if err := v.verifyAt(skipped, limit); err != nil {
				return pos, h, err
			}
		}
		return pos, h, s.batchDamage(pos, pos, err)
	}
}

// ensureIndex repairs the active segment's index before its first use after an unclean stop.
func (l *Log) ensureIndex(s *segment) error {
	l.mu.Lock()
	idle := l.mu.tail == nil && s == l.activeLocked()
	l.mu.Unlock()
	if !idle {
		return nil
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.deleted.Load() || !l.suspect {
		return nil
	}
	_, err := l.loadTailLocked()
	return err
}

// reindex rebuilds the index of a segment that turned out to be missing or wrong.
func (l *Log) reindex(s *segment) error {
	l.appendMu.Lock()
	l.mu.Lock()
	active := s == l.activeLocked()
	size := s.size
	l.mu.Unlock()
	if !active {
		l.appendMu.Unlock()
		return l.reindexClosed(s)
	}
	defer l.appendMu.Unlock()
	if l.deleted.Load() {
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	}
	t := newTail(s.base, l.config())
	if err := l.rebuildTail(s, t, size); err != nil {
		return err
	}
	l.suspect = false
	l.mu.Lock()
	if old := l.mu.tail; old != nil {
		t.first = old.first
		l.mu.tail = t
	}
	l.mu.Unlock()
	return nil
}

func (l *Log) reindexClosed(s *segment) error {
	l.rebuildMu.Lock()
	defer l.rebuildMu.Unlock()
	if l.deleted.Load() {
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	}
	if s.replaced.Load() {
		return fmt.Errorf("%w: the index of segment %d of %s was replaced by compaction", ErrCorrupt, s.base, l.name)
	}
	l.mu.Lock()
	size := s.size
	l.mu.Unlock()
	_, err := s.rebuildIndex(size)
	return err
}
