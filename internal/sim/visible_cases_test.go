package sim

import (
	"fmt"
	"testing"

	"ottla/internal/sim/fixture"
)

// TestAcknowledgedIsVisible checks, for each value of acks, that a record is visible to the very next request after its
// Produce request completes.
func TestAcknowledgedIsVisible(t *testing.T) {
	for _, acks := range []int16{0, 1, -1} {
		t.Run(fmt.Sprintf("acks=%d", acks), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, small)
			w.create(topic)
			for end := int64(0); end < 60; {
				w.launch(topic, acks, fixture.BatchOf(-1, -1, -1, 1, 0)).mustLand(codeNone)
				end++
				if got := w.latest(topic); got != end {
					t.Fatalf("the log ends at %d after %d records", got, end)
				}
				w.launch(topic, acks, fixture.BatchOf(-1, -1, -1, 1, 0)).mustLand(codeNone)
				end++
				if got := w.fetch(topic, end-1); len(got.RecordBatches) == 0 {
					t.Fatalf("a fetch that does not wait finds no record at %d", end-1)
				}
				w.launch(topic, acks, fixture.BatchOf(-1, -1, -1, 1, 0)).mustLand(codeNone)
				end++
				w.deleteRecords(topic, -1)
				if got := w.earliest(topic); got != end {
					t.Fatalf("the log starts at %d after all %d records were deleted", got, end)
				}
			}
		})
	}
}
