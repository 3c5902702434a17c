//go:build unix

package history

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/longtest"
	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/world"
)

// TestCutOverReach cuts over 1,000 partitions with 1,000 groups, just after all of them have moved on. The fake clock
// counts the waits and the round trips to the store. The log adds the processor time of the source and all brokers; the
// sum of both is the duration on one processor that nothing overlaps.
func TestCutOverReach(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("set LONG_TESTS=1")
	}
	settings := []string{"producer.state.memory.bytes=33554432", "group.state.memory.bytes=67108864", "offsets.topic.num.partitions=50"}
	for name, o := range map[string]world.Options{
		"single":  {Brokers: 1, Single: true, Settings: settings},
		"cluster": {Brokers: 2, Latency: world.LikeS3, Settings: append([]string{"store.volumes=4"}, settings...)},
	} {
		for _, topicsEach := range []int{1, reachTopics} {
			t.Run(fmt.Sprintf("%s/%d", name, topicsEach*reachPartitions), func(t *testing.T) {
				world.Simulate(t, o, func(_ *testing.T, c *world.Cluster) { measureCutOver(c, topicsEach) })
			})
		}
	}
}

const reachTopics, reachPartitions, reachGroups = 100, 10, 1000

func measureCutOver(c *world.Cluster, topicsEach int) {
	source, stop := startSource(c)
	defer stop()
	target := sideOf(c, 1)
	defer target.Close()
	for i := range reachTopics {
		_, err := source.admin.CreateTopic(source.ctx, reachPartitions, -1, nil, fmt.Sprint(movePrefix, i))
		source.must(err)
	}
	advance(source, topicsEach, 1)
	from := &migrate.Connection{Brokers: []string{source.host + ":9092"}}
	if resp := target.migrate(migrate.Request{Operation: migrate.Start, Topics: []string{".*"}, Source: from}, time.Minute); resp.Error != "" {
		c.T.Fatal(resp.Error)
	}
	last := fmt.Sprint("group-", reachGroups-1)
	wantOffset := func(want int64) error {
		offsets, err := target.admin.FetchOffsets(target.ctx, last)
		if all := offsets.Sorted(); err != nil || len(all) != topicsEach*reachPartitions || all[0].At != want {
			return fmt.Errorf("%s has %d offsets, and not all are %d: %w", last, len(all), want, err)
		}
		return nil
	}
	c.Within(time.Minute, "the first offsets", func() error { world.Elapse(time.Second); return wantOffset(1) })
	advance(source, topicsEach, 2)

	c.TakeCounts()
	began, used := time.Now(), processorTime(c.T)
	resp := target.migrate(migrate.Request{Operation: migrate.Finish, Topics: []string{".*"}}, 4*time.Minute)
	waited, used := time.Since(began), processorTime(c.T)-used
	c.T.Logf("%.1f s of waits and round trips, %.1f s of processor time; %v", waited.Seconds(), used.Seconds(), c.TakeCounts())
	if resp.Error != "" || waited > 15*time.Second {
		c.T.Errorf("finish has returned %q after %v", resp.Error, waited)
	}
	target.must(wantOffset(2))
}

// advance writes a record to each partition, and commits end for all groups.
func advance(s *moveSide, topicsEach int, end int64) {
	var records []*kgo.Record
	for i := range reachTopics * reachPartitions {
		records = append(records, &kgo.Record{Topic: fmt.Sprint(movePrefix, i/reachPartitions), Partition: int32(i % reachPartitions)})
	}
	s.must(s.ProduceSync(s.ctx, records...).FirstErr())
	for group := range reachGroups {
		var offsets kadm.Offsets
		for i := range topicsEach * reachPartitions {
			r := records[(group*reachPartitions+i)%len(records)]
			offsets.AddOffset(r.Topic, r.Partition, end, -1)
		}
		s.must(s.admin.CommitAllOffsets(s.ctx, fmt.Sprint("group-", group), offsets))
	}
}

func processorTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
