package seglog

import (
	"sync"
	"time"
)

// eraser removes the bytes of deleted records from the files of the data directory.
type eraser struct {
	deadline time.Duration

	mu struct {
		sync.Mutex
		before  time.Time
		problem string
	}
}

// ErasedBefore returns a time such that every record that was durably removed before it has left every file of the data
// directory. It returns the zero time if that is unknown. It does not block.
func (s *Store) ErasedBefore() time.Time {
	s.eraser.mu.Lock()
	defer s.eraser.mu.Unlock()
	return s.eraser.mu.before
}

// EraseProblem returns why ErasedBefore does not advance, with the name of the partition or file, or "" if nothing is
// wrong. It does not block.
func (s *Store) EraseProblem() string {
	s.eraser.mu.Lock()
	defer s.eraser.mu.Unlock()
	return s.eraser.mu.problem
}
