package world

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// ObjectNames lists the objects with a prefix.
func ObjectNames(t *testing.T, store objects.Store, prefix string) (names []string) {
	t.Helper()
	all, err := store.List(t.Context(), prefix, "", 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range all {
		names = append(names, o.Name)
	}
	return names
}

// GrownTo returns nil if all splits are complete.
func GrownTo(store objects.Store, volumes uint32) error {
	for n := range volumes {
		last, err := volume.LastOf(context.Background(), store, n)
		if err != nil || last.Modulus != volumes || last.Vacant {
			return errors.Join(err, fmt.Errorf("volume %d of %d: %+v", n, volumes, last))
		}
	}
	return nil
}

// ErrNoStripes is an error of CheckBalance.
var ErrNoStripes = errors.New("the volumes are not in stripes")

// CheckBalance takes the owner of each volume. It fails unless the brokers' numbers of volumes differ by at most one,
// and the volumes are in stripes: the owners repeat in a fixed order.
func CheckBalance(brokers, owners []int32) error {
	counts := map[int32]int{}
	for _, id := range slices.Concat(brokers, owners) {
		counts[id]++
	}
	if sorted := slices.Sorted(maps.Values(counts)); sorted[len(sorted)-1]-sorted[0] > 1 {
		return fmt.Errorf("the volumes have the owners %v", owners)
	}
	// Equal numbers are not final: once no broker rests, the controller also separates neighbouring volumes. owners may
	// start with any volume.
	for first := range owners {
		rotated := slices.Concat(owners[first:], owners[:first])
		k := min(len(brokers), len(owners))
		if slices.Equal(rotated[k:], rotated[:len(rotated)-k]) {
			return nil
		}
	}
	return fmt.Errorf("%w: %v", ErrNoStripes, owners)
}
