package query

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/batch"
)

const (
	// decompressedBytesMax limits the memory for the records of one partition in a response. A larger batch is decoded
	// by itself; see hugeBatch.
	decompressedBytesMax = 64 << 20
	// recordBytes and headerBytes are the approximate sizes of a kgo.Record and a kgo.RecordHeader.
	recordBytes, headerBytes = 160, 40
	// hugeMemoryParts limits a huge batch to this fraction of the runtime's memory limit. The console can run inside a
	// broker, and makes copies of the records that it exports.
	hugeMemoryParts = 4
)

// hugeBatch is held while a read has a batch above decompressedBytesMax in memory. All reads of the process share it.
var hugeBatch = make(chan struct{}, 1)

var errDecompressionLimit = errors.New("the batches of the response are too large to decompress together")

// decompressor is a kgo.Decompressor that limits the total decompressed size of all batches.
type decompressor struct {
	left     int64
	exceeded bool
}

func (u *decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecNone {
		return src, nil
	}
	out, err := batch.Decompress(int8(codec), nil, src, max(u.left, 1))
	u.left -= int64(len(out)) + decodedBytes(out)
	if u.left < 0 || errors.Is(err, batch.ErrTooLarge) {
		u.exceeded = true
		return nil, errDecompressionLimit
	}
	return out, err
}

// hugeDecompressor is a kgo.Decompressor that accepts only one compressed batch.
type hugeDecompressor struct {
	limit int64 // Limits.BatchBytes
	used  bool
}

func (u *hugeDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	switch {
	case codec == kgo.CodecNone:
		return src, nil
	case u.used:
		return nil, errDecompressionLimit
	}
	u.used = true
	if u.limit == 0 {
		return batch.DecompressExactly(int8(codec), src, batch.StoredBytesMax)
	}
	out, err := batch.DecompressExactly(int8(codec), src, min(u.limit, debug.SetMemoryLimit(-1)/hugeMemoryParts))
	if decodedBytes(out) > decompressedBytesMax {
		return nil, fmt.Errorf("the batch has so many records and headers that they exceed %d MiB", decompressedBytesMax>>20)
	}
	return out, err
}

// decodedBytes estimates the memory that kgo allocates for records in addition to their encoded bytes. For example, an
// empty header takes 2 bytes in a batch but headerBytes in memory.
func decodedBytes(records []byte) (total int64) {
	for all := (kbin.Reader{Src: records}); len(all.Src) > 0 && all.Ok(); {
		r := kbin.Reader{Src: all.VarintBytes()}
		r.Int8()    // attributes
		r.Varlong() // timestamp delta
		r.Varint()  // offset delta
		r.VarintBytes()
		r.VarintBytes()
		total += recordBytes + headerBytes*int64(max(r.Varint(), 0))
	}
	return total
}
