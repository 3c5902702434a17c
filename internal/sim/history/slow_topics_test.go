package history

import "testing"

// TestSlowTopicHistories lets consumers seek in merged segments, on a disk that runs full.
func TestSlowTopicHistories(t *testing.T) {
	setting := historySetting{
		always:      []string{"slow topics", "seeks", "full disks"},
		only:        true,
		havingSteps: []string{"a trickle", "seek by time", "the disk runs full"},
	}
	total := runSetting(t, setting, 2, 30)
	requireEvents(t, total, "slow topics: merges", "full disks: failed operations", "step: seeks: seek by time")
}
