// Package longtest selects between the short and the long form of slow tests. By default, these tests run a small,
// seeded sample of their cases. With LONG_TESTS=1 in the environment, as in `make test-long`, they run all histories,
// faults and crash points.
package longtest

import "os"

// Enabled reports whether the long form of the tests was requested.
func Enabled() bool { return os.Getenv("LONG_TESTS") == "1" }

// Or returns the first value for the short run, the second for the long one.
func Or[T any](short, long T) T {
	if Enabled() {
		return long
	}
	return short
}
