package logfile

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
)

// A key file describes a compacted segment, so that later compactions need not read it. It has a header (Summary) and a
// Bloom filter of the segment's keys. The filter is split into blocks with separate checksums, and all bits of a key
// are in one block, so a lookup reads little. The file is optional, and is never synced: an invalid one counts as
// absent.

const (
	// KeysSuffix ends like the name of an unfinished segment on purpose. Versions that do not maintain key files remove
	// them when they open the log, before they can change a segment, and their checks accept the name.
	KeysSuffix = ".keys" + CleanedSuffix
	// SummaryProducersMax limits each list of producer ids in a Summary.
	SummaryProducersMax = 128
	// Never is the time in a Summary of an event that does not occur.
	Never = math.MaxInt64

	keysMagic       = 0x4f4b4631 // "OKF1"
	keyBlockBytes   = 512
	keysPerBlockMax = keyBlockBytes * 8 / 16 // 16 to 32 bits for each key: at most 1 false positive in 1,500 lookups
	keyProbes       = 11
	// A filter takes at most keyFilterBytesMax, and 1/keyFilterShare of its segment. Further keys make it less
	// selective.
	keyFilterBytesMax = 32 << 20
	keyFilterShare    = 8
)

// Summary is the header of a key file.
type Summary struct {
	SummaryFields
	// Open lists the producers whose transaction has a batch in the segment, and its marker in a later one. Closed
	// lists those whose transaction has its marker in the segment, and had a batch in an earlier one.
	Open, Closed []int64
}

// SummaryFields is the part of a Summary that has a fixed size, in the order of the file.
type SummaryFields struct {
	Base, End, Size int64 // the segment's offsets [Base, End), and its bytes
	LastPos         int64 // the position of the last batch
	LastCRC         uint32
	Blocks          uint32 // the size of the filter; a power of two
	TombstoneAt     int64  // the earliest delete horizon of a tombstone, in Unix milliseconds
	VisitAt         int64  // when markers or empty batches need the next visit
}

// KeyHash returns the hash by which filters know a key: FNV-1a, mixed so that all bits are usable.
func KeyHash(key []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, b := range key {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return mix(h)
}

// mix is the output function of SplitMix64.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// keyBlock returns the block of a key. It uses the high bits, so sorted hashes visit the blocks in order.
func keyBlock(hash uint64, blocks int) int {
	i, _ := bits.Mul64(hash, uint64(blocks))
	return int(i)
}

// keyBit returns the byte and the mask of a key's bit in its block. The segment's base varies the bits, so that a key
// is not a false positive of many segments at once.
func keyBit(hash uint64, base int64, probe int) (int, byte) {
	bit := mix(hash+uint64(base)*keyProbes+uint64(probe)) % (keyBlockBytes * 8)
	return int(bit / 8), 1 << (bit % 8)
}

// KeyFilter is a filter that is being built.
type KeyFilter struct {
	base int64
	keys int
	bits []byte
}

// NewKeyFilter returns an empty filter for a segment of about bytesMax or less.
func NewKeyFilter(base, bytesMax int64) *KeyFilter {
	blocks := max(min(bytesMax/keyFilterShare, keyFilterBytesMax)/keyBlockBytes, 1)
	return &KeyFilter{base: base, bits: make([]byte, keyBlockBytes<<(bits.Len64(uint64(blocks))-1))}
}

func (f *KeyFilter) blocks() int { return len(f.bits) / keyBlockBytes }

// Add adds a key.
func (f *KeyFilter) Add(key []byte) {
	hash := KeyHash(key)
	block := f.bits[keyBlock(hash, f.blocks())*keyBlockBytes:]
	for probe := range keyProbes {
		at, mask := keyBit(hash, f.base, probe)
		block[at] |= mask
	}
	f.keys++
}

// shrink joins pairs of blocks until the filter suits its keys and its segment. The number of keys is not known before.
func (f *KeyFilter) shrink(segmentBytes int64) {
	for n := f.blocks() / 2; n > 0; n /= 2 {
		keysFitHalf := f.keys <= n*keysPerBlockMax
		tooLarge := int64(len(f.bits)) > segmentBytes/keyFilterShare
		if !keysFitHalf && !tooLarge {
			return
		}
		for i := range n {
			to := f.bits[i*keyBlockBytes:][:keyBlockBytes]
			from := f.bits[2*i*keyBlockBytes:]
			for k := range to {
				to[k] = from[k] | from[keyBlockBytes+k]
			}
		}
		f.bits = f.bits[:n*keyBlockBytes]
	}
}

// Encode sets s.Blocks, and returns the key file.
func (f *KeyFilter) Encode(s *Summary) []byte {
	f.shrink(s.Size)
	s.Blocks = uint32(f.blocks())
	out, sum := s.encode()
	for i := range f.blocks() {
		block := f.bits[i*keyBlockBytes:][:keyBlockBytes]
		out = binary.BigEndian.AppendUint32(append(out, block...), crc32.Update(sum+uint32(i), castagnoli, block))
	}
	return out
}

// encode returns the header, and the checksum with which it ends.
func (s *Summary) encode() (out []byte, sum uint32) {
	parts := []any{uint32(keysMagic), s.SummaryFields, uint16(len(s.Open)), uint16(len(s.Closed)), s.Open, s.Closed}
	for _, part := range parts {
		var err error
		if out, err = binary.Append(out, binary.BigEndian, part); err != nil {
			panic("BUG: encode a key file: " + err.Error())
		}
	}
	sum = crc32.Checksum(out, castagnoli)
	return binary.BigEndian.AppendUint32(out, sum), sum
}

// ReadSummary reads the header of a key file.
func ReadSummary(f io.ReaderAt) (*Summary, error) {
	var fixed struct {
		Magic        uint32
		Fields       SummaryFields
		Open, Closed uint16
	}
	r := io.NewSectionReader(f, 0, math.MaxInt64)
	if err := binary.Read(r, binary.BigEndian, &fixed); err != nil {
		return nil, fmt.Errorf("%w: key file: %w", ErrCorrupt, err)
	}
	if fixed.Magic != keysMagic || max(fixed.Open, fixed.Closed) > SummaryProducersMax || fixed.Fields.Blocks == 0 {
		return nil, fmt.Errorf("%w: key file: invalid header", ErrCorrupt)
	}
	s := &Summary{SummaryFields: fixed.Fields, Open: make([]int64, fixed.Open), Closed: make([]int64, fixed.Closed)}
	var stored uint32
	for _, part := range []any{s.Open, s.Closed, &stored} {
		if err := binary.Read(r, binary.BigEndian, part); err != nil {
			return nil, fmt.Errorf("%w: key file: %w", ErrCorrupt, err)
		}
	}
	if _, sum := s.encode(); sum != stored {
		return nil, fmt.Errorf("%w: key file: checksum %08x, stored %08x", ErrCorrupt, sum, stored)
	}
	return s, nil
}

// MayHold reports whether the segment may hold one of the keys with these hashes, which should be sorted. f is the key
// file that has s as its header.
func (s *Summary) MayHold(f io.ReaderAt, hashes []uint64) (bool, error) {
	header, sum := s.encode()
	block := make([]byte, keyBlockBytes+crc32.Size)
	loaded := -1
	for _, hash := range hashes {
		if i := keyBlock(hash, int(s.Blocks)); i != loaded {
			if err := ReadFull(f, block, int64(len(header))+int64(i)*int64(len(block))); err != nil {
				return true, err
			}
			computed := crc32.Update(sum+uint32(i), castagnoli, block[:keyBlockBytes])
			if computed != binary.BigEndian.Uint32(block[keyBlockBytes:]) {
				return true, fmt.Errorf("%w: key file: wrong checksum of block %d", ErrCorrupt, i)
			}
			loaded = i
		}
		found := true
		for probe := 0; found && probe < keyProbes; probe++ {
			at, mask := keyBit(hash, s.Base, probe)
			found = block[at]&mask != 0
		}
		if found {
			return true, nil
		}
	}
	return false, nil
}
