package volume

import (
	"maps"
	"slices"
)

// retention is the evidence from which a sweep decides what to delete.
type retention struct {
	number  uint32           // the volume that sweeps
	epoch   int32            // the epoch of its owner
	horizon *base            // a committed checkpoint, the oldest to keep; nil if there is none
	kept    map[string]int64 // the objects that the horizon needs
	needed  map[string]int64 // the objects that the current checkpoint needs
	spared  map[string]bool  // the objects that the horizons of all descendants need
	// sharing has base.Erased of the horizon of each descendant that needs an object of the volume.
	sharing map[uint32]int64
	// listErr is set if a list of pieces could not be read. The maps may then lack any data object.
	listErr error
}

// isGarbage reports whether the named object may be deleted. It is pure, and no other code makes that decision.
//
// An object is garbage if it is older than the horizon, and neither the horizon nor a descendant needs it. That remains
// true forever, so a former owner may act on it: a checkpoint refers only to new objects and to those that its
// predecessor needs, and a child starts from a checkpoint of its parent.
func (r *retention) isGarbage(name string) bool {
	number, rest := splitName(name)
	_, kept := r.kept[name]
	_, needed := r.needed[name]
	inUse := kept || needed || r.spared[name]
	if number != r.number || r.horizon == nil || inUse {
		return false
	}
	author, horizon := splitName(r.horizon.name)
	if author != r.number { // the numbers in an inherited checkpoint are those of the parent
		return false
	}
	if n := logPosition(name); n > 0 {
		return n <= r.horizon.Covered
	}
	if epoch, position, ok := parsePartName(rest); ok {
		return epoch <= uint64(r.epoch) && position <= r.horizon.Covered
	}
	n := serialOf(rest)
	return r.listErr == nil && n != nil && slices.Compare(n, serialOf(horizon)) < 0
}

// erasedBefore returns the time before which removed records are in no object that isGarbage keeps, in Unix
// milliseconds or 0, and the volume that determines it. own is base.Erased of the horizon.
//
// An object that is kept is needed by one of the horizons, is a fence, or was written after the volume's horizon began.
func (r *retention) erasedBefore(own int64) (before int64, slowest uint32) {
	if r.horizon == nil || r.listErr != nil {
		return 0, r.number
	}
	before = own
	slowest = r.number
	for _, number := range slices.Sorted(maps.Keys(r.sharing)) {
		if r.sharing[number] < before {
			before = r.sharing[number]
			slowest = number
		}
	}
	return before, slowest
}

// serialOf returns the epoch and the counter in a name that starts with data/ or base/, or nil. An owner numbers both
// with one counter, so the objects that were written after a checkpoint have greater pairs than the checkpoint.
func serialOf(name string) []uint64 {
	if n := parseName(name, dataPrefix, 2); n != nil {
		return n
	}
	return parseName(name, basePrefix, 2)
}

// parsePartName returns the epoch and the log position in a name of the form part/{epoch}/{position}/{i}.
func parsePartName(name string) (epoch, position uint64, ok bool) {
	numbers := parseName(name, partPrefix, 3)
	if numbers == nil {
		return 0, 0, false
	}
	return numbers[0], numbers[1], true
}

// isVolumeObject reports whether this package could have written an object with the given name for a volume.
func isVolumeObject(name string) bool {
	_, rest := splitName(name)
	_, _, isPart := parsePartName(rest)
	return logPosition(name) > 0 || isPart || serialOf(rest) != nil
}
