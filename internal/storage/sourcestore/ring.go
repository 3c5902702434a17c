package sourcestore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"ottla/internal/base/disk"
)

const (
	// RingIDs is the number of recent producer ids whose source is kept in the ring file.
	RingIDs = 1 << 21
	// slotBytes is the size of a slot in the ring file: the low 32 bits of the producer id, then the number of its
	// source. A stale slot holds a different id, so a crash can lose a source but never yields a wrong one.
	slotBytes = 8
	// ringPageBytes is the size of a read from the ring file.
	ringPageBytes = 4 << 10
	// runsMax is the maximum number of broker restarts that the ring covers.
	runsMax = 1024
	// flushThreshold is the number of pending ids that triggers an early write.
	flushThreshold = 1 << 15
	// pendingMax limits the pending ids while the disk stalls. Further ones are dropped.
	pendingMax = 1 << 18
)

// run describes the producer ids issued by one broker process. Runs are contiguous in the ring, although each restart
// leaves a gap in the ids.
type run struct {
	First int64 `json:"first_id"`
	// Position is the ring position of the run's first producer id. Positions increase without wrapping, and the ring
	// file holds the last RingIDs of them.
	Position int64 `json:"position"`
}

// ringState maps producer ids to positions in the ring file.
type ringState struct {
	Runs    []run `json:"runs"`
	End     int64 `json:"end"` // one past the last used position
	pending []slot
}

// slot is a pending entry of the ring file.
type slot struct {
	position int64
	id       uint32 // the low bits of the producer id
	number   uint32 // identifies its source; see Key.number
}

// startRun records that a new broker process issues producer ids starting at the given one. It forgets the earlier
// processes that have no ids left in the ring file.
func (s *ringState) startRun(first int64) {
	s.Runs = slices.DeleteFunc(s.Runs, func(r run) bool {
		empty := r.Position >= s.End   // the process has recorded no id
		superseded := r.First >= first // its ids will be issued again, for example after a restore
		return empty || superseded
	})
	for s.oldestRunOverwritten() {
		s.Runs = s.Runs[1:]
	}
	for len(s.Runs) >= runsMax { // Leave space for the new run.
		s.Runs = s.Runs[1:]
	}
	s.Runs = append(s.Runs, run{First: first, Position: s.End})
}

// oldestRunOverwritten reports whether later ids have taken all slots of the oldest run, which ends where the second
// one starts.
func (s *ringState) oldestRunOverwritten() bool {
	return len(s.Runs) > 1 && s.Runs[1].Position <= s.End-RingIDs
}

// position returns the ring position of an id, which may be past End. It returns false if the id was overwritten or was
// never in the ring.
func (s *ringState) position(id int64) (int64, bool) {
	for i, r := range slices.Backward(s.Runs) {
		if id >= r.First {
			position := r.Position + (id - r.First)
			overwritten := position < max(s.End-RingIDs, 0)
			withinRun := i == len(s.Runs)-1 || position < s.Runs[i+1].Position
			return position, !overwritten && withinRun
		}
	}
	return 0, false
}

// enqueue queues the source of an id for writing, and reports whether the queue should be flushed now.
func (s *ringState) enqueue(id int64, number uint32) (flushNow bool) {
	position, kept := s.position(id)
	if !kept {
		return false
	}
	s.End = max(s.End, position+1)
	if len(s.pending) < pendingMax {
		s.pending = append(s.pending, slot{position: position, id: uint32(id), number: number})
	}
	return len(s.pending) == flushThreshold
}

// writeSlots writes slots to the ring file, combining adjacent slots into one write.
func writeSlots(f disk.File, slots []slot) error {
	slices.SortStableFunc(slots, func(a, b slot) int { return cmp.Compare(a.position, b.position) })
	var buf []byte
	for len(slots) > 0 {
		n := adjacentSlots(slots)
		buf = buf[:0]
		for _, s := range slots[:n] {
			buf = binary.BigEndian.AppendUint32(buf, s.id)
			buf = binary.BigEndian.AppendUint32(buf, s.number)
		}
		if _, err := f.WriteAt(buf, slotOffset(slots[0].position)); err != nil {
			return err
		}
		slots = slots[n:]
	}
	return nil
}

// adjacentSlots returns how many of the leading slots follow each other in the file. There must be at least one slot.
func adjacentSlots(slots []slot) int {
	for i := 1; i < len(slots); i++ {
		consecutive := slots[i].position == slots[i-1].position+1
		wraps := slotOffset(slots[i].position) == 0
		if !consecutive || wraps {
			return i
		}
	}
	return len(slots)
}

// slotOffset returns the byte offset of a ring position in the file.
func slotOffset(position int64) int64 { return position % RingIDs * slotBytes }

// slotReader reads slots of the ring file. It keeps the last page, because nearby ids are usually requested together.
type slotReader struct {
	file disk.File
	from int64  // the offset of page in the file
	page []byte // nil before the first read; short at the end of the file
}

// read returns the source number stored for id, or 0 if the slot does not hold that id.
func (r *slotReader) read(position, id int64) (uint32, error) {
	at := slotOffset(position)
	if from := at - at%ringPageBytes; r.page == nil || from != r.from {
		page := slices.Grow(r.page[:0], ringPageBytes)[:ringPageBytes]
		n, err := r.file.ReadAt(page, from)
		if err != nil && !errors.Is(err, io.EOF) {
			r.page = nil
			return 0, err
		}
		r.from = from
		r.page = page[:n]
	}
	b := r.page[min(int(at-r.from), len(r.page)):]
	if len(b) < slotBytes || binary.BigEndian.Uint32(b) != uint32(id) {
		return 0, nil
	}
	return binary.BigEndian.Uint32(b[4:]), nil
}
