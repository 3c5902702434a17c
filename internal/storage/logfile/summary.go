package logfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"ottla/internal/protocol/batch"
)

const (
	// TimesFileName is the file with the largest timestamps of a log's closed segments. A version of Ottla that does
	// not maintain it removes it when it opens the log, because of its suffix. Such a version thus cannot compact a
	// segment and leave the file outdated, and its `ottla check` accepts the name.
	TimesFileName = "segment-times" + TempSuffix
	// TimesBytesMax is the size of the largest such file that is read.
	TimesBytesMax = 16 << 20

	timesMagic = "OST1"
)

// SegmentTime is the largest timestamp of a closed segment. It applies only to a segment with this base and size.
type SegmentTime struct {
	Base, Size int64
	Max        batch.TimestampOffset // as in IndexBuilder, without the leader epoch
}

// EncodeSegmentTimes returns the content of TimesFileName. The bases must ascend.
func EncodeSegmentTimes(segments []SegmentTime) []byte {
	out := []byte(timesMagic)
	base := int64(0)
	for _, s := range segments {
		out = binary.AppendUvarint(binary.AppendUvarint(out, uint64(s.Base-base)), uint64(s.Size))
		out = binary.AppendUvarint(out, uint64(max(s.Max.Timestamp, batch.NoTimestamp))+1)
		out = binary.AppendUvarint(out, uint64(max(s.Max.Offset-s.Base, 0)))
		base = s.Base
	}
	return binary.BigEndian.AppendUint32(out, crc32.Checksum(out, castagnoli))
}

// DecodeSegmentTimes is the inverse of EncodeSegmentTimes. It returns ErrCorrupt for any other content.
func DecodeSegmentTimes(b []byte) (segments []SegmentTime, err error) {
	end := len(b) - crc32.Size
	hasMagic := end >= len(timesMagic) && bytes.HasPrefix(b, []byte(timesMagic))
	if !hasMagic || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return nil, fmt.Errorf("%w: %s has the wrong format or checksum", ErrCorrupt, TimesFileName)
	}
	rest := b[len(timesMagic):end]
	valid := true
	next := func(limit uint64) uint64 {
		x, n := binary.Uvarint(rest)
		rest = rest[max(n, 0):]
		valid = valid && n > 0 && x <= limit
		return x
	}
	for base := int64(0); len(rest) > 0; {
		base += int64(next(uint64(math.MaxInt64 - base)))
		s := SegmentTime{Base: base, Size: int64(next(math.MaxInt32)), Max: NoMaximum}
		timestamp := int64(next(math.MaxInt64+1) - 1)
		rel := int64(next(uint64(min(math.MaxInt32, math.MaxInt64-base))))
		if timestamp != batch.NoTimestamp {
			s.Max.Timestamp = timestamp
			s.Max.Offset = base + rel
		}
		if !valid {
			return nil, fmt.Errorf("%w: %s has an invalid entry", ErrCorrupt, TimesFileName)
		}
		segments = append(segments, s)
	}
	return segments, nil
}
