package history

import (
	"sync"
)

// eventTally counts events by name.
type eventTally struct {
	mu     sync.Mutex
	counts map[string]int
}

func newTally() *eventTally { return &eventTally{counts: map[string]int{}} }

func (x *eventTally) add(name string, n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.counts[name] += n
}

// raise keeps the largest n that it is given for a name.
func (x *eventTally) raise(name string, n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.counts[name] = max(x.counts[name], n)
}
