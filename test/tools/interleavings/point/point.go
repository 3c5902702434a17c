// Package point implements the yield points that ottla/test/tools/interleavings inserts between statements. A seed
// determines which points yield to other goroutines, and how often.
package point

import (
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
)

// SeedVariable is the environment variable that holds the seed. If it is unset, no point yields. longtest.Plain reads
// it too.
const SeedVariable = "INTERLEAVINGS_SEED"

// PlacesMax is the maximum number of yield points.
const PlacesMax = 1 << 16

const (
	// procsMax is the largest GOMAXPROCS that a seed can select. It may exceed the number of CPUs, which is useful: the
	// kernel then preempts threads, and so can stop a goroutine at any instruction.
	procsMax = 4
	// longPause is a number of yields that takes a few hundred microseconds if no other goroutine is runnable. A pause
	// cannot sleep, because that would advance the fake clock of testing/synctest.
	longPause  = 1000
	shortPause = 16
	// These constants limit how often each yield point may yield, so that even points in hot loops add only seconds to
	// a test. If one in n points is active, each starts with a budget of n*yieldsMax yields. It earns one more yield
	// each time it has been reached visitsPerYield times.
	yieldsMax      = 2000
	visitsPerYield = 256
)

// place configures one yield point. It is written during init, and is read-only afterwards.
type place struct {
	oneIn  uint16 // the point pauses on one in this many visits; a power of 2, or 0 for never
	yields uint16 // yields per pause
}

var (
	seed   uint64
	budget uint64 // each point's initial budget of yields
	places [PlacesMax]place
	visits [PlacesMax]atomic.Uint64
	spent  [PlacesMax]atomic.Uint64 // each point's yields so far
)

func init() {
	if s, err := strconv.ParseUint(os.Getenv(SeedVariable), 10, 64); err == nil {
		choose(s)
	}
}

// choose selects the active yield points for a seed. Their density varies: a race that needs one pause shows best with
// few active points, and a race that needs several pauses shows best with many.
func choose(s uint64) {
	seed = s
	rng := rand.New(rand.NewPCG(s, 0))
	runtime.GOMAXPROCS(1 + rng.IntN(procsMax))
	chosen := 1 << (2 * rng.IntN(4)) // one in this many yield points is active: 1, 4, 16 or 64
	budget = yieldsMax * uint64(chosen)
	for i := range places {
		places[i] = place{}
		if rng.IntN(chosen) == 0 {
			lengths := []int{1, 2 + rng.IntN(shortPause), longPause}
			places[i] = place{oneIn: 1 << (2 * rng.IntN(4)), yields: uint16(lengths[rng.IntN(len(lengths))])}
		}
	}
}

// At is called at yield point n. It is small enough to be inlined, so an inactive point costs one load.
func At(n uint16) {
	if places[n].oneIn != 0 {
		maybeYield(n)
	}
}

// maybeYield yields to other goroutines if the seed selects this visit of point n, and the point has not used up its
// budget of yields.
func maybeYield(n uint16) {
	p, visit := places[n], visits[n].Add(1)
	if mix(seed^uint64(n)<<48^visit)&uint64(p.oneIn-1) != 0 || spent[n].Load() > budget+visit/visitsPerYield {
		return
	}
	spent[n].Add(uint64(p.yields))
	for range p.yields {
		runtime.Gosched()
	}
}

// mix is the finalizer of MurmurHash3: each bit of the result depends on all of x.
func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
