package catalog

import (
	"slices"
	"sync"
)

// formerTopicsMax is the number of deleted topics whose volumes the controller remembers.
const formerTopicsMax = 1000

// formerTopics lets a topic that is deleted and created again start in the same volume. Each volume has its own leader
// epoch, and librdkafka ignores a partition's new leader if its epoch is lower, even though the topic's id has changed.
// Its producer would retry at the old leader until its records expire.
//
// The list is only in memory, and does not cover partitions that were added later.
type formerTopics struct {
	mu   sync.Mutex
	list []formerTopic // oldest first
}

type formerTopic struct {
	name  string
	first uint64 // the internal number of partition 0
}

func (f *formerTopics) add(t *Topic) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.list) == formerTopicsMax {
		f.list = f.list[1:]
	}
	f.list = append(f.list, formerTopic{name: t.Name, first: t.Number(0)})
}

// firstNumber returns the internal number for partition 0 of a new topic. It is at least free.
func (f *formerTopics) firstNumber(name string, free uint64, modulus uint32) uint64 {
	if modulus <= 1 {
		return free
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	m := uint64(modulus)
	for _, t := range slices.Backward(f.list) {
		if t.name == name {
			skipped := (t.first + m - free%m) % m // up to the next number in the same volume as t.first
			return free + skipped
		}
	}
	return free
}
