package sources

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"ottla/internal/disk"
)

const (
	// RingIDs is of how many producer ids the source is kept.
	RingIDs = 1 << 21
	// placeBytes is the size of a place in the ring: the lower half of the id, then the number of its source. A place that was not written on this
	// lap has another id, so a crash can lose a source but not name a wrong one.
	placeBytes = 8
	// runsMax is how many starts of the broker the ring reaches back.
	runsMax = 1024
	// pendingSoon is how many ids wait before they are written early. Those beyond pendingMax are not kept: the disk does not answer.
	pendingSoon, pendingMax = 1 << 15, 1 << 18
)

// run is the ids of one process. They follow each other in the ring, although each start leaves a gap in the ids.
type run struct {
	First    int64 `json:"first_id"`
	Position int64 `json:"position"` // of that id; positions grow without end, and the ring has the last RingIDs of them
}

// ringState says where in the ring an id belongs.
type ringState struct {
	Runs    []run `json:"runs"`
	End     int64 `json:"end"` // behind the last position that was used
	pending []place
}

type place struct {
	position   int64
	id, number uint32
}

// begin starts a run, and forgets those that have no id in the ring.
func (s *ringState) begin(first int64) {
	s.Runs = slices.DeleteFunc(s.Runs, func(r run) bool { return r.Position >= s.End || r.First >= first })
	for len(s.Runs) >= runsMax || len(s.Runs) > 1 && s.Runs[1].Position <= s.End-RingIDs {
		s.Runs = s.Runs[1:]
	}
	s.Runs = append(s.Runs, run{first, s.End})
}

// position returns the position of an id, which may lie beyond the end; false if it has left the ring, or was never in it.
func (s *ringState) position(id int64) (int64, bool) {
	for i, r := range slices.Backward(s.Runs) {
		if id >= r.First {
			position := r.Position + (id - r.First)
			return position, position >= max(s.End-RingIDs, 0) && (i == len(s.Runs)-1 || position < s.Runs[i+1].Position)
		}
	}
	return 0, false
}

// note queues the source of an id, and says whether the queue should be written now.
func (s *ringState) note(id int64, number uint32) (soon bool) {
	position, kept := s.position(id)
	if !kept {
		return false
	}
	s.End = max(s.End, position+1)
	if len(s.pending) < pendingMax {
		s.pending = append(s.pending, place{position, uint32(id), number})
	}
	return len(s.pending) == pendingSoon
}

// writePlaces writes each row of adjacent places at once.
func writePlaces(f disk.File, places []place) error {
	slices.SortStableFunc(places, func(a, b place) int { return cmp.Compare(a.position, b.position) })
	var row []byte
	for i, p := range places {
		row = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(row, p.id), p.number)
		if next := p.position + 1; i+1 < len(places) && places[i+1].position == next && next%RingIDs != 0 {
			continue
		}
		if _, err := f.WriteAt(row, (p.position%RingIDs+1)*placeBytes-int64(len(row))); err != nil {
			return err
		}
		row = row[:0]
	}
	return nil
}

// readPlace returns the number of an id's source; 0 if the place has none.
func readPlace(f disk.File, position, id int64) (uint32, error) {
	var b [placeBytes]byte
	if _, err := f.ReadAt(b[:], position%RingIDs*placeBytes); errors.Is(err, io.EOF) {
		return 0, nil
	} else if err != nil || binary.BigEndian.Uint32(b[:]) != uint32(id) {
		return 0, err
	}
	return binary.BigEndian.Uint32(b[4:]), nil
}
