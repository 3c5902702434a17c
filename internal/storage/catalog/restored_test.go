package catalog

import (
	"math"
	"testing"
	"time"
)

func TestRestoredRun(t *testing.T) {
	const year = 365 * 24 * 3600
	for _, c := range []struct {
		name       string
		last, want int32
		seconds    int64
	}{
		{"first restore", 7, year, year},
		{"the same backup a minute later", 7, year + 60, year + 60},
		{"backup of a restored cluster", year + 3, 2 * year, 2 * year},
		{"more runs than seconds", year + 3, year + 4, year + 1},
		{"clock is unset", 7, 7 + runJump, -runOrigin},
		{"clock is far behind", 2 * year, 2*year + runJump, year},
		{"clock is far ahead", 7, 7 + runJump, 60 * year},
		{"no overflow", math.MaxInt32 - 1, math.MaxInt32, year},
	} {
		if got := restoredRun(c.last, time.Unix(runOrigin+c.seconds, 0)); got != c.want {
			t.Errorf("%s: got run %d, want %d", c.name, got, c.want)
		}
	}
}
