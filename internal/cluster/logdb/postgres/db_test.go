package postgres

import (
	"testing"
	"time"
)

// TestVacuumKeepsUp models a server that vacuums only four times as fast as the broker commits.
func TestVacuumKeepsUp(t *testing.T) {
	const commitRate, vacuumRate = 25e6, 100e6 // bytes per second
	dead := int64(vacuumBytes)
	for run := range 20 {
		took := time.Duration(float64(dead) / vacuumRate * float64(time.Second))
		between := took + vacuumPause(took, dead)
		dead = max(vacuumBytes, int64(commitRate*between.Seconds()))
		if dead > 2*vacuumBytes {
			t.Fatalf("%d MiB of rows are committed between vacuum %d and the next", dead>>20, run)
		}
	}
}

func TestFutileVacuumIsRare(t *testing.T) {
	if pause := vacuumPause(20*time.Second, 6<<30); pause < 3*time.Minute {
		t.Errorf("a slow vacuum of a bloated table is repeated after %v", pause)
	}
	if pause := vacuumPause(deleteMax, vacuumBytes); pause < 3*time.Minute {
		t.Errorf("a vacuum that has timed out is repeated after %v", pause)
	}
}
