package history

import (
	"testing"

	"ottla/internal/base/longtest"
)

func TestStandbyHistories(t *testing.T) {
	longtest.Slow(t)
	features := []string{"standby", "switches", "exactly-once", "groups", "compaction", "topic deletions"}
	total := runSetting(t, historySetting{always: features, only: true, steps: 20}, longtest.IfPlain(1, 3), 100)
	requireEvents(t, total, "standby: complete is true")
}
