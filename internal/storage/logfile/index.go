package logfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
)

const (
	// OffsetEntryBytes is the size of an offset index entry: relative offset int32, position int32, big endian.
	OffsetEntryBytes = 8
	// TimeEntryBytes is the size of a time index entry: timestamp int64, relative offset int32, big endian.
	TimeEntryBytes = 12

	// IntervalBytesDefault and IndexBytesDefault are Kafka's defaults of index.interval.bytes and segment.index.bytes.
	IntervalBytesDefault = 4096
	IndexBytesDefault    = 10 << 20

	// indexProbe ends the binary search of an index file: once fewer entries than this remain, they are all read in one
	// call.
	indexProbe = 256
)

// OffsetEntry is an offset index entry. The batch at byte Pos has the last offset Rel, relative to the segment's base
// offset.
type OffsetEntry struct{ Rel, Pos uint32 }

// TimeEntry is a time index entry. Timestamp is the segment's largest timestamp so far. It occurs in the batch whose
// last offset is Rel, relative to the segment's base offset.
type TimeEntry struct {
	Timestamp int64
	Rel       uint32
}

func (e OffsetEntry) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, e.Rel), e.Pos)
}

// DecodeOffsetEntry decodes the entry at the start of b.
func DecodeOffsetEntry(b []byte) OffsetEntry {
	return OffsetEntry{binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])}
}

func (e TimeEntry) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst, uint64(e.Timestamp)), e.Rel)
}

// DecodeTimeEntry decodes the entry at the start of b.
func DecodeTimeEntry(b []byte) TimeEntry {
	return TimeEntry{int64(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint32(b[8:])}
}

// IndexBuilder decides, as Kafka does, which batches get index entries. Offsets and Times are the entries so far.
type IndexBuilder struct {
	base     int64
	interval int64                 // index.interval.bytes
	Limit    int                   // maximum number of offset index entries
	Since    int64                 // bytes since the last entry
	Max      batch.TimestampOffset // the largest timestamp so far, with the last offset of its batch
	LastTime int64                 // timestamp of the last time entry
	Offsets  []OffsetEntry
	Times    []TimeEntry
}

// NewIndexBuilder returns a builder for the segment with the given base offset and index.interval.bytes.
func NewIndexBuilder(base, interval int64) IndexBuilder {
	return IndexBuilder{
		base:     base,
		interval: max(interval, 0),
		Limit:    math.MaxInt,
		Max:      NoMaximum,
		LastTime: batch.NoTimestamp,
	}
}

// NoMaximum is the placeholder for a segment's largest timestamp while no batch in it has a timestamp.
var NoMaximum = batch.TimestampOffset{Offset: -1, Timestamp: batch.NoTimestamp, LeaderEpoch: -1}

// Add accounts for the batch at pos, and indexes it if the interval since the last entry is exceeded.
func (b *IndexBuilder) Add(h *batch.Header, pos int64) {
	if h.RecordCount > 0 && h.MaxTimestamp > b.Max.Timestamp {
		b.Max = batch.TimestampOffset{Offset: h.LastOffset(), Timestamp: h.MaxTimestamp, LeaderEpoch: h.LeaderEpoch}
	}
	if b.Since > b.interval && len(b.Offsets) < b.Limit {
		b.Offsets = append(b.Offsets, OffsetEntry{uint32(h.LastOffset() - b.base), uint32(pos)})
		b.AddTime()
		b.Since = 0
	}
	b.Since += h.Size()
}

// AddTime adds a time index entry if the largest timestamp has grown. It is also called when a segment is rolled or
// goes idle, so that the last entry holds the segment's largest timestamp.
func (b *IndexBuilder) AddTime() {
	if b.Max.Timestamp > b.LastTime {
		b.Times = append(b.Times, TimeEntry{b.Max.Timestamp, uint32(b.Max.Offset - b.base)})
		b.LastTime = b.Max.Timestamp
	}
}

// BatchSource is a file that provides its own validation of batches, and its own errors for invalid ones.
type BatchSource interface {
	// NextBatch is like sc.Next, for a scanner of this file.
	NextBatch(sc *Scanner) (batch.Header, error)
}

// AddBatches calls Add for each batch in the bytes [from, size) of f. If reading a batch fails with ErrCorrupt, it
// stops and returns nil, because an index can cover only the batches before that one. To make corruption an error
// instead, pass a BatchSource whose NextBatch returns an error other than ErrCorrupt.
func (b *IndexBuilder) AddBatches(f io.ReaderAt, from, size int64) error {
	sc := NewScanner(f, from, size)
	defer sc.Close()
	next := (*Scanner).Next
	if source, is := f.(BatchSource); is {
		next = source.NextBatch
	}
	for {
		pos := sc.Pos
		h, err := next(sc)
		if errors.Is(err, io.EOF) || errors.Is(err, ErrCorrupt) {
			return nil
		} else if err != nil {
			return err
		}
		if rel := h.LastOffset() - b.base; rel < 0 || rel > math.MaxInt32 {
			return nil
		}
		b.Add(&h, pos)
	}
}

// EncodeOffsets returns the content of an offset index.
func EncodeOffsets(entries []OffsetEntry) []byte {
	out := make([]byte, 0, len(entries)*OffsetEntryBytes)
	for _, e := range entries {
		out = e.append(out)
	}
	return out
}

// EncodeTimes returns the content of a time index.
func EncodeTimes(entries []TimeEntry) []byte {
	out := make([]byte, 0, len(entries)*TimeEntryBytes)
	for _, e := range entries {
		out = e.append(out)
	}
	return out
}

// IndexSize returns the number of entries of an open index file.
func IndexSize(f disk.File, entryBytes int64) (int, error) {
	size, err := f.Size()
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrIO, err)
	}
	if size%entryBytes != 0 {
		return 0, fmt.Errorf("%w: index of %d bytes, not a multiple of %d", ErrCorrupt, size, entryBytes)
	}
	return int(min(size/entryBytes, math.MaxInt32)), nil
}

// SearchIndex returns the last of n index entries that satisfies atMost, which must be true for a prefix of the
// entries. It uses a binary search instead of reading the whole file.
func SearchIndex(
	f disk.File, n int, entryBytes int, atMost func(entry []byte) bool,
) (entry []byte, found bool, err error) {
	var buf [indexProbe * TimeEntryBytes]byte
	block, err := ReadIndexAround(f, n, entryBytes, buf[:indexProbe*entryBytes], atMost)
	if err != nil {
		return nil, false, err
	}
	for ; len(block) > 0 && atMost(block[:entryBytes]); block = block[entryBytes:] {
		entry = block[:entryBytes]
		found = true
	}
	return append([]byte(nil), entry...), found, nil
}

// ValidOffsets decodes up to entriesMax entries of an offset index. It stops at the first entry that is invalid, out of
// order, or outside a segment of size bytes.
func ValidOffsets(b []byte, size int64, entriesMax int) []OffsetEntry {
	var out []OffsetEntry
	for ; len(b) >= OffsetEntryBytes && len(out) < entriesMax; b = b[OffsetEntryBytes:] {
		e := DecodeOffsetEntry(b)
		if int64(e.Pos) >= size || e.Rel > math.MaxInt32 {
			break
		}
		if n := len(out); n > 0 && (e.Rel <= out[n-1].Rel || e.Pos <= out[n-1].Pos) {
			break
		}
		out = append(out, e)
	}
	return out
}

// ValidTimes decodes up to entriesMax entries of a time index. It stops at the first entry that is invalid or out of
// order.
func ValidTimes(b []byte, entriesMax int) []TimeEntry {
	var out []TimeEntry
	for ; len(b) >= TimeEntryBytes && len(out) < entriesMax; b = b[TimeEntryBytes:] {
		e := DecodeTimeEntry(b)
		if e.Rel > math.MaxInt32 || e.Timestamp < 0 {
			break
		}
		if n := len(out); n > 0 && (e.Timestamp <= out[n-1].Timestamp || e.Rel < out[n-1].Rel) {
			break
		}
		out = append(out, e)
	}
	return out
}

// ReadIndexAround reads the part of an index file that contains the last entry that satisfies atMost. The file has n
// entries. It fills buf with consecutive entries, and returns the filled part. The wanted entry is among the first
// indexProbe entries returned, so buf must have space for at least that many.
func ReadIndexAround(f disk.File, n, entryBytes int, buf []byte, atMost func(entry []byte) bool) ([]byte, error) {
	// The last entry that satisfies atMost is in [lo-1, hi-1].
	lo := 0
	hi := n
	for hi-lo >= indexProbe {
		mid := int(uint(lo+hi) >> 1)
		if err := ReadFull(f, buf[:entryBytes], int64(mid)*int64(entryBytes)); err != nil {
			return nil, err
		}
		if atMost(buf[:entryBytes]) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	from := max(lo-1, 0)
	buf = buf[:min(n-from, len(buf)/entryBytes)*entryBytes]
	if len(buf) == 0 {
		return nil, nil
	}
	return buf, ReadFull(f, buf, int64(from)*int64(entryBytes))
}
