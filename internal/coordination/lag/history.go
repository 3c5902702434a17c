package lag

import (
	"cmp"
	"maps"
	"math/big"
	"slices"
	"sync"
)

const (
	// historyMillis is how long a loss is remembered after the group's last loss in that topic.
	historyMillis = 7 * 24 * 3_600_000
	// historyMax limits the remembered pairs of a group and a topic. Groups that are not watched get half of them.
	historyMax = 10_000
)

// lossKey is a group and the id of a topic.
type lossKey struct {
	group string
	topic [16]byte
}

// loss is a number of lost offsets, with the time of the latest in milliseconds.
type loss struct {
	records, at int64
	// partitions has a bit for each partition below groupPartitionsMax that has a part of the loss, or is nil. It is
	// replaced instead of modified, so a copy of the loss needs no lock.
	partitions *big.Int
}

func (l loss) has(index int32) bool { return l.partitions != nil && l.partitions.Bit(int(index)) == 1 }

// history remembers the losses of groups for reports. It is safe for concurrent use.
type history struct {
	mu     sync.Mutex
	losses map[lossKey]loss
}

func (h *history) get(key lossKey) loss {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.losses[key]
}

// add records a loss. If the history is full, that of a watched group displaces the oldest quarter.
func (h *history) add(now int64, key lossKey, records int64, isWatched bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before, known := h.losses[key]
	if !known && !h.makeSpaceLocked(key, isWatched) {
		return
	}
	h.losses[key] = loss{records: before.records + records, at: now, partitions: before.partitions}
}

// makeSpaceLocked prepares the map for a new key. It returns false if the key's loss must be dropped instead.
func (h *history) makeSpaceLocked(key lossKey, isWatched bool) bool {
	if len(key.group) > nameBytesMax {
		return false
	}
	if !isWatched && len(h.losses) >= historyMax/2 {
		return false // The other half is reserved for watched groups.
	}
	if len(h.losses) >= historyMax {
		keys := slices.SortedFunc(maps.Keys(h.losses), func(a, b lossKey) int {
			return cmp.Compare(h.losses[a].at, h.losses[b].at)
		})
		for _, old := range keys[:historyMax/4] {
			delete(h.losses, old)
		}
	}
	if h.losses == nil {
		h.losses = map[lossKey]loss{}
	}
	return true
}

// addPartition adds a partition to a remembered loss, and reports whether that has changed the loss.
func (h *history) addPartition(key lossKey, index int32) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	l, known := h.losses[key]
	if !known || index < 0 || index >= groupPartitionsMax || l.has(index) {
		return false
	}
	l.partitions = new(big.Int).SetBit(cmp.Or(l.partitions, new(big.Int)), int(index), 1)
	h.losses[key] = l
	return true
}

// groups returns the set of groups that have losses.
func (h *history) groups() map[string]bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	names := map[string]bool{}
	for key := range h.losses {
		names[key.group] = true
	}
	return names
}

// forget removes the old losses, and those of groups that no longer exist.
func (h *history) forget(now int64, vanished map[string]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.losses, func(key lossKey, l loss) bool {
		return vanished[key.group] || now-l.at >= historyMillis
	})
	if len(h.losses) == 0 {
		h.losses = nil // A map does not shrink.
	}
}
