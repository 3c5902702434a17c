package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/protocol/batch"
)

// This file has the part of the index that tracks which text an id stands for. ids.go explains the rules.

// holder returns the version or the pin whose text an id stands for, or nil if no version has the id.
func (x *index) holder(id int32) *version {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.holderLocked(id)
}

func (x *index) holderLocked(id int32) *version {
	switch oldest := x.byID.oldest[id]; {
	case oldest == nil:
		return nil
	case x.pins[id] != nil:
		return x.pins[id]
	case x.overwritten[id] != nil:
		return x.overwritten[id]
	default:
		return oldest
	}
}

// trackTextLocked is called after v was added. old is the version whose record it overwrites, or nil, and has not been
// removed yet.
func (x *index) trackTextLocked(v, old *version) {
	holder := x.holderLocked(v.id)
	if holder.text == v.text {
		return
	}
	x.unchecked[v.id] = true
	if x.pins[v.id] == nil {
		x.unpinned[v.id] = true
	}
	if holder == old {
		x.overwritten[v.id] = old
	}
}

// untrackTextLocked is called after v was removed for good.
func (x *index) untrackTextLocked(v *version) {
	first := x.overwritten[v.id]
	last := x.byID.oldest[v.id] == nil
	if first != nil && (last || first.name() == v.name()) {
		delete(x.overwritten, v.id)
	}
	if last {
		delete(x.unpinned, v.id)
		delete(x.unchecked, v.id)
	}
}

func (x *index) applyPinLocked(k key, r batch.Record) error {
	number, err := strconv.ParseInt(strings.TrimPrefix(k.subject(), pinPrefix), 10, 32)
	if err != nil {
		return errors.New("its key has no valid id")
	}
	id := int32(number)
	var pin *version
	if len(r.Value) > 0 {
		pin, err = decodeValue(r)
		if err != nil {
			return err
		}
		if pin.id != id {
			return errors.New("its key and its value do not specify the same id")
		}
	}
	// Nothing is changed before the record is known to be valid.
	if old := x.pins[id]; old != nil {
		x.used.weights -= old.weight()
		delete(x.pins, id)
	}
	if pin != nil {
		x.pins[id] = pin
		x.unchecked[id] = true
		x.used.weights += pin.weight()
		delete(x.unpinned, id)
		delete(x.overwritten, id)
	}
	return nil
}

func (x *index) applySupplierLocked(k key, r batch.Record) error {
	var value supplierValue
	if len(r.Value) > 0 {
		if err := json.Unmarshal(r.Value, &value); err != nil {
			return fmt.Errorf("its value is invalid: %w", err)
		}
	}
	name := k.subject()
	if old, found := x.suppliers[name]; found {
		x.used.weights -= weightOf(name, old)
		delete(x.suppliers, name)
	}
	if value.Supplier != "" {
		x.suppliers[name] = value.Supplier
		x.used.weights += weightOf(name, value.Supplier)
	}
	return nil
}

// hasSupplier reports whether the log has the record that names the supplier of a version's text.
func (x *index) hasSupplier(of reference) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.suppliers[supplierSubject(of)] != ""
}

func (x *index) isPinned(id int32) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.pins[id] != nil
}

// needsPin reports whether the versions of an id have different texts, and the log does not record which one counts.
func (x *index) needsPin(id int32) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.unpinned[id]
}

// isOverwritten reports whether v holds the text of its id, although compaction may remove its record.
func (x *index) isOverwritten(v *version) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.overwritten[v.id] == v
}

// forgetOverwritten does what a new load would do after compaction has removed the record of such a version.
func (x *index) forgetOverwritten(v *version) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.overwritten[v.id] == v {
		delete(x.overwritten, v.id)
	}
}

// hasOpenIDs reports whether any id is unchecked, and whether any is unpinned.
func (x *index) hasOpenIDs() (unchecked, unpinned bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.unchecked) > 0, len(x.unpinned) > 0
}

// openIDs returns those ids in order.
func (x *index) openIDs() (unchecked, unpinned []int32) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Sorted(maps.Keys(x.unchecked)), slices.Sorted(maps.Keys(x.unpinned))
}

func (x *index) markChecked(id int32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.unchecked, id)
}
