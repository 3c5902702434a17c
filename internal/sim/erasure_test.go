package sim

import (
	"slices"
	"testing"

	"ottla/internal/base/longtest"
)

// erasureFeatures remove records in all ways, amid crashes and long outages.
var erasureFeatures = []string{
	"erasure", "transactions", "compaction", "retention", "record deletions", "topic deletions", "crashes", "days",
}

// testErasure checks that each removed record leaves all files, objects and rows before the reported time passes it,
// and within the deadline. All others must stay.
func testErasure(t *testing.T, short, long int, features ...string) *eventTally {
	t.Helper()
	setting := historySetting{always: slices.Concat(erasureFeatures, features), only: true, steps: longtest.Or(30, 120)}
	total := runSetting(t, setting, short, long)
	requireEvents(t, total, "searches for erased records")
	return total
}

func TestErasureOverYears(t *testing.T) {
	t.Run("single", func(t *testing.T) {
		requireEvents(t, testErasure(t, 3, 30, "future dates"), "retried batches", "removed by retention",
			"removed by compaction", "removed by the expiry of tombstones", "deletions of records: committed",
			"step: topic deletions: delete a topic", "step: erasure: erase a user")
	})
	t.Run("cluster", func(t *testing.T) {
		longtest.Slow(t)
		testErasure(t, 1, 10, "cluster", "growth")
	})
}

// TestFastLogErasure also searches the rows of a database that loses requests.
func TestFastLogErasure(t *testing.T) {
	longtest.Slow(t)
	testErasure(t, 1, 10, "database", "database faults")
}
