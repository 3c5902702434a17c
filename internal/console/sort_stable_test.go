package console

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortStableMatchesTheLibrary(t *testing.T) {
	random, byTens := rand.New(rand.NewPCG(1, 2)), by(func(n int) int { return n / 10 })
	for size := range 100 {
		rows := random.Perm(size)
		want := slices.SortedStableFunc(slices.Values(rows), byTens)
		if sortStable(rows, byTens); !slices.Equal(rows, want) {
			t.Fatalf("got %v, want %v", rows, want)
		}
	}
}
