package partition

// ForName maps a group id or transactional id to its partition of the internal topic. As in Kafka, this is
// Utils.abs(String.hashCode) modulo the partition count, computed over UTF-16 code units.
func ForName(id string, partitions int32) int32 {
	var h int32
	for _, r := range id {
		if r > 0xffff {
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	switch {
	case h == -1<<31:
		return 0
	case h < 0:
		h = -h
	}
	return h % partitions
}
