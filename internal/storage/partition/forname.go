package partition

import (
	"math"
	"unicode/utf16"
)

// ForName maps a group id or transactional id to its partition of the internal topic. As in Kafka, this is
// Utils.abs(String.hashCode) modulo the partition count, computed over UTF-16 code units.
func ForName(id string, partitions int32) int32 {
	var h int32
	for _, r := range id {
		if r > 0xffff { // Java stores such a character as a surrogate pair.
			high, low := utf16.EncodeRune(r)
			h = 31*h + high
			r = low
		}
		h = 31*h + r
	}
	switch {
	case h == math.MinInt32: // It has no positive counterpart.
		return 0
	case h < 0:
		h = -h
	}
	return h % partitions
}
