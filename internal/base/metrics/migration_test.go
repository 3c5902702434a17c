package metrics

import (
	"strconv"
	"testing"
	"time"
)

func TestMigrationLimitHidesNoStuckTopic(t *testing.T) {
	m := New()
	topics := make([]TopicCopy, MigrationSeriesMax+3)
	for i := range topics {
		topics[i] = TopicCopy{Topic: strconv.Itoa(i), Lag: new(int64(1)), Advanced: time.Now()}
	}
	topics[MigrationSeriesMax+1] = TopicCopy{Topic: "stuck", Advanced: time.Now().Add(-time.Hour)}
	m.Migration.Set(topics)
	families := gather(t, m)
	stalled := families["ottla_migration_stalled_seconds"].GetMetric()
	if len(stalled) != MigrationSeriesMax+1 || stalled[0].GetGauge().GetValue() < 3600 {
		t.Errorf("%d series, the first of which is %v", len(stalled), stalled[0])
	}
	if n := len(families["ottla_migration_lag_offsets"].GetMetric()); n != MigrationSeriesMax {
		t.Errorf("%d series of lag; a sum with an unknown part must be absent", n)
	}
}
