package compact

import (
	"fmt"
	"io"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// bufferBytes is the size of the read buffer. It grows for larger batches.
const bufferBytes = 1 << 20

// Reader reads the batches of a segment sequentially.
type Reader struct {
	Pos   int64 // position of the next batch; callers must not modify it
	file  io.ReaderAt
	end   int64
	read  func(bytes int) error
	buf   []byte // buffered bytes, starting at Pos
	space []byte
}

// NewReader returns a Reader for the first size bytes of f. The callback is invoked before each read from f, with the
// number of bytes to be read.
func NewReader(f io.ReaderAt, size int64, read func(bytes int) error) *Reader {
	return &Reader{file: f, end: size, read: read}
}

// Next returns the next batch, which is valid until the following call. It returns io.EOF after the last batch, and
// logfile.ErrCorrupt for an invalid or incomplete one.
func (r *Reader) Next() (batch.Batch, error) {
	if r.Pos >= r.end {
		return batch.Batch{}, io.EOF
	}
	if err := r.fill(batch.HeaderSize); err != nil {
		return batch.Batch{}, err
	}
	h, err := batch.DecodeHeader(r.buf)
	if err == nil {
		err = logfile.CheckHeader(h)
	}
	if err == nil && h.Size() > r.end-r.Pos {
		err = fmt.Errorf("batch of %d bytes is truncated to %d", h.Size(), r.end-r.Pos)
	}
	if err != nil {
		return batch.Batch{}, fmt.Errorf("%w: %w", logfile.ErrCorrupt, err)
	}
	if h.Size() > bufferBytes {
		// Verify the checksum first, so that a corrupt length cannot cause a huge allocation.
		sc := logfile.NewScanner(r.file, r.Pos, r.end)
		defer sc.Close()
		h, err = sc.Next()
		if err != nil {
			return batch.Batch{}, err
		}
		if err := sc.Verify(h); err != nil {
			return batch.Batch{}, err
		}
	}
	if err := r.fill(h.Size()); err != nil {
		return batch.Batch{}, err
	}
	b, err := batch.Parse(r.buf[:h.Size()])
	if err != nil {
		return batch.Batch{}, fmt.Errorf("%w: %w", logfile.ErrCorrupt, err)
	}
	r.buf = r.buf[h.Size():]
	r.Pos += h.Size()
	return b, nil
}

// fill ensures that at least n bytes are buffered.
func (r *Reader) fill(n int64) error {
	if n > r.end-r.Pos {
		return fmt.Errorf("%w: %d extra bytes after the last batch", logfile.ErrCorrupt, r.end-r.Pos)
	}
	if int64(len(r.buf)) >= n {
		return nil
	}
	want := min(max(n, bufferBytes), r.end-r.Pos)
	rest := len(r.buf)
	space := r.space
	if int64(cap(space)) < want {
		space = make([]byte, want)
	}
	space = space[:want]
	copy(space, r.buf) // move the unread bytes to the front; the slices may overlap
	if err := r.read(int(want) - rest); err != nil {
		return err
	}
	if err := logfile.ReadFull(r.file, space[rest:], r.Pos+int64(rest)); err != nil {
		return err
	}
	r.space = space
	r.buf = space
	return nil
}
