package volume

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/fanout"
)

// descendantFailuresMax is the number of consecutive sweeps that may fail to read a descendant without a warning. A
// healthy child may have no log yet, or may delete its horizon while the sweep reads it.
const descendantFailuresMax = 2

var (
	errDescendant = errors.New("failed to read a volume that shares objects with this one")
	errList       = errors.New("a list of pieces")
)

// descendant is what sweeps remember about a volume that was split from this one, directly or not. It only saves
// requests.
type descendant struct {
	marks   sweepMarks
	horizon string             // the name of the horizon that was read last
	needs   map[string]bool    // the objects of the sweeping volume that this horizon needs
	lists   map[piece][]string // the same for each of the horizon's lists
	erased  int64              // base.Erased of this horizon, or 0 if it cannot be trusted
	// children are those of the descendant at the given modulus. They change only with the modulus.
	modulus  uint32
	children []uint32
	// independent is set once neither the descendant nor its own descendants need any object of the sweeping volume.
	// They never will again.
	independent bool
}

// spare adds the objects that the given volumes and their descendants need to s.spared (rule 12), and reports whether
// they need none.
func (s *sweeper) spare(children []uint32) (independent bool, err error) {
	independent = true
	for _, number := range children {
		d := s.volume.descendants[number]
		if d == nil {
			d = &descendant{}
			s.volume.descendants[number] = d
		}
		if d.independent {
			continue
		}
		// Read the children after the horizon. A split that the walk misses is then later than a horizon whose objects
		// are kept, so the new volume needs no other old object.
		if err = s.readHorizon(number, d); err == nil {
			err = s.readChildren(number, d)
		}
		if err != nil {
			err = fmt.Errorf("%w: volume %d: %w", errDescendant, number, err)
			if !errors.Is(err, errList) {
				return false, err
			}
			// The log may still be swept, but only if the other children exist too; see pendingChildren.
			s.listErr = cmp.Or(s.listErr, err)
			independent = false
			continue
		}
		for name := range d.needs {
			s.spared[name] = true
		}
		if len(d.needs) > 0 {
			s.sharing[number] = d.erased
		}
		below, err := s.spare(d.children)
		if err != nil {
			return false, err
		}
		if below && len(d.needs) == 0 {
			*d = descendant{independent: true}
		}
		independent = independent && d.independent
	}
	return independent, nil
}

// horizonPosition returns the newest position in a descendant's log that is at least Options.Keep old, or 1.
func (s *sweeper) horizonPosition(number uint32, d *descendant) (uint64, error) {
	v := s.volume
	prefix := prefixOf(number)
	last, err := lastPosition(v.ctx, v.options.Store, number)
	if err != nil {
		return 0, err
	}
	old := max(d.marks.oldPosition(last, v.options.Keep), 1)
	// The store's times may show a newer position to be old enough. A listing of the log starts with the newest.
	for after := logNameOf(number, last+1); old < last; {
		page, err := list(v.ctx, v.options.Store, prefix+logPrefix, after, readPositions)
		if err != nil || len(page) == 0 {
			return old, err
		}
		for _, o := range page {
			if n := logPosition(o.Name); n > 0 && (n <= old || s.isOld(o)) {
				return n, nil
			}
		}
		after = page[len(page)-1].Name
	}
	return old, nil
}

// readHorizon updates d.needs.
func (s *sweeper) readHorizon(number uint32, d *descendant) error {
	position, err := s.horizonPosition(number, d)
	if err != nil {
		return err
	}
	err = s.readNeeds(number, position, d)
	// The descendant has deleted that checkpoint if its own horizon is later. With a shorter Options.Keep, or without
	// modification times, that can happen at every sweep. Any committed checkpoint is a safe horizon, so try the next.
	for _, mark := range d.marks {
		if errors.Is(err, ErrCorrupt) && mark.position > position {
			position = mark.position
			err = s.readNeeds(number, position, d)
		}
	}
	return err
}

// readNeeds sets d.needs from the checkpoint that was current at the given position.
func (s *sweeper) readNeeds(number uint32, position uint64, d *descendant) error {
	v := s.volume
	h, _, err := getHead(s.reads(), v.options.Store, logNameOf(number, position))
	switch {
	case err != nil:
		return err
	case h.Base == "":
		return &objectError{logNameOf(number, position), "refers to no checkpoint"}
	case h.Base == d.horizon:
		return nil
	}
	b, err := readBase(s.reads(), v.options.Store, number, h.Base)
	if err != nil {
		return err
	}
	lists := b.lists()
	listed := make([][]string, len(lists))
	err = fanout.UntilError(len(lists), listReadsMax, func(i int) (err error) {
		known := false
		listed[i], known = d.lists[lists[i]]
		if !known {
			listed[i], err = v.ownObjectsInList(lists[i])
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errList, err)
	}
	d.horizon = b.name
	d.needs = map[string]bool{}
	d.lists = map[piece][]string{}
	d.erased = b.Erased
	if d.erased > time.Now().UnixMilli() { // The clock of the descendant's owner is ahead.
		d.erased = 0
	}
	names := v.ownObjects([]piece{{Object: b.name}})
	for i := range b.Files {
		names = append(names, v.ownObjects(b.Files[i].Pieces)...)
	}
	for i, p := range lists {
		d.lists[p] = listed[i]
		names = append(names, listed[i]...)
	}
	for _, name := range names {
		d.needs[name] = true
	}
	return nil
}

// readChildren updates d.children from the descendant's newest checkpoint.
func (s *sweeper) readChildren(number uint32, d *descendant) error {
	v := s.volume
	last, h, err := newest(s.reads(), v.options.Store, number)
	if err == nil && last == 0 {
		err = noLogError(number)
	}
	if err != nil || h.Modulus == d.modulus || volumeOf(h.Base) != number {
		return err
	}
	b, err := readBase(s.reads(), v.options.Store, number, h.Base)
	if err == nil {
		d.modulus = b.Modulus
		d.children = b.Children
	}
	return err
}

// ownObjects returns the objects of this volume that the pieces refer to directly.
func (v *Volume) ownObjects(pieces []piece) (names []string) {
	for _, p := range pieces {
		if volumeOf(p.Object) == v.options.Number {
			names = append(names, p.Object)
		}
	}
	return slices.Compact(names)
}

func (v *Volume) ownObjectsInList(p piece) ([]string, error) {
	pieces, err := v.readList(p, optionalTries)
	if volumeOf(p.Object) > v.options.Number {
		v.lists.Delete(p.text()) // The lists of all descendants together may not fit in memory.
	}
	return v.ownObjects(pieces), err
}
