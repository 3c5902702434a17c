package sharestate

import (
	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
)

// Kafka acquires offsets without a record like any other, and the client reports them as gaps. With an exact limit of
// one record, that takes a round trip and a commit for each offset. So in that mode the broker finds the gaps itself.

// findGaps sets the gaps of a batch, including those from the offset next to its start. It returns how many of these
// offsets have nothing to deliver, counting only those from windowEnd on.
func (r *records) findGaps(index int, next, windowEnd int64) (count int64) {
	b := &r.batches[index]
	start := 0
	if index > 0 {
		start = r.ends[index-1]
	}
	gapUntil := func(end int64) {
		if next < end {
			b.Gaps = append(b.Gaps, share.Range{First: next, Last: end - 1})
			count += max(end-max(next, windowEnd), 0)
		}
	}
	data := r.data[start:r.ends[index]]
	h, err := batch.DecodeHeader(data)
	if err != nil {
		return 0 // An unreadable header is not evidence of a gap.
	}
	switch {
	case b.Aborted || h.Control():
		gapUntil(b.Last + 1)
	case int64(h.RecordCount) > b.Last-b.First: // Each offset of the batch has a record.
		gapUntil(b.First)
	default:
		filter := batch.Filter{Keep: func(offset int64, _ []byte, _ bool) bool {
			gapUntil(offset)
			next = max(next, offset+1)
			if len(b.Gaps) >= share.WindowMax { // No window reaches the later gaps.
				next = b.Last + 1
			}
			return true
		}}
		parsed, err := batch.Parse(data)
		if err != nil || filter.Walk(parsed) != nil {
			b.Gaps = nil // An unreadable batch is not evidence of a gap. The client reports the error.
			return 0
		}
		gapUntil(b.Last + 1)
	}
	return count
}

// dropFrom removes the batches from an offset on.
func (r *records) dropFrom(offset int64) {
	n := len(r.batches)
	for n > 1 && r.batches[n-1].First >= offset {
		n--
	}
	r.data = r.data[:r.ends[n-1]]
	r.batches = r.batches[:n]
	r.ends = r.ends[:n]
}
