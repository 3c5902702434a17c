// Package summary encodes the offsets and sizes of a topic's partitions, which Ottla reports in a tagged field without
// loading them. With Kafka's own requests, the same numbers take four requests that each name every partition. Sums by
// topic would be smaller, but would not give the lag of a group.
package summary

import (
	"encoding/binary"
	"errors"
)

// Tag identifies the tagged fields in ListOffsets. The request has an empty one. Each topic of the response then has
// one with a sequence of Partition, whatever partitions the request names. It omits the partitions that the broker does
// not lead or has not recovered yet, and all partitions of a topic that the user may not describe.
//
// A checkpoint cannot stand in for a partition that is not recovered, because after a crash only recovery finds its
// offsets.
const Tag = 0x4f50

// ErrMalformed is returned for a field that cannot be decoded.
var ErrMalformed = errors.New("malformed summary of partitions in the broker's response")

// Partition is encoded as five signed varints, in this order.
type Partition struct {
	Index              int32
	Start, Stable, End int64 // End is the high watermark
	Bytes              int64 // -1 without DESCRIBE on the cluster
}

// Append appends the encoding of p to dst.
func (p Partition) Append(dst []byte) []byte {
	for _, n := range [...]int64{int64(p.Index), p.Start, p.Stable, p.End, p.Bytes} {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

// Each calls do for each partition in a field.
func Each(field []byte, do func(Partition)) error {
	for len(field) > 0 {
		var n [5]int64
		for i := range n {
			var size int
			n[i], size = binary.Varint(field)
			if size <= 0 {
				return ErrMalformed
			}
			field = field[size:]
		}
		do(Partition{Index: int32(n[0]), Start: n[1], Stable: n[2], End: n[3], Bytes: n[4]})
	}
	return nil
}
