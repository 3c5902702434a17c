// Package fanout runs numbered calls on a limited number of goroutines. Unlike errgroup, it reports errors in the order
// of the calls, so the result does not depend on which call finishes first.
package fanout

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// All calls do for 0 to n-1, with at most limit concurrent calls, and returns the result of each.
func All(n, limit int, do func(i int) error) []error { return run(n, limit, false, do) }

// UntilError is like All, but starts no more calls after one has failed. It waits for the running calls, and returns
// the error with the lowest index.
func UntilError(n, limit int, do func(i int) error) error { return cmp.Or(run(n, limit, true, do)...) }

func run(n, limit int, stopOnError bool, do func(i int) error) []error {
	if n > 0 && limit < 1 {
		panic("BUG: the limit of a fan-out must be positive")
	}
	if n == 1 {
		return []error{do(0)}
	}
	errs := make([]error, n)
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(n, limit) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if errs[i] = do(i); errs[i] != nil && stopOnError {
					next.Store(int64(n))
				}
			}
		})
	}
	workers.Wait()
	return errs
}
