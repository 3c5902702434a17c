package catalog

import (
	"testing"

	"ottla/internal/disk"
)

// TestFeatures checks that a feature level survives a restart, and that each change increments the epoch.
func TestFeatures(t *testing.T) {
	fs := disk.NewMem()
	c, err := openTest(fs)
	if err != nil {
		t.Fatal(err)
	}
	if _, found := c.Feature("transaction.version"); found || c.FeaturesEpoch() != 0 {
		t.Fatal("a new catalog has levels of features")
	}
	for _, level := range []int16{1, 0} {
		if err := c.SetFeatures(map[string]int16{"transaction.version": level}); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if level, found := c.Feature("transaction.version"); level != 0 || !found || c.FeaturesEpoch() != 2 {
			t.Fatalf("got level %d, %v, epoch %d, want 0, true, 2", level, found, c.FeaturesEpoch())
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		if c, err = openTest(fs); err != nil {
			t.Fatal(err)
		}
	}
}
