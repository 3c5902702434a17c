package history

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// cursor is a reader's position in one partition.
type cursor struct {
	offset int64
	index  int // index of the last read record in the committed log, or -1 if it is missing there
}

// checkReaders compares the records read during the run with the final log. Each reader must have seen a contiguous
// range of it.
func (ck *checker) checkReaders() {
	type position struct{ reader, key string }
	cursors := map[position]cursor{}
	for i := range ck.operations {
		o := &ck.operations[i]
		if o.Kind != Transaction {
			continue
		}
		for _, r := range o.Read {
			index, found := ck.committed.find(r.Place)
			if !found || ck.committed.records[r.Key][index].Value != r.Value {
				ck.reportPhantom(o, r)
				index = -1
			}
			if o.Reader == "" {
				continue
			}
			p := position{o.Reader, r.Key}
			before, read := cursors[p]
			switch {
			case read && r.Offset <= before.offset:
				ck.reportOrExcuse(ck.outlivesLoss(o), BackwardOffset, o.Reader+r.Key,
					"reader %s got %v after %d, in %s", o.Reader, r.Place, before.offset, o.describe())
			case read && index >= 0 && before.index >= 0 && index > before.index+1:
				missed := ck.committed.records[r.Key][before.index+1]
				ck.report(SkippedRead, missed.Value, "reader %s got %v after %d, without %s at %v (%s), in %s",
					o.Reader, r.Place, before.offset, missed.Value, missed.Place, ck.sender(missed.Value), o.describe())
			}
			cursors[p] = cursor{r.Offset, index}
		}
	}
}

// reportPhantom reports a record that was read during the run and is not in the final committed log.
func (ck *checker) reportPhantom(o *Operation, r Record) {
	s, sent := ck.sent[r.Value]
	now, moved := ck.committed.places[r.Value]
	_, written := ck.uncommitted.places[r.Value]
	switch {
	case !sent:
		ck.report(UnsentValue, r.Value, "%.100q at %v, read in %s", r.Value, r.Place, o.describe())
	case moved:
		ck.report(MovedWrite, r.Value, "%s was read at %v in %s but is now at %v (%s)",
			r.Value, r.Place, o.describe(), now, s.by.describe())
	case s.by.Outcome == OK, s.by.Outcome == Unknown && (!written || ck.mayBeLost(s.by)):
		ck.reportOrExcuse(ck.mayBeLost(s.by), LostWrite, r.Value, "%s was read at %v in %s and is gone (%s)",
			r.Value, r.Place, o.describe(), s.by.describe())
	default:
		ck.report(AbortedRead, s.by.Name, "%s was read at %v in %s (%s)",
			r.Value, r.Place, o.describe(), s.by.describe())
	}
}

// checkOrder checks the order within each partition. A transaction's values must be in the order of sending, and must
// come after those of transactions that ended before it started.
func (ck *checker) checkOrder() {
	for _, records := range ck.uncommitted.records {
		last := map[*Operation]sentRecord{}
		for _, r := range records {
			s, found := ck.sent[r.Value]
			if !found || ck.uncommitted.places[r.Value] != r.Place {
				continue // checkLogs reports unsent values and duplicates
			}
			if before, any := last[s.by]; any && before.index > s.index {
				ck.report(Disorder, s.by.Name, "%s at %v was sent before %s, but follows it in the log (%s)",
					r.Value, r.Place, before.record.Value, s.by.describe())
			}
			last[s.by] = s
		}
	}
	for _, records := range ck.committed.records {
		var youngest *Operation
		for _, r := range records {
			s, found := ck.sent[r.Value]
			if !found || ck.committed.places[r.Value] != r.Place {
				continue
			}
			if youngest != nil && s.by.End < youngest.Begin {
				ck.report(Disorder, s.by.Name, "%s at %v (%s) follows the later %s",
					r.Value, r.Place, s.by.describe(), youngest.describe())
			}
			if youngest == nil || s.by.Begin > youngest.Begin {
				youngest = s.by
			}
		}
	}
}

// checkGroupOffsets checks that the group's offsets never decrease. No operation may commit or fetch a lower offset
// than one that ended before it started.
func (ck *checker) checkGroupOffsets() {
	var known []*Operation
	for i := range ck.operations {
		o := &ck.operations[i]
		if o.Kind == GroupOffsets && o.Outcome != OK {
			ck.report(Stuck, o.Name, "the group that copies does not get to the end of its inputs, %v to %v: %s", round(o.Begin), round(o.End), o.Error)
		} else if o.Outcome == OK && len(o.Offsets) > 0 {
			// this excludes final reads, which set Offsets only on failure
			known = append(known, o)
		}
	}
	byTime := func(of func(*Operation) time.Duration) []*Operation {
		return slices.SortedStableFunc(slices.Values(known), func(a, b *Operation) int { return int(of(a) - of(b)) })
	}
	ended := byTime(func(o *Operation) time.Duration { return o.End })
	floors := map[string]*Operation{}
	for _, o := range byTime(func(o *Operation) time.Duration { return o.Begin }) {
		for len(ended) > 0 && ended[0].End < o.Begin {
			for key, offset := range ended[0].Offsets {
				if floor := floors[key]; floor == nil || offset > floor.Offsets[key] {
					floors[key] = ended[0]
				}
			}
			ended = ended[1:]
		}
		for key, offset := range o.Offsets {
			if floor := floors[key]; floor != nil && offset < floor.Offsets[key] {
				excused := ck.mayBeMiscopied(Place{key, floor.Offsets[key] - 1})
				ck.reportOrExcuse(excused, BackwardOffset, "group "+key,
					"%s %s, %v to %v, has offset %d of %s in the group, which was at %d before (%s %s, %v to %v)",
					o.Kind, o.Name, round(o.Begin), round(o.End), offset, key, floor.Offsets[key], floor.Kind,
					floor.Name, round(floor.Begin), round(floor.End))
			}
		}
	}
}

// checkCopies checks that each record of the input topic below the group's last committed offset was copied to the
// output topic exactly once, and that later records were not copied.
func (ck *checker) checkCopies() {
	var ends map[string]int64
	last := true // whether the map "ends" holds the group's final offsets
	for i := range ck.operations {
		if o := &ck.operations[i]; o.Kind == GroupOffsets && o.Outcome == OK {
			ends = o.Offsets
		} else if o.Kind == GroupOffsets {
			last = false
		}
	}
	copies, open := ck.copies()
	for key, end := range ends {
		for _, r := range ck.committed.records[key] {
			made, excused := copies[r.Place], ck.mayBeMiscopied(r.Place)
			delete(copies, r.Place)
			switch {
			case r.Offset >= end && len(made) > 0 && last:
				ck.reportOrExcuse(excused, Miscopied, r.Value, "%s at %v has the copy %s, but the group is only at %d", r.Value, r.Place, list(made), end)
			case r.Offset < end && len(made) == 0 && !open[r.Place]:
				ck.reportOrExcuse(excused, Miscopied, r.Value, "%s at %v has no copy, though the group is at %d",
					r.Value, r.Place, end)
			case len(made) > 1:
				ck.reportOrExcuse(excused, Miscopied, r.Value, "%s at %v has %d copies: %s",
					r.Value, r.Place, len(made), list(made))
			}
		}
	}
	byOffset := func(a, b Place) int { return int(a.Offset - b.Offset) }
	for _, place := range slices.SortedFunc(maps.Keys(copies), byOffset) {
		if _, found := ck.committed.find(place); !found && !ck.open(place) {
			ck.reportOrExcuse(ck.mayBeMiscopied(place), Miscopied, place.String(),
				"nothing is committed at %v, yet it has the copy %s", place, list(copies[place]))
		}
	}
}

// copies maps each record of the input topic to its committed copies in the output topic. It also returns the input
// records with a copy that an open transaction hides from read_committed readers.
func (ck *checker) copies() (visible map[Place][]string, open map[Place]bool) {
	visible = map[Place][]string{}
	open = map[Place]bool{}
	for _, records := range ck.uncommitted.records {
		for _, r := range records {
			s, found := ck.sent[r.Value]
			if !found || s.record.CopyOf == nil {
				continue
			}
			if ck.open(r.Place) {
				open[*s.record.CopyOf] = true
			} else if ck.committed.places[r.Value] == r.Place {
				visible[*s.record.CopyOf] = append(visible[*s.record.CopyOf],
					fmt.Sprintf("%s at %v (%s)", r.Value, r.Place, s.by.describe()))
			}
		}
	}
	return visible, open
}
