package sim

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"ottla/internal/base/longtest"
)

// soakSeeds returns the consecutive seeds of a random test. The short form has short seeds, from first. The long form
// has long times SOAK, from SEED if that is set.
func soakSeeds(t *testing.T, first uint64, short, long int) []uint64 {
	t.Helper()
	if text := os.Getenv("SEED"); text != "" && longtest.Enabled() {
		var err error
		if first, err = strconv.ParseUint(text, 10, 62); err != nil {
			t.Fatalf("SEED must be a whole number: %v", err)
		}
	}
	seeds := make([]uint64, longtest.Or(short, long*longtest.Soak()))
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

// walkSeeds is like soakSeeds, but half of the long form's seeds are new in each run, unless SEED is set.
func walkSeeds(t *testing.T, short, long int) []uint64 {
	t.Helper()
	seeds := soakSeeds(t, 0, short, long)
	if longtest.Enabled() && os.Getenv("SEED") == "" {
		for i := len(seeds) / 2; i < len(seeds); i++ {
			seeds[i] = rand.Uint64N(1 << 32)
		}
	}
	return seeds
}

// sampled reports whether to run the nth of several similar, slow cases. The short form runs only some.
func sampled(n int) bool { return longtest.Enabled() || n%longtest.IfPlain(8, 4) == 0 }
