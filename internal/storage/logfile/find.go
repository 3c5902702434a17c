package logfile

import (
	"encoding/binary"
	"errors"
	"math"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
)

const (
	// FindTriesMax is the number of candidate positions after which FindBatch gives up looking for an intact batch. The
	// limit is checked only once per read buffer, so it can be exceeded.
	FindTriesMax = 1000
	// findBufferBytes is the size of FindBatch's read buffer.
	findBufferBytes = 64 << 10
)

// FindBatch searches byte by byte, starting at from, for an intact batch whose header satisfies fits. It returns the
// batch's position and header, or -1 if there is none.
func FindBatch(
	f disk.File, from, size int64, triesMax int, fits func(batch.Header) bool,
) (at int64, h batch.Header, err error) {
	const (
		lengthAt = 8
		magicAt  = 16
	)
	buf := make([]byte, findBufferBytes)
	for tries := 0; size-from >= batch.HeaderSize && tries < triesMax; {
		b := buf[:min(int64(len(buf)), size-from)]
		if err := ReadFull(f, b, from); err != nil {
			return -1, h, err
		}
		n := len(b) - batch.HeaderSize + 1
		for i := range n {
			// This cheap test rules out nearly all positions.
			length := int64(binary.BigEndian.Uint32(b[i+lengthAt:]))
			plausible := b[i+magicAt] == 2 && b[i] == 0 // format v2, and a base offset below 2^56
			lengthFits := length <= math.MaxInt32 && length <= size-from-int64(i)
			if !plausible || !lengthFits {
				continue
			}
			tries++
			if h, err = wholeBatch(f, from+int64(i), size); err == nil && fits(h) {
				return from + int64(i), h, nil
			} else if err != nil && !errors.Is(err, ErrCorrupt) {
				return -1, h, err
			}
		}
		from += int64(n)
	}
	return -1, h, nil
}

// wholeBatch reads the batch at a position and checks its checksum.
func wholeBatch(f disk.File, pos, size int64) (batch.Header, error) {
	sc := NewScanner(f, pos, size)
	defer sc.Close()
	h, err := sc.Next()
	if err == nil {
		err = sc.Verify(h)
	}
	return h, err
}

// HasUnwrittenSector reports whether a power loss can explain the invalid bytes [from, to) of a segment of the given
// size, which start at a batch boundary. A write that has not reached the disk leaves zeros, from its start or from
// that of a sector to the end of the sector.
func HasUnwrittenSector(f disk.File, from, to, size int64) (bool, error) {
	buf := make([]byte, disk.SectorBytes)
	for from < min(to, size) {
		b := buf[:min(disk.SectorBytes-from%disk.SectorBytes, size-from)]
		if err := ReadFull(f, b, from); err != nil {
			return false, err
		}
		if disk.IsZero(b) {
			return true, nil
		}
		from += int64(len(b))
	}
	return false, nil
}
