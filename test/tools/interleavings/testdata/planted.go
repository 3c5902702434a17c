// Command planted contains a deliberate race. It publishes a failure in two steps, and a second failure between those
// steps is reported as a success.
package main

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
)

type store struct {
	mu     sync.Mutex
	err    error
	failed atomic.Bool
}

func (s *store) fail(err error) error {
	s.mu.Lock()
	first := s.err == nil
	if first {
		s.err = err
	}
	s.mu.Unlock()
	if first {
		s.failed.Store(true)
	}
	if !s.failed.Load() {
		return nil
	}
	return s.err
}

func main() {
	taken := 0
	for range 2000 {
		var s store
		var successes atomic.Int32
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() {
				if s.fail(errors.New("no disk")) == nil {
					successes.Add(1)
				}
			})
		}
		both.Wait()
		taken += int(successes.Load())
	}
	if taken > 0 {
		fmt.Println(taken, "failures were taken for successes")
		os.Exit(1)
	}
}
