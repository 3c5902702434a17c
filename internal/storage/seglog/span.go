package seglog

import (
	"errors"
	"io/fs"
	"slices"
	"sync"
	"syscall"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

const (
	// SpanBytesMin is the minimum size of a Span. For less data, copying is cheaper than sending directly from the
	// file.
	SpanBytesMin = 128 << 10
	// spanHeadersMax is the break-even point for using the offset index: reading this many batch headers takes as long
	// as one index search.
	spanHeadersMax = 16
	// loadsAfterMiss is the number of Spans for which a segment skips the page cache check after a cache miss, and
	// loads their bytes unconditionally. Loading bytes that are already cached costs 10% more CPU time, but a check
	// that misses disturbs the kernel's read-ahead.
	loadsAfterMiss = 64
	// stopsMax limits the offset index entries that are cached from one index search, which reads indexWindowBytes of
	// the index. Each such entry, called a stop, is near the position where one of the consumer's next fetches should
	// end.
	stopsMax         = 16
	indexWindowBytes = 12 << 10
	// stopSlackBytes is a tolerance for reusing a cached index entry. An entry at most this many bytes before the end
	// of a Span is used without a new index search, even if the batches are small.
	stopSlackBytes = 16 << 10
)

var indexWindows = sync.Pool{New: func() any { return new([indexWindowBytes]byte) }}

// Span is a sequence of complete, committed batches that is sent directly from its segment's file. It keeps that file
// open and unchanged until Release, even if retention, compaction or topic deletion removes the segment.
type Span struct {
	Next int64 // the offset after the last batch

	segment   *segment
	file      disk.Sender
	pos, size int64
}

// Len returns the size of the batches in bytes.
func (p *Span) Len() int64 { return p.size }

// SendTo writes the bytes [from, from+length) of the span to a socket.
func (p *Span) SendTo(conn syscall.RawConn, from, length int64) (int64, error) {
	n, err := p.file.SendTo(conn, p.pos+from, length)
	// After a file error, disable spans for this segment. The response is already partly sent, so the server can only
	// close the connection. The client's retry then goes through Read, which reports the error for this partition
	// alone.
	if _, ofFile := errors.AsType[*fs.PathError](err); ofFile {
		p.segment.sendFailed.Store(true)
	}
	return n, err
}

// Release releases the span's file. It must be called exactly once.
func (p *Span) Release() {
	p.segment.log.store.spans.Add(-1)
	p.segment.release()
}

// Locate is like Read, but returns the batches' location in the file instead of their bytes. It includes only batches
// whose base offset is less than end. In a long sequence of small batches, it checks only the first and last few
// headers, provided that this process appended the batches or has checked them before.
//
// The check finds the batch boundary, and detects an offset that goes backwards, which no checksum covers. If the disk
// corrupts one of the other headers while the broker runs, it can reach the client, as with Kafka.
//
// It returns nil if the batches total less than SpanBytesMin, if the file does not support direct sending, if too many
// spans exist, and after any error. The caller then uses Read, which reports the error.
func (l *Log) Locate(offset, end int64, bytesMax int) *Span {
	// In a cluster, batch checksums must be verified on reading. Only Read does that, so return no span.
	if l.store.ordered || bytesMax < SpanBytesMin {
		return nil
	}
	l.touched.Store(true)
	v, _, err := l.viewAt(offset)
	if err != nil || v.s == nil {
		return nil
	}
	var p *Span
	// Slow clients hold their spans for a long time, so spans may use only half of the open-file limit.
	if int(l.store.spans.Add(1)) <= l.store.files.max/2 {
		p = l.locate(&v, offset, end, int64(bytesMax))
	}
	if p == nil {
		l.store.spans.Add(-1)
		v.s.release()
		return nil
	}
	l.remember(cursor{seg: v.s, offset: p.Next, pos: p.pos + p.size, stops: v.stops})
	l.store.metrics.ReadBytes.Add(float64(p.size))
	return p
}

func (l *Log) locate(v *view, offset, end, bytesMax int64) *Span {
	inFile := min(v.limit, v.s.inFile.Load())
	// Return before any I/O if too few bytes remain for a span, as for a consumer that has caught up.
	if inFile-max(v.hint, 0) < SpanBytesMin || v.s.sendFailed.Load() {
		return nil
	}
	f, _ := v.s.handle(false) // After an error, f is no Sender, and Read reports the error.
	file, ok := f.(disk.Sender)
	if !ok {
		return nil
	}
	pos, h, err := l.seek(*v, offset)
	limit := min(inFile, pos+bytesMax)
	if err != nil || limit-pos < max(SpanBytesMin, h.Size()) || h.BaseOffset >= end {
		return nil
	}
	if err := v.s.load(file, pos, limit); err != nil {
		return nil
	}
	p := &Span{Next: h.LastOffset() + 1, segment: v.s, file: file, pos: pos, size: h.Size()}
	sc := logfile.NewScanner(f, pos+p.size, inFile)
	defer sc.Close()
	// take adds the scanner's next batch to the span if it is valid and within the size and offset limits. It reports
	// whether it did.
	take := func(valid func(batch.Header) bool) bool {
		h, err := sc.Next()
		inRange := h.BaseOffset >= p.Next && h.BaseOffset < end
		if err != nil || sc.Pos > limit || !inRange || !valid(h) {
			return false
		}
		p.Next = h.LastOffset() + 1
		p.size = sc.Pos - pos
		return true
	}
	checked := v.s.checkedBytes.Load()
	trusted := pos >= v.s.foundBytes.Load() || limit <= checked // this process has appended or checked the batches
	manyBatches := limit-pos > spanHeadersMax*h.Size()
	if trusted && manyBatches { // Skip to an indexed batch near the limit.
		e, ok := v.stopNear(limit-h.Size(), max(spanHeadersMax/2*h.Size(), stopSlackBytes), bytesMax, end)
		if ok && int64(e.Pos) > sc.Pos {
			sc.Pos = int64(e.Pos)
			take(func(h batch.Header) bool { return h.LastOffset() == v.s.base+int64(e.Rel) })
			sc.Pos = pos + p.size
		}
	}
	for more := true; more; {
		more = take(func(batch.Header) bool { return true })
	}
	if pos <= checked && pos+p.size > checked {
		v.s.checkedBytes.CompareAndSwap(checked, pos+p.size)
	}
	if p.size < SpanBytesMin {
		return nil
	}
	return p
}

// stopNear returns an offset index entry at or before the file position pos, for a batch whose offsets are all less
// than end. It uses a cached entry if that lies in [pos-slack, pos], and otherwise searches the index for the closest
// one.
//
// An index search takes a tenth of the CPU time spent on a span, so stopNear also caches entries for the consumer's
// next spans. The argument step is the expected size of each of those spans, in bytes.
func (v *view) stopNear(pos, slack, step, end int64) (logfile.OffsetEntry, bool) {
	within := func(e logfile.OffsetEntry) bool { return int64(e.Pos) <= pos && v.s.base+int64(e.Rel) < end }
	if len(v.stops) == 0 || !within(v.stops[0]) || int64(v.stops[0].Pos) < pos-slack {
		v.stops = nil
		buf := indexWindows.Get().(*[indexWindowBytes]byte)
		defer indexWindows.Put(buf)
		// After an error, v.stops is empty, and the caller falls back to reading every header.
		_ = v.s.withIndex(logfile.IndexSuffix, logfile.OffsetEntryBytes, v.onFile, func(f disk.File, n int) error {
			window, err := logfile.ReadIndexAround(f, n, logfile.OffsetEntryBytes, buf[:], func(b []byte) bool {
				return within(logfile.DecodeOffsetEntry(b))
			})
			if err == nil {
				v.stops = stopsIn(window, within, step)
			}
			return err
		})
	}
	if len(v.stops) == 0 {
		return logfile.OffsetEntry{}, false
	}
	e := v.stops[0]
	v.stops = v.stops[1:]
	return e, true
}

// stopsIn selects up to stopsMax offset index entries to cache from the encoded entries in window. The first is the
// last entry e for which within(e) is true. Each further one is the last entry that points at most step bytes past the
// previously selected one. If no entry is that close, the next entry is selected.
func stopsIn(window []byte, within func(logfile.OffsetEntry) bool, step int64) []logfile.OffsetEntry {
	var stops []logfile.OffsetEntry
	for b := range slices.Chunk(window, logfile.OffsetEntryBytes) {
		switch e, n := logfile.DecodeOffsetEntry(b), len(stops); {
		case within(e):
			stops = append(stops[:0], e)
		case n == 0:
			return nil
		case n > 1 && int64(e.Pos) <= int64(stops[n-2].Pos)+step:
			stops[n-1] = e
		case n == stopsMax:
			return stops
		default:
			stops = append(stops, e)
		}
	}
	return stops
}

// load reads the bytes [from, to) of the file into the page cache unless they are already cached. The caller needs only
// the batch headers, but loading the whole range keeps disk reads sequential.
func (s *segment) load(file disk.Sender, from, to int64) error {
	if s.loadsLeft.Load() > 0 {
		s.loadsLeft.Add(-1)
	} else if file.Cached(to - 1) {
		return nil
	} else {
		s.loadsLeft.Store(loadsAfterMiss)
	}
	return file.Load(from, to-from)
}
