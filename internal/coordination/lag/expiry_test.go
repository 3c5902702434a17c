package lag

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/coordinator"
)

func TestExpiredOffsetsAreLoggedWithinBound(t *testing.T) {
	probe := func(_ context.Context, queries []Query) int {
		for i, p := range queries[0].Probes {
			switch p.Position {
			case 100:
				queries[0].Probes[i].Outcome, queries[0].Probes[i].End, queries[0].Probes[i].Next.Offset = Measured, 100, 100
			case 4:
				queries[0].Probes[i] = unread(4, 100, 0)
			}
		}
		return 1
	}
	m := metrics.New()
	var warnings strings.Builder
	tracker := New(Options{NewProber: func() Prober { return probe }, Metrics: m.Lag, Logger: slog.New(slog.NewTextHandler(&warnings, nil))})
	tracker.watched["service"] = &groupState{}
	logged, incomplete := map[string]int{}, ""
	observe := tracker.NewExpiryObserver(func(group string, offsets []coordinator.ExpiredOffset, isComplete bool) {
		logged[group] += len(offsets)
		if !isComplete {
			incomplete += group
		}
	})
	observe(t.Context(), "current", []coordinator.ExpiredOffset{{Offset: 100}})
	observe(t.Context(), "unknown", []coordinator.ExpiredOffset{{Offset: 0}})()
	for range expiredLoggedMax {
		observe(t.Context(), "leak", []coordinator.ExpiredOffset{{Offset: 4}, {Partition: 1, Offset: 100}})()
	}
	observe(t.Context(), "service", []coordinator.ExpiredOffset{{Offset: 4}, {Partition: 1, Offset: 100}})()
	observe(t.Context(), "saved in time", []coordinator.ExpiredOffset{{Offset: 4}})
	if logged["current"] != 0 || logged["unknown"] != 1 || logged["leak"] != expiredLoggedMax-1 || logged["service"] != 2 {
		t.Errorf("the log has these offsets: %v", logged)
	}
	if incomplete != "leak" || strings.Count(warnings.String(), "\n") != 1 {
		t.Errorf("incomplete: %q, warnings: %s", incomplete, &warnings)
	}
	if got := values(t, m, "ottla_group_offsets_expired_unread_total")[""]; got != expiredLoggedMax+2 {
		t.Errorf("%v offsets are counted", got)
	}
}
