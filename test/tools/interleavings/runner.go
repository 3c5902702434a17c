package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"ottla/test/tools/interleavings/point"
)

// test is a selected test, with the time spent on it so far.
type test struct {
	pkg, name string
	spent     time.Duration
	running   bool
	runs      uint64 // the number of runs started
}

// precedes reports whether t should start before other: idle tests come first, and then those that have run for less
// time.
func (t *test) precedes(other *test) bool {
	if t.running != other.running {
		return other.running
	}
	return t.spent < other.spent
}

// runner runs tests repeatedly until a deadline. Each run is a separate process with its own seed.
type runner struct {
	b           *builder
	seed        uint64 // if not 0, the seed of all runs
	newSeeds    bool   // use random seeds; otherwise the nth run of a test has the seed n
	until       time.Time
	timeout     time.Duration
	failuresMax int
	verbose     bool
	out         io.Writer

	mu struct {
		sync.Mutex
		tests          []*test
		runs, failures int
	}
}

// work runs tests until the deadline or the limit of failures is reached.
func (r *runner) work() {
	for t, seed := r.next(); t != nil; t, seed = r.next() {
		if r.seed != 0 {
			seed = r.seed
		} else if r.newSeeds {
			seed = 1 + rand.Uint64N(1<<32)
		}
		start := time.Now()
		output, err := r.run(t, seed)
		r.report(t, seed, time.Since(start), output, err)
	}
}

// next returns the test that has used the least time so far, and the number of its new run. Short tests therefore run
// often, and long ones do not starve them. A running test is chosen only if all tests are running.
func (r *runner) next() (*test, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.until) || r.mu.failures >= r.failuresMax {
		return nil, 0
	}
	var least *test
	for _, i := range rand.Perm(len(r.mu.tests)) {
		t := r.mu.tests[i]
		if least == nil || t.precedes(least) {
			least = t
		}
	}
	least.running = true
	least.runs++
	return least, least.runs
}

func (r *runner) run(t *test, seed uint64) (output []byte, err error) {
	// Subtests run sequentially and stop at the first failure, so that the disk trace belongs to the failed one.
	cmd := r.b.command(t.pkg, "-test.run=^"+t.name+"$", "-test.parallel=1", "-test.failfast",
		"-test.timeout="+r.timeout.String())
	// Even a long run uses the short form of the tests, and spends its time on more seeds.
	cmd.Env = append(os.Environ(), "LONG_TESTS=", fmt.Sprintf("%s=%d", point.SeedVariable, seed))
	return cmd.CombinedOutput()
}

func (r *runner) report(t *test, seed uint64, took time.Duration, output []byte, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.spent += took
	t.running = false
	r.mu.runs++
	if r.verbose {
		fmt.Fprintf(r.out, "%s %s, seed %d: %.1f s\n", t.pkg, t.name, seed, took.Seconds())
	}
	if err == nil {
		return
	}
	r.mu.failures++
	fmt.Fprintf(r.out, "\n%s: %s failed with seed %d after %.1f s: %v\n\n%s\nTo run it with this seed until it fails again:\n\n\tgo run ./test/tools/interleavings -package '^%s$' -run '^%s$' -seed %d\n\n",
		t.pkg, t.name, seed, took.Seconds(), err, strings.TrimSpace(string(output)), t.pkg, t.name, seed)
}
