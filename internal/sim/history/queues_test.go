package history

import (
	"testing"

	"ottla/internal/base/longtest"
)

// TestQueueHistories has workers compete for jobs while the cluster grows under faults, and the operator resets them.
func TestQueueHistories(t *testing.T) {
	longtest.Slow(t)
	features := []string{"queues", "dead letters", "resets", "cluster", "growth", "drains", "replacements"}
	features = append(features, lossFreeFaults...)
	total := runSetting(t, historySetting{always: features, only: true, steps: 40}, 1, 30)
	requireEvents(t, total, "queues: jobs held")
}
