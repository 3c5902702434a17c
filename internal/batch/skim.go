package batch

// demands are what a topic asks of each record of one batch.
type demands struct {
	baseTimestamp    int64 // of the batch
	earliest, latest int64 // timestamps
	key              bool
}

// timely reports whether a record may have this timestamp. As in Kafka, the limits do not apply to a record without one.
func (d *demands) timely(timestamp int64) bool {
	return timestamp >= d.earliest && timestamp <= d.latest || timestamp == NoTimestamp
}

// skim advances w over ordinary records that meet the demands, starting with record first. It returns the index of the first record that
// it cannot pass, or count, and the largest timestamp that it passed, or NoTimestamp. An ordinary record has no headers, no integer
// longer than shortVarintMax, its index as its offset delta, and at least shortVarintMax bytes after it.
//
// With small records this loop is most of the broker's own work. So it reports no errors, and shortVarint is small enough to be inlined.
// The caller uses next for the record that skim stops at. FuzzSkim compares the two.
func (w *walker) skim(first, count int, d *demands) (index int, maxTimestamp int64) {
	b, pos := w.b, w.pos
	last := len(b) - shortVarintMax // the last position at which shortVarint stays inside b
	maxTimestamp = NoTimestamp
	for index = first; index < count && pos <= last; index++ {
		size, at := shortVarint(b, pos)
		end := at + size>>1
		at++ // the attributes
		if size&1 != 0 || at >= end || end > last {
			break
		}
		delta, at := shortVarint(b, at)
		timestamp := d.baseTimestamp + int64(delta>>1^-(delta&1))
		if at >= end || !d.timely(timestamp) {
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
		if at != end-1 || b[at] != 0 { // the number of headers
			break
		}
		pos, maxTimestamp = end, max(maxTimestamp, timestamp)
	}
	w.pos = pos
	return index, maxTimestamp
}

// shortVarintMax is the length in bytes of the longest integer that shortVarint reads.
const shortVarintMax = 3

// shortVarint reads the integer at b[at:], which must have shortVarintMax bytes. It returns the position after the integer, or len(b) for
// an integer that is too long. The value is still in zigzag encoding: n is 2n, and negative numbers are odd.
func shortVarint(b []byte, at int) (zigzag, next int) {
	if zigzag = int(b[at]); zigzag < 1<<7 {
		return zigzag, at + 1
	}
	// Subtracting 1 clears the continuation bit of the previous byte.
	if zigzag += (int(b[at+1]) - 1) << 7; zigzag < 1<<14 {
		return zigzag, at + 2
	}
	if zigzag += (int(b[at+2]) - 1) << 14; zigzag < 1<<21 {
		return zigzag, at + 3
	}
	return 0, len(b)
}
