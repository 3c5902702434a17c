package autopsy

import (
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

const (
	// agesSlot is the resolution of entry ages and of a leak's start time, in ms.
	agesSlot = int64(10 * time.Second / time.Millisecond)
	// agesSlotsMax limits the number of time slots. Once it is reached, a batch that would need a new slot is counted
	// in slot 0, which sorts as the oldest.
	agesSlotsMax = 1 << 16
)

// slots counts all batches, and the first batches of new producers, in time slots of length agesSlot.
type slots map[int64]diagnose.Run

func (s slots) add(ms int64, born bool) {
	slot := ms / agesSlot
	if _, seen := s[slot]; !seen && len(s) >= agesSlotsMax {
		slot = 0
	}
	run := s[slot]
	run.Batches++
	if s[slot] = run; born {
		s.born(ms)
	}
}

// born marks one of the batches at the given time as the first batch of a new producer.
func (s slots) born(ms int64) {
	slot := ms / agesSlot
	run, seen := s[slot]
	if !seen {
		slot = 0
		run = s[slot]
	}
	if run.Births >= run.Batches { // a slot cannot have more first batches than batches
		return
	}
	if run.Births++; run.Births == 1 || ms < run.Time {
		run.Time = ms
	}
	s[slot] = run
}

// past estimates when the current leak started, from the number of new producers in each time slot. It returns nil if
// the slots show no ongoing leak.
func (s slots) past() *evidence.Past {
	order := slices.Sorted(maps.Keys(s))
	runs := make([]diagnose.Run, 0, len(order))
	for _, slot := range order {
		runs = append(runs, s[slot])
	}
	p := &evidence.Past{}
	if diagnose.DatePast(p, runs, 0); p.Since == 0 {
		return nil
	}
	p.FirstTime, p.LastTime = order[0]*agesSlot, order[len(order)-1]*agesSlot
	return p
}

// past estimates when the leak started in this partition. It uses the log segments, or the producer entries if they
// reach further back in time.
func (h *holding) past(life diagnose.StateLife) *evidence.Past {
	var out *evidence.Past
	if h.segments != nil && h.segments.Past != nil {
		p := *h.segments.Past
		out = &p
	}
	if h.sample != nil && h.sample.Past != nil && (out == nil || out.Through && out.From > 0) {
		p := *h.sample.Past
		if p.From = 1; h.sample.TimeMax-p.Since < int64(life.Seconds*1000) {
			// Treat the history as complete, as if the log had been read from offset 0. Entries from just before
			// p.Since would not have expired yet, so their absence shows that the leak did not start earlier.
			p.From = 0
		}
		if out == nil || p.Since > 0 && p.Since < out.Since {
			out = &p
		}
	}
	if out != nil {
		out.Topic, out.Partition = h.topic(), h.Partition
	}
	return out
}
