package member

import (
	"maps"
	"slices"
	"sync"
)

// formerIDsMax limits the brokers of which formerIDs remembers the addresses. The lowest ids are forgotten first.
const formerIDsMax = 2 * entriesMax

// formerIDs tracks the brokers that have had this broker's addresses before it. Without node.id, a broker with an empty
// disk gets a new id, but clients expect the former one at its address until they refresh their metadata.
//
// Nothing is stored for this. The status entry of a stopped broker has its addresses, and outlives any number of
// restarts and replacements.
type formerIDs struct {
	mu  sync.Mutex
	own map[string]string // this broker's advertised addresses, by listener name
	// allocated is this broker's id if the store has allocated it, or else 0.
	allocated int32
	// byID has the listeners whose addresses each other broker has left behind. It is nil before the first reading.
	byID map[int32][]string
	// undecided is set while a broker with one of the addresses is neither known to run nor to have stopped.
	undecided bool
}

// update records a reading of the other brokers' status entries.
func (f *formerIDs) update(others []lastSeen) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID == nil {
		f.byID = map[int32][]string{}
	}
	f.undecided = false
	for _, s := range others {
		stopped := s.offline || s.entry.State == Left
		var shared []string
		if stopped || !s.beating {
			shared = f.sharedWith(&s.entry)
		}
		f.byID[s.entry.ID] = shared
		if !stopped && len(shared) > 0 {
			f.undecided = true
		}
	}
	if excess := len(f.byID) - formerIDsMax; excess > 0 {
		for _, id := range slices.Sorted(maps.Keys(f.byID))[:excess] {
			delete(f.byID, id)
		}
	}
}

// sharedWith returns this broker's listeners whose addresses are also in e.
func (f *formerIDs) sharedWith(e *Entry) (listeners []string) {
	peerAddresses := slices.Collect(maps.Values(e.Listeners))
	for name, address := range f.own {
		if slices.Contains(peerAddresses, address) {
			listeners = append(listeners, name)
		}
	}
	return listeners
}

func (f *formerIDs) isUndecided() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.undecided
}

// IsFormerID reports whether id belongs to a broker that had the address of one of this broker's listeners, and is not
// known to run.
//
// The entry of a stopped broker is deleted after an hour, or immediately if it is drained. If that was before this
// process started, its address is unknown. It then counts if the store allocated its id before this broker's, because a
// client expects an id only at the address that was advertised with it.
func (v *View) IsFormerID(listener string, id int32) bool {
	f := &v.former
	f.mu.Lock()
	defer f.mu.Unlock()
	if listeners, known := f.byID[id]; known {
		return slices.Contains(listeners, listener)
	}
	return f.byID != nil && id >= firstID && id < f.allocated
}
