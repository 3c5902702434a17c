package cases

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/world"
)

// TestExpiryIsAnnouncedAndLogged has partitions on both brokers of a cluster.
func TestExpiryIsAnnouncedAndLogged(t *testing.T) {
	settings := []string{"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=5000"}
	withLaggingGroups(t, settings, func(t *testing.T, g laggingGroups) {
		const name = "ottla_group_expiry_left_seconds"
		if s := g.C.Scrape()[name]; len(s) != 1 || s[0].Labels["group"] != g.consumer || s[0].Value < 45 || s[0].Value > 57 {
			t.Errorf("got %+v, want about 50 s for the consumer group alone", s)
		}
		g.commit(10)
		world.Elapse(11 * time.Second)
		if s := g.C.Scrape()[name]; len(s) != 0 {
			t.Errorf("a group without unread records has %+v", s)
		}
		world.Elapse(time.Minute)
		g.commit(4)
		world.Elapse(70 * time.Second)
		lines := g.C.Logged("audit=offsets.expire")
		if want := "offsets=" + g.topic + ",0,4;" + g.topic + ",1,4 "; len(lines) != 1 || !strings.Contains(lines[0], want) {
			t.Errorf("got %q, want one line with %q", lines, want)
		}
		scraped := g.C.Scrape()
		all, _ := scraped.Sum("ottla_group_offsets_expired_total")
		unread, _ := scraped.Sum("ottla_group_offsets_expired_unread_total")
		if all != 4 || unread != 2 {
			t.Errorf("%v offsets have expired, %v of them with unread records; want 4 and 2", all, unread)
		}
	})
}

func TestStartOfLossIsLogged(t *testing.T) {
	withLaggingGroups(t, nil, func(t *testing.T, g laggingGroups) {
		g.k.Must(world.ToGroup(g.consumer), &kmsg.OffsetCommitRequest{Version: 8, Group: g.consumer, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: g.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: 10}}},
		}})
		if err := g.q.Configure(kmsg.ConfigResourceTypeTopic, g.topic, "retention.ms", "1000"); err != nil {
			t.Fatal(err)
		}
		world.Elapse(30 * time.Second)
		g.commit(10)
		if lines := g.C.Logged("first_lost="); len(lines) != 1 || !strings.Contains(lines[0], "partition=1 first_lost=4 log_start=10") {
			t.Errorf("the log has %q", lines)
		}
		if p := g.backlogOf(g.consumer).Partitions; p[0].HasLost || !p[1].HasLost {
			t.Errorf("got %+v, want a loss only in partition 1", p)
		}
	})
}
