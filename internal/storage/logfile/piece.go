package logfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"ottla/internal/storage/journal"
)

// A journal entry holds a range of a segment's bytes. Appended bytes never change (seglog.Log, invariant 4), so
// replaying an entry is safe at any time, except in two cases that its key reveals:
//
//   - The log was deleted, and another may have taken its name. The topic id then differs from the catalog's.
//   - The segment was deleted or replaced by compaction. It then lies before the recovery point, which advances first,
//     and only when all earlier data is deleted or durable in the segment files.
//
// The journal does not store partition.metadata or leader-epoch-checkpoint. They can be rebuilt from the catalog and
// from the batches, respectively.
//
// The key has this layout, with all numbers big endian:
//
//	0   16 bytes topic id
//	16  int64    base offset of the segment
//	24  int64    position of the bytes
//	32  uint8    1 if the segment may have no file yet
//	33  name of the log

// PieceKeyBytes is the size in bytes of a journal entry's key, excluding the name of the log.
const PieceKeyBytes = 33

// Piece is a decoded journal entry: a range of bytes of one segment.
type Piece struct {
	Log            string
	TopicID        [16]byte
	Base, Position int64
	Data           []byte
	// Create is set if the segment file may not have been durable when the entry was written, so replay must create the
	// file if it is missing. If Create is false, a missing file was deleted on purpose.
	Create bool
	// Old marks an entry in journal format 1 or 2, which is replayed without checking the topic id or the recovery
	// point. That is safe because brokers that wrote these formats erased the journal before reusing a file name, so
	// the entry cannot belong to an earlier file of the same name.
	Old bool
}

// AppendKey appends the journal key of p to dst.
func (p *Piece) AppendKey(dst []byte) []byte {
	dst = append(dst, p.TopicID[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.Base))
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.Position))
	create := byte(0)
	if p.Create {
		create = 1
	}
	return append(append(dst, create), p.Log...)
}

// JournalError wraps an error of package journal in the corresponding error of this package.
func JournalError(err error) error {
	switch {
	case errors.Is(err, journal.ErrVersion):
		return fmt.Errorf("%w: %w", ErrVersion, err)
	case errors.Is(err, journal.ErrMixed):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// DecodePieces decodes and validates the entries of a journal record.
func DecodePieces(r journal.Record) (out []Piece, err error) {
	if r.Version < journal.Version {
		return decodeOldPieces(r)
	}
	entries, err := r.Entries()
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if len(e.Key) < PieceKeyBytes {
			return nil, fmt.Errorf("%w: journal key is too short (%d bytes)", ErrCorrupt, len(e.Key))
		}
		p := Piece{
			Log:      string(e.Key[PieceKeyBytes:]),
			Base:     int64(binary.BigEndian.Uint64(e.Key[16:])),
			Position: int64(binary.BigEndian.Uint64(e.Key[24:])),
			Data:     e.Data,
			Create:   e.Key[32] == 1,
		}
		copy(p.TopicID[:], e.Key)
		out = append(out, p)
	}
	return out, checkPieces(out)
}

// decodeOldPieces decodes a record in format 1 or 2. Each entry consists of: uint16 length and name of the log, int64
// base offset, int64 position, uint32 data length, in version 2 a uint16 length and metadata, and the data. Non-empty
// metadata means that the segment file may be missing.
func decodeOldPieces(r journal.Record) (out []Piece, err error) {
	b := r.Body
	next := func(n int) []byte {
		if n > len(b) {
			err = fmt.Errorf("%w: journal record is %d bytes too short", ErrCorrupt, n-len(b))
			n = len(b)
		}
		part := b[:n]
		b = b[n:]
		return part
	}
	number := func(bytes int) (n uint64) {
		for _, c := range next(bytes) {
			n = n<<8 | uint64(c)
		}
		return n
	}
	for range r.Count {
		p := Piece{Old: true, Log: string(next(int(number(2)))), Base: int64(number(8)), Position: int64(number(8))}
		size := int(number(4))
		if r.Version > 1 {
			p.Create = len(next(int(number(2)))) > 0
		}
		p.Data = next(size)
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	return out, checkPieces(out)
}

// checkPieces rejects entries that Ottla cannot have written. In particular, the log name must be a direct child of the
// data directory.
func checkPieces(pieces []Piece) error {
	for _, p := range pieces {
		isChild := p.Log != "" && p.Log != "." && p.Log != ".." && filepath.Base(p.Log) == p.Log
		inRange := p.Base >= 0 && p.Position >= 0 && p.Position <= math.MaxInt32
		if !isChild || !inRange {
			return fmt.Errorf("%w: invalid journal entry for log %q, segment %d, position %d", ErrCorrupt, p.Log, p.Base, p.Position)
		}
	}
	return nil
}
