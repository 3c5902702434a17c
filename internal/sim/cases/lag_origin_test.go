package cases

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestLagWithoutCommitThroughTakeover has a group commit in one partition at a time, so that the other is once on the
// coordinator's broker, and once on another.
func TestLagWithoutCommitThroughTakeover(t *testing.T) {
	withLaggingGroups(t, nil, func(t *testing.T, g laggingGroups) {
		groups := []string{"late-0", "late-1"}
		for p, name := range groups {
			topic := kmsg.OffsetCommitRequestTopic{
				Topic:      g.topic,
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: int32(p), Offset: 10}},
			}
			g.k.Must(world.ToGroup(name), &kmsg.OffsetCommitRequest{
				Version: 8, Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic},
			})
		}
		expect := func(when string, want float64) {
			t.Helper()
			world.Elapse(time.Minute)
			for _, name := range groups {
				lag, found := g.C.Scrape().Sum("ottla_group_lag_offsets", "group="+name)
				uncounted, _ := g.C.Scrape().Sum("ottla_group_uncounted_offsets", "group="+name)
				if lag != want || found != (want > 0) || uncounted != 10 {
					t.Errorf("%s, %s has the lag %v (%t), and %v uncounted", when, name, lag, found, uncounted)
				}
			}
		}
		expect("at first", 0)
		for p := range int32(2) {
			g.k.Produce(g.topic, p, fixture.BuildBatch(-1, -1, -1, 3, time.Now().UnixMilli(), 100))
		}
		expect("with new records", 6)
		g.C.Kill(2)
		expect("after a takeover", 6)
	})
}
