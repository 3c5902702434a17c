package watch

import (
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	// issuedSlot is the shortest finished sample of the id counter's history. issuedSlotsMax of them cover two weeks.
	issuedSlot     = time.Hour
	issuedSlotsMax = 14 * 24
)

// issued is the history of the producer id counter. It reveals a paused leak whose records the watch cannot read.
type issued struct {
	count   float64 // at the end of the last sample
	samples []evidence.Sample
}

// add records that count ids had been handed out by the given time.
func (h *issued) add(at time.Time, count float64) {
	start := func(ms int64) {
		h.samples = append(h.samples, evidence.Sample{From: ms, To: ms, Weight: 1, Partition: -1})
	}
	if n := len(h.samples); n == 0 {
		h.count = count
		start(at.UnixMilli())
	} else if evidence.Between(h.samples[n-1].From, h.samples[n-1].To) >= issuedSlot {
		start(h.samples[n-1].To)
	}
	h.samples = h.samples[max(len(h.samples)-issuedSlotsMax, 0):]
	last := &h.samples[len(h.samples)-1]
	last.To = max(last.To, at.UnixMilli())
	last.New += int64(count - h.count)
	last.Span = last.To - last.From
	h.count = count
}
