package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"unsafe"

	"ottla/internal/base/disk"
)

const (
	magic      = 0x4f4c4a31
	headBytes  = 44
	entryBytes = 2 + 4 // bytes that encode an entry's key length and data length
	// block is the alignment of journal records, in bytes. If two records shared a disk block, that block would be
	// written twice.
	block = disk.DirectAlignment

	// Version is the format version of new records.
	Version = 3
)

// The positions of the header's fields after the magic number, in bytes. The package comment describes them.
const (
	versionAt    = 4
	reservedAt   = 6
	checksumAt   = 8
	sizeAt       = 12 // The checksum covers the record from here on.
	runAt        = 16
	generationAt = 24
	sequenceAt   = 32
	countAt      = 40
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errRecord reports that the bytes are not a complete, valid record.
var errRecord = errors.New("journal: invalid record")

// Entry is a chunk of data with a key that identifies its destination.
type Entry struct{ Key, Data []byte }

// Record holds the entries written by one call to Append.
type Record struct {
	Version                   uint16
	Run, Generation, Sequence uint64
	Count                     uint32 // number of entries
	Body                      []byte // the encoded entries
}

// Entries decodes the entries of a version 3 record. They alias r.Body.
func (r Record) Entries() ([]Entry, error) {
	var out []Entry
	b := r.Body
	for range r.Count {
		if len(b) < entryBytes {
			return nil, errRecord
		}
		keyBytes := int64(binary.BigEndian.Uint16(b))
		dataBytes := int64(binary.BigEndian.Uint32(b[2:]))
		b = b[entryBytes:]
		end := keyBytes + dataBytes
		if end > int64(len(b)) {
			return nil, errRecord
		}
		out = append(out, Entry{Key: b[:keyBytes:keyBytes], Data: b[keyBytes:end]})
		b = b[end:]
	}
	if len(b) > 0 {
		return nil, errRecord
	}
	return out, nil
}

// framingBytes is the size of the header up to and including the record's size.
const framingBytes = 16

var framing = disk.Framing{HeadBytes: framingBytes, Check: checkRecord}

// checkRecord implements disk.Framing.Check. head is the first framingBytes of a record, and the body is all the rest
// of it. syndrome is the stored checksum XOR the computed one, so it is 0 for an intact record.
func checkRecord(head, rest []byte) (bodyBytes int, syndrome uint32, ok bool) {
	version := binary.BigEndian.Uint16(head[versionAt:])
	if binary.BigEndian.Uint32(head) != magic || version < 1 || version > Version {
		return 0, 0, false
	}
	n := int64(binary.BigEndian.Uint32(head[sizeAt:])) - framingBytes
	if n < headBytes-framingBytes || n > int64(len(rest)) {
		return 0, 0, false
	}
	crc := crc32.Update(crc32.Checksum(head[sizeAt:], castagnoli), castagnoli, rest[:n])
	return int(n), crc ^ binary.BigEndian.Uint32(head[checksumAt:]), true
}

// decode decodes the record at the start of b. The result aliases b.
func decode(b []byte) (r Record, size int64, err error) {
	if len(b) < headBytes || binary.BigEndian.Uint32(b) != magic {
		return r, 0, errRecord
	}
	r.Version = binary.BigEndian.Uint16(b[versionAt:])
	if r.Version < 1 || r.Version > Version {
		return r, 0, fmt.Errorf("%w: %d, expected at most %d", ErrVersion, r.Version, Version)
	}
	n, syndrome, ok := checkRecord(b[:framingBytes], b[framingBytes:])
	size = int64(framingBytes + n)
	if !ok || syndrome != 0 {
		return r, 0, errRecord
	}
	r.Run = binary.BigEndian.Uint64(b[runAt:])
	r.Generation = binary.BigEndian.Uint64(b[generationAt:])
	r.Sequence = binary.BigEndian.Uint64(b[sequenceAt:])
	r.Count = binary.BigEndian.Uint32(b[countAt:])
	r.Body = b[headBytes:size:size]
	return r, size, nil
}

// Builder assembles a record directly in the write buffer, so that its data is copied only once.
type Builder struct {
	buf     []byte // the address is a multiple of disk.DirectAlignment
	entries uint32
}

// EntryBytes returns the encoded size of an entry with the given key and data lengths.
func EntryBytes(keyBytes, dataBytes int64) int64 { return entryBytes + keyBytes + dataBytes }

// Add adds an entry, and returns the slice into which the caller must copy its data. The buffer does not grow here, so
// the entry must fit in the size that the record was started with.
func (r *Builder) Add(key []byte, dataBytes int) []byte {
	r.buf = binary.BigEndian.AppendUint16(r.buf, uint16(len(key)))
	r.buf = binary.BigEndian.AppendUint32(r.buf, uint32(dataBytes))
	r.buf = append(r.buf, key...)
	dataAt := len(r.buf)
	r.buf = r.buf[:dataAt+dataBytes]
	r.entries++
	return r.buf[dataAt:]
}

// bufferDoubledMax is the size in bytes up to which the buffer grows by doubling.
const bufferDoubledMax = 1 << 20

// reset starts a new record of the given size, including padding.
func (r *Builder) reset(bytes int64) {
	if int64(cap(r.buf)) < bytes {
		doubled := min(2*int64(cap(r.buf)), bufferDoubledMax)
		r.buf = aligned(max(bytes, doubled))
	}
	r.buf = r.buf[:headBytes]
	r.entries = 0
}

// seal completes the record and returns its bytes, padded.
func (r *Builder) seal(run, generation, sequence uint64) []byte {
	size := len(r.buf)
	b := r.buf[:padded(int64(size))]
	clear(b[size:])
	binary.BigEndian.PutUint32(b, magic)
	binary.BigEndian.PutUint16(b[versionAt:], Version)
	binary.BigEndian.PutUint16(b[reservedAt:], 0)
	binary.BigEndian.PutUint32(b[sizeAt:], uint32(size))
	binary.BigEndian.PutUint64(b[runAt:], run)
	binary.BigEndian.PutUint64(b[generationAt:], generation)
	binary.BigEndian.PutUint64(b[sequenceAt:], sequence)
	binary.BigEndian.PutUint32(b[countAt:], r.entries)
	binary.BigEndian.PutUint32(b[checksumAt:], crc32.Checksum(b[sizeAt:size], castagnoli))
	return b
}

// padded rounds size up to a multiple of block.
func padded(size int64) int64 { return (size + block - 1) / block * block }

// aligned returns bytes whose address is a multiple of disk.DirectAlignment.
func aligned(n int64) []byte {
	b := make([]byte, n+disk.DirectAlignment)
	// Skip to the first aligned address. The slice stays aligned, because Go does not move heap objects.
	address := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	excess := int64(address % disk.DirectAlignment)
	start := (disk.DirectAlignment - excess) % disk.DirectAlignment
	end := start + n
	return b[start:end:end]
}
