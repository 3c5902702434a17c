package seglog

import (
	"syscall"

	"ottla/internal/disk"
	"ottla/internal/logfile"
)

// SpanBytesMin is the size of the smallest Span. Fewer bytes are cheaper to copy.
const SpanBytesMin = 128 << 10

// Span is a run of whole, committed batches that stays in its segment's file until it is sent. It keeps that file open
// and unchanged until Release, also if retention, compaction or the deletion of the topic removes the segment.
type Span struct {
	Next int64 // the offset after the last batch

	s         *segment
	file      disk.Sender
	pos, size int64
}

// Len returns the size of the batches in bytes.
func (p *Span) Len() int64 { return p.size }

// SendTo writes length bytes of the span, from its byte from on, to a socket.
func (p *Span) SendTo(conn syscall.RawConn, from, length int64) (int64, error) {
	return p.file.SendTo(conn, p.pos+from, length)
}

// Release must be called exactly once.
func (p *Span) Release() {
	p.s.log.store.spans.Add(-1)
	p.s.release()
}

// Locate is like Read, but leaves the batches in the file, and takes only those that start before the offset end. It
// checks their headers as Read does.
//
// It returns nil if the batches are smaller than SpanBytesMin, if the file cannot send them, if too many spans exist,
// and after any error. The caller then uses Read, which reports the error.
func (l *Log) Locate(offset, end int64, bytesMax int) *Span {
	if l.store.ordered || bytesMax < SpanBytesMin { // On an ordered file system, Read verifies the checksums.
		return nil
	}
	l.touched.Store(true)
	v, _, err := l.viewAt(offset)
	if err != nil || v.s == nil {
		return nil
	}
	var p *Span
	// Slow clients hold their spans for long. They must not keep more files open than the store allows.
	if int(l.store.spans.Add(1)) <= l.store.files.max/2 {
		p = l.locate(v, offset, end, int64(bytesMax))
	}
	if p == nil {
		l.store.spans.Add(-1)
		v.s.release()
		return nil
	}
	l.remember(cursor{seg: v.s, offset: p.Next, pos: p.pos + p.size})
	l.store.metrics.ReadBytes.Add(float64(p.size))
	return p
}

func (l *Log) locate(v view, offset, end, bytesMax int64) *Span {
	limit := min(v.limit, v.s.inFile.Load())
	if limit-max(v.hint, 0) < SpanBytesMin { // A consumer that has caught up pays for no further system call.
		return nil
	}
	f, _ := v.s.handle(false)
	file, ok := f.(disk.Sender)
	if !ok {
		return nil
	}
	pos, _, err := l.seek(v, offset)
	limit = min(limit, pos+bytesMax)
	// Without Load, each header that is not cached would be a small read from the disk. And an error of the disk would
	// occur in the middle of the response, where it can only close the connection.
	if err != nil || limit-pos < SpanBytesMin || file.Load(pos, limit-pos) != nil {
		return nil
	}
	p := &Span{Next: -1, s: v.s, file: file, pos: pos}
	sc := logfile.NewScanner(f, pos, limit)
	defer sc.Close()
	for {
		h, err := sc.Next()
		if err != nil || h.BaseOffset < p.Next || h.BaseOffset >= end {
			break
		}
		p.Next, p.size = h.LastOffset()+1, sc.Pos-pos
	}
	if p.size < SpanBytesMin {
		return nil
	}
	return p
}
