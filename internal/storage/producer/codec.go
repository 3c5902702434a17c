package producer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// An entry is kept as
//
//	byte     format version: 1; if there was a transaction 3, or 2 if the time of its newest batch or marker is not known
//	uvarint  epoch
//	uvarint  last seen, broker age in seconds
//	uvarint  run length
//	of version 2 and 3
//	  uvarint  1 if a transaction is open, plus 2 if there was a marker
//	  uvarint  offset of the first batch of the transaction
//	  uvarint  offset behind the last batch or marker - that
//	  uvarint  epoch of the coordinator that wrote the last marker
//	  varint   timestamp of the newest batch or marker (zigzag); only in version 3
//	batches, oldest first, up to the end of the bytes, each
//	  uvarint  base sequence; from the second batch on (base - previous last - 1) mod 2^31, 0 without a gap
//	  uvarint  sequences - 1, that is (last - base) mod 2^31
//	  uvarint  base offset; from the second batch on base - previous last - 1
//	  uvarint  last offset - base offset
//	  varint   timestamp (zigzag); from the second batch on the difference to the previous, modulo 2^64
//
// Every varint is as short as it can be, so an entry has exactly one encoding and
// Decode accepts nothing else. A typical entry takes about 25 bytes with one batch
// and about 60 with five; none takes more than EncodedBytesMax.

const (
	formatVersion          = 1
	formatVersionTxn       = 2
	formatVersionTimestamp = 3
	txnOpen                = 1
	txnMarked              = 2
	// EncodedBytesMax bounds the encoding of any entry.
	EncodedBytesMax = 1 + 3 + 5 + 5 + (1 + 3*binary.MaxVarintLen64 + 5) + WindowBatches*(5+5+binary.MaxVarintLen64+binary.MaxVarintLen64+binary.MaxVarintLen64)
)

// ErrCorruptEntry says that bytes are not the encoding of an entry.
var ErrCorruptEntry = errors.New("corrupt producer entry")

// Encode appends the entry's encoding to dst. The entry must hold its invariants.
func (e *Entry) Encode(dst []byte) []byte {
	version := byte(formatVersion)
	switch {
	case e.Txn.Timestamp != 0:
		version = formatVersionTimestamp
	case e.Txn != (Txn{}):
		version = formatVersionTxn
	}
	dst = append(dst, version)
	dst = binary.AppendUvarint(dst, uint64(uint16(e.Epoch)))
	dst = binary.AppendUvarint(dst, uint64(e.LastSeen))
	dst = binary.AppendUvarint(dst, uint64(e.RunLength))
	if version >= formatVersionTxn {
		dst = e.Txn.encode(dst)
	}
	if version >= formatVersionTimestamp {
		dst = binary.AppendVarint(dst, e.Txn.Timestamp)
	}
	prev := beforeFirst
	for _, s := range e.Window() {
		dst = binary.AppendUvarint(dst, uint64(distance(follows(prev.LastSequence), s.BaseSequence)))
		dst = binary.AppendUvarint(dst, uint64(distance(s.BaseSequence, s.LastSequence)))
		dst = binary.AppendUvarint(dst, uint64(s.BaseOffset-prev.LastOffset-1))
		dst = binary.AppendUvarint(dst, uint64(s.LastOffset-s.BaseOffset))
		dst = binary.AppendVarint(dst, s.Timestamp-prev.Timestamp)
		prev = s
	}
	return dst
}

func (t *Txn) encode(dst []byte) []byte {
	flags := byte(0)
	if t.Open {
		flags |= txnOpen
	}
	if t.Marked {
		flags |= txnMarked
	}
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, uint64(t.First))
	dst = binary.AppendUvarint(dst, uint64(t.End-t.First))
	return binary.AppendUvarint(dst, uint64(uint32(t.CoordinatorEpoch)))
}

// beforeFirst is what the first batch's differences refer to: they are its own values.
var beforeFirst = Stored{LastSequence: sequenceMask, LastOffset: -1}

// Decode reads an entry that Encode wrote. It accepts nothing that Encode does not
// write; e is unspecified after an error.
func Decode(b []byte, e *Entry) error {
	d := decoder{rest: b}
	*e = Entry{}
	version := d.uvarint(math.MaxUint8)
	if (version < formatVersion || version > formatVersionTimestamp) && !d.bad {
		return fmt.Errorf("%w: format version %d, want %d to %d", ErrCorruptEntry, version, formatVersion, formatVersionTimestamp)
	}
	e.Epoch = int16(d.uvarint(math.MaxInt16))
	e.LastSeen = uint32(d.uvarint(math.MaxUint32))
	e.RunLength = uint32(d.uvarint(RunLengthMax))
	if version >= formatVersionTxn {
		e.Txn = d.txn()
	}
	if version >= formatVersionTimestamp {
		e.Txn.Timestamp = d.varint()
		d.bad = d.bad || e.Txn.Timestamp == 0
	}
	prev := beforeFirst
	for len(d.rest) > 0 && !d.bad {
		if e.Count == WindowBatches {
			return fmt.Errorf("%w: more than %d batches", ErrCorruptEntry, WindowBatches)
		}
		prev = d.batch(prev)
		e.Batches[e.Count] = prev
		e.Count++
	}
	if d.bad || (e.Count == 0 && e.RunLength != 0) {
		return fmt.Errorf("%w: cannot decode its %d bytes", ErrCorruptEntry, len(b))
	}
	return nil
}

// decoder reads varints and remembers that one was bad.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) txn() (t Txn) {
	flags := d.uvarint(txnOpen | txnMarked)
	t.Open, t.Marked = flags&txnOpen != 0, flags&txnMarked != 0
	t.First = int64(d.uvarint(math.MaxInt64))
	t.End = t.First + int64(d.uvarint(uint64(math.MaxInt64-t.First)))
	t.CoordinatorEpoch = int32(uint32(d.uvarint(math.MaxUint32)))
	d.bad = d.bad || t == Txn{}
	return t
}

func (d *decoder) batch(prev Stored) Stored {
	var s Stored
	s.BaseSequence = int32((int64(follows(prev.LastSequence)) + int64(d.uvarint(sequenceMask))) & sequenceMask)
	s.LastSequence = int32((int64(s.BaseSequence) + int64(d.uvarint(sequenceMask))) & sequenceMask)
	// MaxInt64 - LastOffset - 1 keeps the sum below an overflow; there is no offset above MaxInt64.
	if prev.LastOffset == math.MaxInt64 {
		d.bad = true
		return s
	}
	s.BaseOffset = prev.LastOffset + 1 + int64(d.uvarint(uint64(math.MaxInt64-(prev.LastOffset+1))))
	s.LastOffset = s.BaseOffset + int64(d.uvarint(uint64(math.MaxInt64-s.BaseOffset)))
	s.Timestamp = prev.Timestamp + d.varint()
	return s
}

// varint reads one number that may be below zero, in its shortest form.
func (d *decoder) varint() int64 {
	u := d.uvarint(math.MaxUint64)
	return int64(u>>1) ^ -int64(u&1)
}

// uvarint reads one number that is at most limit, in its shortest form.
func (d *decoder) uvarint(limit uint64) uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > limit || (n > 1 && d.rest[n-1] == 0) {
		d.bad = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}
