package share

import (
	"slices"
	"time"
)

// Request is a member's request for records.
type Request struct {
	Member string
	// RecordsMax limits the number of records. Unless Exact is set, the last batch or lot may exceed it.
	RecordsMax int
	Exact      bool // the acquire mode record_limit
	// BatchSize is the number of records after which a new lot starts, at the next batch.
	BatchSize int
}

// Batch describes a record batch of the log.
type Batch struct {
	Range
	Aborted bool // the group reads only committed records, and the batch is part of an aborted transaction
	// Gaps lists offsets that have no record to deliver: markers, and those that compaction has removed from the batch
	// or before it. They are finished instead of acquired, so that they do not count against the limit of a request.
	Gaps []Range
}

// Acquired is a range of records that a member has acquired.
type Acquired struct {
	Range
	Deliveries int16 // including this one
}

// Next returns the first offset that can be acquired if the log has it. ok is false if the window is full and has no
// available record. The start offset must be resolved.
func (s *State) Next(cfg *Config) (offset int64, ok bool) {
	if at := slices.IndexFunc(s.window, slot.available); at >= 0 {
		return s.start + int64(at), true
	}
	return s.End(), len(s.window) < cfg.LocksMax
}

// budget returns how many records a request may acquire, and whether the window may grow.
func (s *State) budget(cfg *Config, r *Request) (records int, grows bool) {
	if room := cfg.LocksMax - len(s.window); room > 0 {
		return min(r.RecordsMax, room), true
	}
	return r.RecordsMax, false
}

// Horizon returns the last offset that the caller needs to read for a request.
func (s *State) Horizon(cfg *Config, r *Request) int64 {
	left, grows := s.budget(cfg, r)
	last := 0
	for i, x := range s.window {
		if left <= 0 && (r.Exact || x.flags&startsLot != 0) {
			break
		}
		if x.available() {
			left--
			last = i
		}
	}
	if grows && left > 0 {
		return s.End() + int64(left) - 1
	}
	return s.start + int64(last)
}

// Missing records that the log has nothing to deliver in [from, to), for example after a compaction. Acquired records
// keep their locks.
func (s *State) Missing(cfg *Config, from, to int64, out *Outcome) {
	s.discard(from, to, out)
	s.advance()
	if from > s.End() || to <= s.End() {
		return // The gap does not include the first offset after the window.
	}
	if len(s.window) == 0 {
		s.SkipTo(to, out)
		return
	}
	// The rest of a long gap is skipped when the window has moved on.
	for s.End() < to && len(s.window) < cfg.LocksMax {
		s.window = append(s.window, slot{flags: finished | startsLot | hole})
		out.Changed = true
	}
}

// discard finishes the available records in [from, to).
func (s *State) discard(from, to int64, out *Outcome) {
	slots := s.slots(from, to)
	for i := range slots {
		if slots[i].available() {
			s.finish(&slots[i], out)
		}
	}
}

// discardUndeliverable finishes the aborted records and the gaps of batches that are in the window.
func (s *State) discardUndeliverable(batches []Batch, out *Outcome) {
	for _, b := range batches {
		if b.Aborted {
			s.discard(b.First, b.Last+1, out)
		}
		for _, gap := range b.Gaps {
			s.discard(gap.First, gap.Last+1, out)
		}
		if b.Last >= s.End() {
			return
		}
	}
}

// Acquire locks records for a member, and returns them in the order of their offsets. The batches must be consecutive
// in the log. No offset outside of them is acquired, because a client reports an acquired offset without a record as a
// gap, which finishes it.
func (s *State) Acquire(now time.Time, cfg *Config, r *Request, batches []Batch, out *Outcome) []Acquired {
	if len(batches) == 0 {
		return nil
	}
	defer s.advance()
	a := acquisition{
		State: s,
		cfg:   cfg,
		exact: r.Exact,
		from:  batches[0].First,
		to:    batches[len(batches)-1].Last + 1,
		lock:  s.newLock(r.Member, now.Add(cfg.LockDuration)),
	}
	var grows bool
	a.left, grows = s.budget(cfg, r)
	s.discardUndeliverable(batches, out)
	a.takeLots(0)
	for end := s.End(); grows && a.left > 0 && a.from <= end && end < a.to; end = s.End() {
		for batches[0].Last < end {
			batches = batches[1:]
		}
		s.extend(r, batches, min(a.left, cfg.LocksMax-len(s.window)))
		s.discardUndeliverable(batches, out)
		a.takeLots(s.index(end))
		grows = r.Exact && len(s.window) < min(cfg.LocksMax, WindowMax) // The new offsets may have had too few records.
	}
	return a.result
}

// extend adds the given number of offsets to the window, and the rest of the batch that holds the last of them.
func (s *State) extend(r *Request, batches []Batch, count int) {
	first := s.End()
	last := min(first+int64(count)-1, batches[len(batches)-1].Last)
	if b := batches[slices.IndexFunc(batches, func(b Batch) bool { return b.Last >= last })]; b.First <= last {
		last = b.Last
	}
	last = min(last, s.start+WindowMax-1)
	s.window = append(s.window, make([]slot, last-first+1)...)
	s.window[s.index(first)].flags |= startsLot
	for _, b := range batches {
		if !r.Exact && b.First <= last && b.First-first >= int64(max(r.BatchSize, 1)) {
			first = b.First
			s.window[s.index(first)].flags |= startsLot
		}
	}
}

// acquisition is the progress of one call of Acquire.
type acquisition struct {
	*State
	cfg      *Config
	exact    bool
	from, to int64 // the offsets that the caller has read
	lock     uint16
	left     int // the number of records that may still be acquired
	result   []Acquired
}

// takeLots acquires the available records of the lots from a position of the window on.
func (a *acquisition) takeLots(at int) {
	for at < len(a.window) && a.left > 0 {
		end := at + 1
		for end < len(a.window) && a.window[end].flags&startsLot == 0 {
			end++
		}
		size := end - at
		if at == 0 {
			size += a.passed
		}
		if from, to := max(at, a.index(a.from)), min(end, a.index(a.to)); from < to {
			a.takeLot(from, to, size)
		}
		at = end
	}
}

// takeLot acquires the available records in window[from:to], which is part of a lot of the given size.
//
// One record that crashes its consumer would use up the deliveries of its whole lot. So, as in Kafka, a lot that has
// used half of its deliveries is sent alone, and halved for each further attempt. The last attempt has a single record.
func (a *acquisition) takeLot(from, to, size int) {
	limit := a.cfg.DeliveriesMax
	half := max(2, (limit+1)/2)
	if slices.ContainsFunc(a.window[from:to], func(x slot) bool { return x.available() && int(x.deliveries) >= half }) {
		// The lot is sent alone. It waits if records are already acquired, and no others follow it.
		defer func() { a.left = 0 }()
		if len(a.result) > 0 {
			return
		}
	}
	taken := 0
	takenMax := 0
	for i := from; i < to; i++ {
		x := &a.window[i]
		if !x.available() {
			continue
		}
		isLast := limit > 2 && int(x.deliveries) >= limit-1
		if isLast && taken > 0 {
			return
		}
		if takenMax == 0 && int(x.deliveries) >= half {
			takenMax = max(1, size>>(int(x.deliveries)-half+1))
		}
		a.take(i, taken > 0)
		taken++
		if isLast || taken == takenMax || (a.exact && a.left == 0) {
			return
		}
	}
}

// take acquires one record. If merge is set, it may extend the last range of the result.
func (a *acquisition) take(at int, merge bool) {
	x := &a.window[at]
	offset := a.start + int64(at)
	a.hold(x, a.lock)
	x.deliveries++
	a.left--
	if n := len(a.result) - 1; merge && a.result[n].Last == offset-1 && a.result[n].Deliveries == int16(x.deliveries) {
		a.result[n].Last = offset
		return
	}
	a.result = append(a.result, Acquired{Range{offset, offset}, int16(x.deliveries)})
}
