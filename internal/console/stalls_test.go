package console

import (
	"testing"
	"time"

	"ottla/internal/client/query"
	"ottla/internal/protocol/backlog"
)

// TestStallWithoutBroker simulates a page on another Kafka, where only the console's samples show a stall.
func TestStallWithoutBroker(t *testing.T) {
	type offsets func(second int64) (committed, end int64)
	for name, c := range map[string]struct {
		partitions []offsets
		want       string
	}{
		"stuck on a quiet topic": {[]offsets{func(int64) (int64, int64) { return 4, 100 }}, "stalled for 3 min"},
		"stuck on a busy topic": {
			[]offsets{func(s int64) (int64, int64) { return 4, 100 + 10*s }}, "stalled for 3 min, growing by 9.6/s",
		},
		"stuck in one of two partitions": {[]offsets{
			func(s int64) (int64, int64) { return 100 * (s - s%5), 100 * s },
			func(int64) (int64, int64) { return 4, 100 },
		}, "stalled for 3 min"},
		"commits once a minute": {[]offsets{func(s int64) (int64, int64) { return s - s%60, s + 2 }}, "steady"},
		"stops at a marker":     {[]offsets{func(int64) (int64, int64) { return 99, 100 }}, "unchanged"},
	} {
		var all stalls
		var trend lagTrend
		got := ""
		for second := int64(0); second <= 180; second += 2 {
			d, total, now := &query.GroupDetail{Members: []query.Member{{}}}, int64(0), time.Unix(1000+second, 0)
			for i, at := range c.partitions {
				p := query.Position{TopicPartition: query.TopicPartition{Topic: "t", Partition: int32(i)}}
				p.Committed, p.End = at(second)
				d.Positions, total = append(d.Positions, p), total+p.End
			}
			lag := query.Lag(d.Positions)
			got = all.waitOf(d, d.Positions, d.Waiting(), now).outlook(lag, trend.observe(float64(lag), float64(total), now))
			if got == "steady" && c.want != "steady" {
				t.Errorf("%s: steady after %d s", name, second)
				break
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		all.close()
	}
}

// The console's own observations must not call a changelog stalled, and must still see the worker's input.
func TestFaustChangelogIsNoStall(t *testing.T) {
	for committed, want := range map[int64]string{100: "", 4: "orders"} {
		var all stalls
		var w wait
		for _, second := range []int64{0, 60, 180} {
			d := &query.GroupDetail{Positions: []query.Position{
				{TopicPartition: query.TopicPartition{Topic: "counts"}, Committed: query.Unknown, End: 10 + second},
				{TopicPartition: query.TopicPartition{Topic: "orders"}, Committed: committed, End: 100},
			}}
			d.SetBacklog(&backlog.Report{Topics: []backlog.Topic{
				{Name: "counts", FaustChangelog: true, Partitions: []backlog.Partition{{CountedFrom: new(int64(5))}}},
				{Name: "orders", StalledSeconds: new(int64(0))},
			}})
			w = all.waitOf(d, d.Positions, d.Waiting(), time.Unix(1000+second, 0))
		}
		if w.Topic != want || w.IsStalled() != (want != "") || w.StalledSeconds == query.Unknown {
			t.Errorf("at offset %d: got %+v, want a stall in %q", committed, w, want)
		}
		all.close()
	}
}
