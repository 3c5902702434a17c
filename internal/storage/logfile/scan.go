package logfile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sync"

	"ottla/internal/protocol/batch"
)

const (
	scanChunkBytes = 64 << 10 // read at once while batches are small
	scanProbeBytes = 4 << 10  // read first
	// crcFrom is where the part of a batch that its checksum covers begins (the attributes).
	crcFrom = 21
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var scanBuffers = sync.Pool{New: func() any { b := make([]byte, scanChunkBytes); return &b }}

// Scanner walks the batch headers of a file. It never allocates by what the bytes say.
type Scanner struct {
	Pos  int64 // of the next header; it may be moved to where another batch begins
	f    io.ReaderAt
	end  int64 // of what may be read
	last int64 // size of the batch before
	buf  *[]byte
	at   int64 // file position of (*buf)[0]
	n    int   // valid bytes in buf
}

// NewScanner returns one for the batches in [pos, end). It is to be closed.
func NewScanner(f io.ReaderAt, pos, end int64) *Scanner {
	return &Scanner{f: f, Pos: pos, end: end, buf: scanBuffers.Get().(*[]byte)}
}

// Close gives the buffer back.
func (s *Scanner) Close() {
	if s.buf != nil {
		scanBuffers.Put(s.buf)
		s.buf = nil
	}
}

// Next returns the header at Pos and moves behind the batch. At the end it returns io.EOF; a batch that is malformed or
// reaches past the end is ErrCorrupt, and Pos stays on it.
func (s *Scanner) Next() (batch.Header, error) {
	if s.Pos >= s.end {
		return batch.Header{}, io.EOF
	}
	if s.end-s.Pos < batch.HeaderSize {
		return batch.Header{}, fmt.Errorf("%w: only %d bytes remain at byte %d, a batch header needs %d", ErrCorrupt, s.end-s.Pos, s.Pos, batch.HeaderSize)
	}
	b, err := s.window(batch.HeaderSize)
	if err != nil {
		return batch.Header{}, err
	}
	h, err := batch.DecodeHeader(b)
	if err == nil {
		err = CheckHeader(h)
	}
	if err != nil {
		return h, fmt.Errorf("%w: at byte %d: %w", ErrCorrupt, s.Pos, err)
	}
	if h.Size() > s.end-s.Pos {
		return h, fmt.Errorf("%w: batch of %d bytes at byte %d is truncated to %d", ErrCorrupt, h.Size(), s.Pos, s.end-s.Pos)
	}
	s.last = h.Size()
	s.Pos += h.Size()
	return h, nil
}

// CheckHeader refuses what no batch of ours has.
func CheckHeader(h batch.Header) error {
	if h.BaseOffset < 0 || h.LastOffsetDelta < 0 || h.RecordCount < 0 || h.BaseOffset > math.MaxInt64-int64(h.LastOffsetDelta)-1 {
		return fmt.Errorf("invalid batch header: base offset %d, last offset delta %d, %d records", h.BaseOffset, h.LastOffsetDelta, h.RecordCount)
	}
	return nil
}

// CheckImported is like CheckHeader, for a batch of another cluster. It also rejects sizes that recovery cannot read.
func CheckImported(h batch.Header) error {
	if h.Size() > math.MaxInt32 || h.Control() && h.Size() > controlBytesMax {
		return fmt.Errorf("batch at offset %d is too large for its kind: %d bytes", h.BaseOffset, h.Size())
	}
	return CheckHeader(h)
}

// window returns n bytes at Pos; they are within end.
func (s *Scanner) window(n int64) ([]byte, error) {
	if s.Pos >= s.at && s.Pos+n <= s.at+int64(s.n) {
		return (*s.buf)[s.Pos-s.at:][:n], nil
	}
	want := int64(scanChunkBytes)
	if s.last > 2*scanProbeBytes {
		want = n // The next batch is probably large too, so only its header is of use.
	} else if s.n == 0 {
		want = scanProbeBytes // most often a fetch knows where to begin, and looks at one header only
	}
	want = min(max(want, n), s.end-s.Pos)
	if err := ReadFull(s.f, (*s.buf)[:want], s.Pos); err != nil {
		s.n = 0
		return nil, err
	}
	s.at, s.n = s.Pos, int(want)
	return (*s.buf)[:n], nil
}

// controlBytesMax bounds a control batch: its one record says who ended what.
const controlBytesMax = 4 << 10

// Whole returns the batch whose header Next just returned, valid until the next call. It is for control batches.
func (s *Scanner) Whole(h batch.Header) (batch.Batch, error) {
	start := s.Pos - h.Size()
	if h.Size() > controlBytesMax {
		return batch.Batch{}, fmt.Errorf("%w: control batch of %d bytes at byte %d exceeds the limit of %d", ErrCorrupt, h.Size(), start, controlBytesMax)
	}
	if start < s.at || s.Pos > s.at+int64(s.n) {
		if err := ReadFull(s.f, (*s.buf)[:h.Size()], start); err != nil {
			s.n = 0
			return batch.Batch{}, err
		}
		s.at, s.n = start, int(h.Size())
	}
	b, err := batch.Parse((*s.buf)[start-s.at : s.Pos-s.at])
	if err != nil {
		return batch.Batch{}, fmt.Errorf("%w: control batch at byte %d: %w", ErrCorrupt, start, err)
	}
	return b, nil
}

// Verify checks the checksum of the batch whose header Next just returned.
func (s *Scanner) Verify(h batch.Header) error {
	start := s.Pos - h.Size()
	var sum uint32
	for at := start + crcFrom; at < s.Pos; {
		if at < s.at || at >= s.at+int64(s.n) {
			want := min(scanChunkBytes, s.end-at)
			if err := ReadFull(s.f, (*s.buf)[:want], at); err != nil {
				s.n = 0
				return err
			}
			s.at, s.n = at, int(want)
		}
		chunk := (*s.buf)[at-s.at : min(s.Pos-s.at, int64(s.n))]
		sum = crc32.Update(sum, castagnoli, chunk)
		at += int64(len(chunk))
	}
	if sum != h.CRC {
		return fmt.Errorf("%w: batch at byte %d: checksum %08x, stored %08x", ErrCorrupt, start, sum, h.CRC)
	}
	return nil
}

// ReadFull reads exactly len(p) bytes; a file that is shorter than believed is corrupt.
func ReadFull(f io.ReaderAt, p []byte, at int64) error {
	n, err := f.ReadAt(p, at)
	switch {
	case n == len(p):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return fmt.Errorf("%w: read only %d of %d bytes at byte %d", ErrCorrupt, n, len(p), at)
	default:
		return fmt.Errorf("%w: read: %w", ErrIO, err)
	}
}
