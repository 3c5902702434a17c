package batch

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"sync"

	"golang.org/x/sync/semaphore"
)

// A small batch can decompress to a thousand times its size. This file bounds the memory of all decompressions in the
// process: the larger the result, the fewer may exist at a time.

const (
	// DecompressedBytesMin is the size to which a produced batch may decompress in any topic.
	DecompressedBytesMin = 64 << 20
	// DecompressedBytesMax is the size to which a produced batch may decompress at most, whatever its topic allows.
	DecompressedBytesMax = 1 << 30
	// StoredBytesMax limits the decompressed size of a batch that is read from a log. It is above DecompressedBytesMax,
	// because records can grow when the broker rewrites their offsets or timestamps.
	StoredBytesMax = math.MaxInt32

	// The sizes of buffers are the powers of two from bufferBytesMin to DecompressedBytesMin.
	bufferBytesMin = 64 << 10
	// smallBytesMax is the size up to which a decompression never waits.
	smallBytesMax = 1 << 20
	// largeBytesMax limits the sum of the larger buffers that are in use.
	largeBytesMax = 2 * DecompressedBytesMin
	// expansionMax is the highest ratio that a batch's own claim is believed to have. It is that of gzip's format.
	expansionMax = 1032
	// retryGrowth is the factor by which a buffer grows if the result did not fit. It keeps the wasted work small.
	retryGrowth = 16
	// blockRoomBytes is the most that a decoder reserves after the end of its output: one block of LZ4.
	blockRoomBytes = 4 << 20
)

// DecompressedLimit returns the size to which a produced batch of the given size may decompress, in a topic with the
// given max.message.bytes.
func DecompressedLimit(batchBytes, messageBytesMax int64) int64 {
	return min(max(DecompressedBytesMin, 4*batchBytes, messageBytesMax), DecompressedBytesMax)
}

var (
	buffers [bits.UintSize]sync.Pool // of *[]byte, by the binary logarithm of their size
	large   = semaphore.NewWeighted(largeBytesMax)
	huge    = make(chan struct{}, 1) // for results above DecompressedBytesMin
)

// unfolded is decompressed data. The caller must release it.
type unfolded struct {
	data   []byte
	size   int64   // of the buffer that data may take; 0 if it has none
	buffer *[]byte // from the pool for size; nil if data is never reused
	huge   bool    // it holds the slot of huge
}

func (u unfolded) release() {
	if u.buffer != nil {
		poolFor(u.size).Put(u.buffer)
	}
	if u.size > smallBytesMax {
		large.Release(u.size)
	}
	if u.huge {
		<-huge
	}
}

func poolFor(size int64) *sync.Pool { return &buffers[bits.TrailingZeros64(uint64(size))] }

// reserveOwned waits until a result of the given size may exist.
func reserveOwned(size int64) unfolded {
	if size > smallBytesMax {
		_ = large.Acquire(context.Background(), size) // Only the context could make it fail.
	}
	return unfolded{size: size}
}

// reservePooled is like reserveOwned, but also takes a buffer for the result.
func reservePooled(size int64) unfolded {
	u := reserveOwned(size)
	u.buffer, _ = poolFor(size).Get().(*[]byte)
	if u.buffer == nil {
		u.buffer = new(make([]byte, 0, size+zstdBlockRoomBytes))
	}
	u.data = *u.buffer
	return u
}

// decompressPooled is Decompress into a buffer that is reused.
//
// Data that has a valid checksum and does not decompress was sent that way. A retry would not help, so the error is
// ErrInvalidRecord instead of ErrCorrupt.
func decompressPooled(codec int8, src []byte, maxBytes int64) (unfolded, error) {
	u, err := decompressBounded(codec, src, maxBytes, reservePooled)
	if errors.Is(err, ErrCorrupt) {
		// The result must not match ErrCorrupt any longer.
		err = fmt.Errorf("%s: %w", err.Error(), ErrInvalidRecord)
	}
	return u, err
}

// decompressOwned decompresses a stored batch into memory that is never reused.
func decompressOwned(codec int8, src []byte) (unfolded, error) {
	return decompressBounded(codec, src, StoredBytesMax, reserveOwned)
}

// decompressBounded reserves the memory that the data is expected to need, and starts again with more if that was
// wrong. It holds no memory while it waits for more, so huge batches do not delay the others.
func decompressBounded(codec int8, src []byte, maxBytes int64, reserve func(int64) unfolded) (unfolded, error) {
	expected := min(expectedSize(codec, src), expansionMax*int64(len(src)), maxBytes, DecompressedBytesMin)
	size := int64(1) << bits.Len64(uint64(max(expected, bufferBytesMin)-1))
	for {
		u := reserve(size)
		data, err := Decompress(codec, u.data, src, min(maxBytes, size))
		if err == nil {
			u.data = data
			return u, nil
		}
		u.release()
		if !errors.Is(err, ErrTooLarge) || maxBytes <= size {
			return unfolded{}, err
		}
		if size == DecompressedBytesMin {
			return decompressHuge(codec, src, maxBytes)
		}
		size = min(retryGrowth*size, DecompressedBytesMin)
	}
}

func decompressHuge(codec int8, src []byte, maxBytes int64) (unfolded, error) {
	huge <- struct{}{}
	data, err := DecompressExactly(codec, src, maxBytes)
	if err != nil {
		<-huge
		return unfolded{}, err
	}
	return unfolded{data: data, huge: true}, nil
}

// expectedSize returns the space that src needs according to its own headers, without decompressing it. The result
// usually suffices, but it can be wrong, so it only selects a buffer.
func expectedSize(codec int8, src []byte) int64 {
	switch codec {
	case CodecGzip:
		return expectedGzipSize(src)
	case CodecSnappy:
		size, _ := measureSnappy(src) // The decompression reports the error.
		return size
	case CodecLZ4:
		return expectedLZ4Size(src)
	case CodecZstd:
		return expectedZstdSize(src)
	}
	return 0
}

// DecompressExactly is like Decompress, but measures the result first. It takes twice the time, but allocates the
// result only once, and not at all if that exceeds maxBytes.
func DecompressExactly(codec int8, src []byte, maxBytes int64) ([]byte, error) {
	size, err := measure(codec, src, min(maxBytes, StoredBytesMax))
	if err != nil {
		return nil, err
	}
	return Decompress(codec, make([]byte, 0, size+blockRoomBytes), src, size)
}

// DecompressedSize returns the size of the batch's records without compression, and does not hold them in memory. It
// returns ErrTooLarge if that is above DecompressedBytesMax.
func (b Batch) DecompressedSize() (int64, error) {
	codec := b.Header().Codec()
	if codec == CodecNone {
		return int64(len(b.payload())), nil
	}
	u, err := decompressPooled(codec, b.payload(), smallBytesMax)
	defer u.release()
	if !errors.Is(err, ErrTooLarge) {
		return int64(len(u.data)), err
	}
	huge <- struct{}{} // The window of zstd can be larger than DecompressedBytesMin.
	defer func() { <-huge }()
	return measure(codec, b.payload(), DecompressedBytesMax)
}

// measure returns the size to which src decompresses, or ErrTooLarge if that is above maxBytes.
func measure(codec int8, src []byte, maxBytes int64) (size int64, err error) {
	switch codec {
	case CodecGzip:
		size, err = measureGzip(src, maxBytes)
	case CodecSnappy:
		size, err = measureSnappy(src)
	case CodecLZ4:
		size, err = measureLZ4(src, maxBytes)
	case CodecZstd:
		size, err = measureZstd(src, maxBytes)
	default:
		err = fmt.Errorf("%s: %w", CodecName(codec), ErrUnsupportedCompression)
	}
	if err == nil && size > maxBytes {
		return 0, tooLarge(codec, maxBytes)
	}
	return size, err
}
