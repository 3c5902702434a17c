package node

import (
	"slices"
	"sync"
)

// homeSet holds the open homes of a broker, for all users other than Kafka requests. It is safe for concurrent use.
type homeSet struct {
	mu   sync.Mutex
	open []*home // replaced, never modified
}

// add adds a home, and reports whether it is the only one.
func (s *homeSet) add(h *home) (only bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = append(slices.Clip(s.open), h)
	return len(s.open) == 1
}

// remove removes a home, and waits until it has no users.
func (s *homeSet) remove(h *home) {
	s.mu.Lock()
	s.open = slices.DeleteFunc(slices.Clone(s.open), func(other *home) bool { return other == h })
	s.mu.Unlock()
	h.unlist()
	h.users.Wait()
}

// The all method iterates over the homes. Each remains open until the body of the loop has finished with it.
func (s *homeSet) all(yield func(*home) bool) {
	s.mu.Lock()
	open := s.open
	s.mu.Unlock()
	for _, h := range open {
		if !s.visit(h, yield) {
			return
		}
	}
}

func (s *homeSet) visit(h *home, yield func(*home) bool) (more bool) {
	s.mu.Lock()
	open := slices.Contains(s.open, h)
	if open {
		h.users.Add(1) // under the lock, so that remove cannot start to wait between the check and this step
		defer h.users.Done()
	}
	s.mu.Unlock()
	return !open || yield(h)
}
