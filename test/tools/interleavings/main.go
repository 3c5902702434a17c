// Command interleavings runs the crash and fault tests with randomized goroutine scheduling.
//
// A race that needs a goroutine to pause between two particular statements rarely shows on an idle machine, because the
// window lasts nanoseconds. This command therefore copies the non-test sources of the packages between a request and
// the disk, inserts a yield point before each statement, and builds the tests from the copies (go test -overlay). A
// seed determines which points yield, how often, and for how long. One build serves all seeds.
//
//	go run ./test/tools/interleavings                                     one minute, with the same seeds each time
//	go run ./test/tools/interleavings -new -for 5m -failures 100          long, with new seeds, as with LONG_TESTS=1
//	go run ./test/tools/interleavings -package '^sim$' -run Crash -seed 7 these tests with this seed, until one fails
//
// With LONG_TESTS=1, SOAK=N makes the run N times as long.
//
// A failure prints its seed, the command that repeats it, and the last disk operations before the crash, along with the
// test's annotations. The seed does not control how the kernel schedules threads, so reproducing a failure may take
// several runs.
//
// The exit code is 1 if a test failed, and 2 if no test could be run.
package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"sync"
	"time"

	"ottla/internal/base/longtest"
)

const (
	codeFailures = 1
	codeNothing  = 2
)

func main() {
	r := &runner{out: os.Stdout}
	duration := flag.Duration("for", longtest.Or(time.Minute, time.Duration(longtest.Soak())*5*time.Minute),
		"how long to keep starting runs; the last ones may finish later")
	jobs := flag.Int("jobs", runtime.NumCPU(), "the number of concurrent runs")
	packages := flag.String("package", ".", "test only the packages that match this regular expression")
	tests := flag.String("run", "", "run only the tests that match this regular expression; by default, those in files that inject disk crashes or faults")
	flag.Uint64Var(&r.seed, "seed", 0, "the seed of all runs; with 0, the nth run of a test has the seed n")
	flag.BoolVar(&r.newSeeds, "new", longtest.Enabled(), "give each run a random seed, unless -seed is set")
	flag.IntVar(&r.failuresMax, "failures", longtest.Or(1, 100), "stop after this many failures")
	flag.DurationVar(&r.timeout, "timeout", 5*time.Minute, "the timeout of each run")
	flag.BoolVar(&r.verbose, "v", false, "print a line for each run")
	flag.Parse()
	if err := r.prepare(*packages, *tests); err != nil {
		fmt.Fprintln(os.Stderr, "interleavings:", err)
		os.Exit(codeNothing)
	}
	r.until = time.Now().Add(*duration)
	var wg sync.WaitGroup
	for range *jobs {
		wg.Go(r.work)
	}
	wg.Wait()
	fmt.Printf("%d runs of %d tests, %d failures\n", r.mu.runs, len(r.mu.tests), r.mu.failures)
	if r.mu.failures > 0 {
		os.Exit(codeFailures)
	}
}

// prepare builds the tests and finds those that match.
func (r *runner) prepare(packages, tests string) error {
	packageNames, err := regexp.Compile(packages)
	if err != nil {
		return err
	}
	testNames, err := regexp.Compile(tests)
	if err != nil {
		return err
	}
	b, err := newBuilder()
	if err != nil {
		return err
	}
	for _, pkg := range tested {
		if !packageNames.MatchString(pkg) {
			continue
		}
		names, err := b.tests(pkg, tests == "")
		if err != nil {
			return err
		}
		for _, name := range names {
			if testNames.MatchString(name) {
				r.mu.tests = append(r.mu.tests, &test{pkg: pkg, name: name})
			}
		}
	}
	if len(r.mu.tests) == 0 {
		return fmt.Errorf("no test matches %q in the packages %q", tests, packages)
	}
	r.b = b
	start := time.Now()
	places, err := b.build(packageNames)
	fmt.Fprintf(r.out, "%d yield points, built in %.0f s\n", places, time.Since(start).Seconds())
	return err
}
