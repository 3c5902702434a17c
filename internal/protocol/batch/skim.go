package batch

// constraints holds the topic's requirements for each record of one batch.
type constraints struct {
	baseTimestamp    int64 // from the batch header
	earliest, latest int64 // range of allowed timestamps
	key              bool
}

// allowsTimestamp reports whether a record may have this timestamp. As in Kafka, the limits do not apply to a record
// without one.
func (d *constraints) allowsTimestamp(timestamp int64) bool {
	return (timestamp >= d.earliest && timestamp <= d.latest) || timestamp == NoTimestamp
}

// skim is the fast path of record validation. It advances w over simple records that meet the constraints. The argument
// first is the index of the record at which it starts. It returns the index at which it stopped, at most count, and the
// largest timestamp that it accepted, or NoTimestamp.
//
// A record is simple if it has no headers, its offset delta equals its index, none of its varints is longer than
// shortVarintMax bytes, and at least that many bytes follow it.
//
// With small records, this loop is most of the broker's own work. It therefore reports no errors, and shortVarint is
// small enough to be inlined. The caller decodes the record at which skim stops with walker.next. FuzzSkim compares
// skim with walker.next.
func (w *walker) skim(first, count int, d *constraints) (index int, maxTimestamp int64) {
	b := w.b
	pos := w.pos
	last := len(b) - shortVarintMax // the last position at which shortVarint stays inside b
	maxTimestamp = NoTimestamp
	for index = first; index < count && pos <= last; index++ {
		size, at := shortVarint(b, pos)
		end := at + size>>1
		at++ // skip the attributes
		if size&1 != 0 || at >= end || end > last {
			break
		}
		delta, at := shortVarint(b, at)
		timestamp := d.baseTimestamp + int64(delta>>1^-(delta&1))
		if at >= end || !d.allowsTimestamp(timestamp) {
			break
		}
		offsetDelta, at := shortVarint(b, at)
		if at >= end || offsetDelta != index<<1 {
			break
		}
		keySize, at := shortVarint(b, at)
		if keySize&1 == 0 {
			at += keySize >> 1
		} else if d.key {
			break
		}
		if at >= end {
			break
		}
		valueSize, at := shortVarint(b, at)
		if valueSize&1 == 0 {
			at += valueSize >> 1
		}
		if at != end-1 || b[at] != 0 { // the record must end with a header count of zero
			break
		}
		pos = end
		maxTimestamp = max(maxTimestamp, timestamp)
	}
	w.pos = pos
	return index, maxTimestamp
}

// shortVarintMax is the length in bytes of the longest integer that shortVarint reads.
const shortVarintMax = 3

// shortVarint reads the varint at the start of b[at:], which must hold at least shortVarintMax bytes. It returns the
// value and the position after it, or len(b) if the varint is too long. The value is still zigzag-encoded: a number n
// >= 0 appears as 2n, and negative numbers appear as odd values.
func shortVarint(b []byte, at int) (zigzag, next int) {
	zigzag = int(b[at])
	if zigzag < 1<<7 {
		return zigzag, at + 1
	}
	// Subtracting 1 clears the continuation bit of the previous byte.
	zigzag += (int(b[at+1]) - 1) << 7
	if zigzag < 1<<14 {
		return zigzag, at + 2
	}
	zigzag += (int(b[at+2]) - 1) << 14
	if zigzag < 1<<21 {
		return zigzag, at + 3
	}
	return 0, len(b)
}
