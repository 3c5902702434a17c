// Package calc has the arithmetic that the stages of a diagnosis share. It tolerates nonsense in the evidence.
package calc

import (
	"math"
	"slices"
	"strconv"
	"time"

	"ottla/internal/investigate/evidence"
)

const (
	Day  = 24 * time.Hour
	Week = 7 * Day
)

// Finite keeps nonsense in evidence out of the verdict.
func Finite(n float64) float64 {
	if math.IsNaN(n) {
		return 0
	}
	return max(min(n, 1e300), -1e300)
}

func NumberOf(s string) float64 {
	n, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(n) {
		return 0
	}
	return math.Max(math.Min(n, 1e18), -1)
}

func OneIf(first bool) int {
	if first {
		return 1
	}
	return 0
}

func Median[T float64 | time.Duration](values []T) T {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// Share is a part of a whole; known if the whole is not zero.
type Share struct{ Part, Whole float64 }

func (s Share) Known() bool { return s.Whole > 0 }

func (s Share) Of() float64 {
	if s.Whole <= 0 {
		return 0
	}
	return math.Min(s.Part/s.Whole, 1)
}

func ShareOf(bytes, heap float64) float64 {
	if heap <= 0 {
		return 0
	}
	return Finite(math.Min(bytes/heap, 1e6))
}

// Scaled returns d times a factor, without an overflow.
func Scaled(d time.Duration, factor float64) time.Duration {
	return evidence.Duration(d.Seconds() * factor)
}

func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func Earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// MomentOf keeps within the years 1 to 9999, which have a form in JSON.
func MomentOf(ms float64) time.Time {
	const first, last = -62_135_596_800_000, 253_402_300_799_999
	return time.UnixMilli(int64(max(first, min(ms, last)))).UTC()
}

// Dated is like MomentOf.
func Dated(t time.Time) time.Time { return MomentOf(float64(t.UnixMilli())) }

// AppendUnique appends name unless it is empty or already present.
func AppendUnique(names []string, name string) []string {
	if name == "" || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// Only returns the sole element of names, or "" if there is not exactly one.
func Only(names []string) string {
	if len(names) != 1 {
		return ""
	}
	return names[0]
}
