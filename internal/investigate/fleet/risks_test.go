package fleet

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
)

func TestSweepsKeepTheRisksOfAFullScan(t *testing.T) {
	scanned := time.Date(2026, 11, 7, 12, 0, 0, 0, time.UTC)
	was := Row{
		At:        scanned,
		ClusterID: "a",
		Restart:   &diagnose.RestartRisk{Affected: true, Seconds: (3 * day).Seconds()},
		Copy:      &diagnose.CopyRisk{Bytes: 2 << 30},
	}
	for days := 1; days <= 4; days++ {
		row := Row{At: was.At.Add(day), ClusterID: "a", Level: diagnose.Healthy}
		row.keepRisks(&was)
		note := row.line().Why
		dated := strings.Contains(note, "later than "+phrase.Clock(scanned.Add(3*day)))
		if !row.restartUnsafe() || dated != (days < 3) || !row.RisksAt.Equal(scanned) || !strings.Contains(note, "2 GiB") {
			t.Errorf("after %d days: %s", days, note)
		}
		was = row
	}
	var cleared Row
	cleared.ofVerdict(&diagnose.Verdict{Level: diagnose.Healthy, Worst: &diagnose.Heap{}})
	for name, row := range map[string]Row{"a full scan": cleared, "another cluster": {ClusterID: "b"}} {
		row.keepRisks(&was)
		if row.hasRisks() {
			t.Errorf("%s keeps the risks", name)
		}
	}
}
