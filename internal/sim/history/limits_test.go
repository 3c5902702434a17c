package history

import (
	"testing"

	"ottla/internal/base/longtest"
)

// TestHistoriesCrossLimits fails once a limit of the product has outgrown what the steps write.
func TestHistoriesCrossLimits(t *testing.T) {
	if !longtest.Enabled() || longtest.Race {
		t.Skip("needs LONG_TESTS=1, and no race detector")
	}
	for event, features := range map[string][]string{
		crossedRow:         {"uploads", "database"},
		crossedLetters:     {"large jobs", "dead letters"},
		crossedHotTable:    {"producer storms"},
		removedBySize:      {"size limits"},
		cutWithinAbort:     {"record deletions", "transactions"},
		forgottenProducers: {"producer expiry"},
	} {
		t.Run(features[0], func(t *testing.T) {
			total := runSetting(t, historySetting{always: features, only: true, steps: 30}, 1, 6)
			requireEvents(t, total, event)
		})
	}
}
