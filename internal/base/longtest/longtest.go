// Package longtest selects between the short and the long form of slow tests. By default, these tests run a small,
// seeded sample of their cases. With LONG_TESTS=1 in the environment, as in `make test-long`, they run all histories,
// faults and crash points.
package longtest

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"
)

// Slow marks a test that takes too long under the race detector, such as one that repeats a workload with a fault at
// each step, or checks a bound with a very large input. Under the race detector, the test is skipped unless
// SLOW_TESTS=1 is set, as in `make race-long`. Without the race detector, it always runs.
func Slow(t testing.TB) {
	t.Helper()
	if Race && os.Getenv("SLOW_TESTS") != "1" {
		t.Skip("slow under the race detector; set SLOW_TESTS=1")
	}
}

// Enabled reports whether the long form of the tests was requested.
func Enabled() bool { return os.Getenv("LONG_TESTS") == "1" }

// Or returns the first value for the short run, the second for the long one.
func Or[T any](short, long T) T {
	if Enabled() {
		return long
	}
	return short
}

// Plain reports whether this is the short form, without the race detector and without random interleavings. Every new
// user waits for that run, so a test may take an even smaller sample there. The other two find faults only in the cases
// that they run, and never run the long form.
func Plain() bool { return !Enabled() && !Race && os.Getenv("INTERLEAVINGS_SEED") == "" }

// IfPlain returns the first value if Plain reports true, and otherwise the second.
func IfPlain[T any](plain, other T) T {
	if Plain() {
		return plain
	}
	return other
}

// Soak returns the factor by which the long forms lengthen their random runs: SOAK in the environment, or 1.
func Soak() int {
	text := os.Getenv("SOAK")
	if text == "" {
		return 1
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		fmt.Fprintf(os.Stderr, "SOAK must be a positive whole number, not %q\n", text)
		os.Exit(2)
	}
	return n
}

// RunWaiting is the TestMain of a package whose parallel tests mostly wait for real timers. It runs eight at a time
// unless -parallel is set. With the default of one for each processor, a small machine would be idle.
func RunWaiting(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic("BUG: " + err.Error())
	}
	m.Run()
}
