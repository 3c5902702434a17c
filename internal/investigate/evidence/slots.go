package evidence

import (
	"maps"
	"slices"
	"time"
)

// slotMin is the initial length of a slot.
const slotMin = time.Second

// Slots counts events by their time, in bounded memory: the slots double in length whenever there are more than
// HistorySamplesMax. The zero value is ready to use.
type Slots struct {
	shift uint // a slot lasts slotMin << shift
	slots map[int64]Sample
}

// Add counts an event at a time in Unix ms. It ignores times that are not positive, which mean "no timestamp".
func (s *Slots) Add(ms int64) {
	if ms > 0 {
		s.add(Sample{From: ms, To: ms, New: 1})
	}
}

// Merge adds the events of other.
func (s *Slots) Merge(other *Slots) {
	for s.shift < other.shift {
		s.widen()
	}
	for _, slot := range other.slots {
		s.add(slot)
	}
}

func (s *Slots) add(x Sample) {
	if s.slots == nil {
		s.slots = map[int64]Sample{}
	}
	key := x.From / slotMin.Milliseconds() >> s.shift
	if old, found := s.slots[key]; found {
		x = Sample{From: min(old.From, x.From), To: max(old.To, x.To), New: old.New + x.New}
	}
	s.slots[key] = x
	if len(s.slots) > HistorySamplesMax {
		s.widen()
	}
}

func (s *Slots) widen() {
	old := s.slots
	s.slots = make(map[int64]Sample, min(2*len(old), HistorySamplesMax+1))
	s.shift++
	for _, slot := range old {
		s.add(slot)
	}
}

// Samples returns the slots that have events, in order. Each event represents weight events.
func (s *Slots) Samples(weight float64) []Sample {
	samples := make([]Sample, 0, len(s.slots))
	for _, key := range slices.Sorted(maps.Keys(s.slots)) {
		x := s.slots[key]
		x.Weight = weight
		x.Span = slotMin.Milliseconds() << s.shift
		x.Partition = -1
		samples = append(samples, x)
	}
	return samples
}
