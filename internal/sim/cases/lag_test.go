package cases

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/volume"
	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/fields"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// laggingGroups are a consumer group and a share group on broker 2. Each has read 4 of the 10 records in both
// partitions of a topic, one of which is on broker 1.
type laggingGroups struct {
	volumePair
	k               *world.Client
	q               *ledger.QueueClient
	topic, consumer string
}

func withLaggingGroups(t *testing.T, settings []string, test func(*testing.T, laggingGroups)) {
	settings = append(settings, "store.volumes=2", "offsets.topic.num.partitions=2", world.MetricsSetting,
		"log.retention.check.interval.ms=10000", "log.retention.ms=604800000")
	world.Simulate(t, world.Options{Brokers: 2, Latency: world.LikeS3, Settings: settings}, func(t *testing.T, c *world.Cluster) {
		g := laggingGroups{volumePair: newVolumePair(c), k: c.Client()}
		g.topic = g.far.Topic.Name
		shard := int32(0)
		if g.k.Locate(world.ToGroup(ledger.NameInShard("app-", 0, 2))) != 2 {
			shard = 1
		}
		g.consumer, g.q = ledger.NameInShard("app-", shard, 2), g.QueueClient(ledger.NameInShard("workers-", shard, 2), g.far.Topic)
		for p := range int32(2) {
			g.k.Produce(g.topic, p, fixture.BuildBatch(-1, -1, -1, 10, time.Now().UnixMilli(), 30_000))
		}
		g.commit(4)
		g.k.Must(world.ToGroup(g.q.Group), g.q.ResetRequest(func(int32) int64 { return 4 }))
		world.Elapse(11 * time.Second)
		test(t, g)
	})
}

func (g laggingGroups) commit(offset int64) {
	g.k.Must(world.ToGroup(g.consumer), &kmsg.OffsetCommitRequest{Version: 8, Group: g.consumer, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: g.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: offset}, {Partition: 1, Offset: offset}}},
	}})
}

// expect checks that one broker has a series of each group, with a value in [least, most].
func (g laggingGroups) expect(name string, broker int32, least, most float64) {
	g.C.T.Helper()
	samples := g.C.Scrape()[name]
	for _, x := range samples {
		if x.Broker != broker || x.Value < least || x.Value > most {
			g.C.T.Errorf("%s: got %+v, want %v to %v from broker %d", name, x, least, most, broker)
		}
	}
	if len(samples) != 2 {
		g.C.T.Errorf("%s: got %+v, want a series for each group", name, samples)
	}
}

func (g laggingGroups) backlogOf(group string) *backlog.Topic {
	g.C.T.Helper()
	req := &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{group}}
	req.UnknownTags.Set(backlog.Tag, nil)
	text, _ := fields.Tagged(&g.k.Must(world.ToGroup(group), req).(*kmsg.DescribeGroupsResponse).Groups[0].UnknownTags, backlog.Tag)
	var r backlog.Report
	if err := json.Unmarshal(text, &r); err != nil || r.Topic(g.topic) == nil {
		g.C.T.Fatalf("the backlog of %s is %s: %v", group, text, err)
	}
	return r.Topic(g.topic)
}

// TestLagThroughTakeover also checks that stuck groups cause no further reads from the store.
func TestLagThroughTakeover(t *testing.T) {
	withLaggingGroups(t, nil, func(t *testing.T, g laggingGroups) {
		const week = 7 * 24 * 3600
		g.expect("ottla_group_lag_offsets", 2, 12, 12)
		g.expect("ottla_group_lag_seconds", 2, 5, 15)
		g.expect("ottla_group_retention_left_seconds", 2, week-15, week-5)
		g.expect("ottla_group_abandoned", 2, 0, 0)
		if _, found := g.C.Scrape().Sum("ottla_group_active_members", "group="+g.q.Group, "kind=share"); !found {
			t.Error("the share group lacks its kind")
		}
		world.Elapse(volume.CheckpointAgeDefault + time.Minute)
		var reads atomic.Int64
		g.C.ObserveStore(func(r world.StoreRequest) {
			if r.Op == "get" && strings.Contains(r.Name, "data/") {
				reads.Add(1)
			}
		})
		g.C.CutStore(2)
		g.C.CutPeers(2)
		for range 20 {
			world.Elapse(2 * time.Second)
			seen := map[string]bool{}
			for _, x := range g.C.Scrape()["ottla_group_lag_offsets"] {
				if x.Value != 12 || seen[x.Labels["group"]] {
					t.Errorf("a wrong or second series at %v: %+v", time.Now(), x)
				}
				seen[x.Labels["group"]] = true
			}
		}
		g.C.Kill(2)
		g.expect("ottla_group_lag_offsets", 1, 12, 12)
		if stalled, _ := g.C.Scrape().Sum("ottla_group_stalled_seconds", "group="+g.consumer); stalled < volume.CheckpointAgeDefault.Seconds() {
			t.Errorf("the takeover has reset the stall to %v s", stalled)
		}
		if reads.Swap(0) == 0 {
			t.Error("the new owner has read nothing from the store")
		}
		world.Elapse(3 * time.Minute)
		g.backlogOf(g.consumer)
		if n := reads.Load(); n > 0 {
			t.Errorf("stuck groups caused %d reads from the store", n)
		}
	})
}

// TestLostRecordsAreCountedOnce lets retention pass the groups, with series and without.
func TestLostRecordsAreCountedOnce(t *testing.T) {
	for _, named := range []bool{true, false}[:longtest.Or(1, 2)] {
		withLaggingGroups(t, []string{fmt.Sprint("metrics.names.enable=", named)}, func(t *testing.T, g laggingGroups) {
			total := func(want float64) {
				t.Helper()
				if got, _ := g.C.Scrape().Sum("ottla_group_all_lost_records_total"); got != want {
					t.Errorf("with names %t, %v records are lost in total, want %v", named, got, want)
				}
			}
			// A client that deletes records is not retention.
			g.k.Must(world.ToLeader(g.topic, 0), &kmsg.DeleteRecordsRequest{Version: 1, TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: g.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 5}}},
			}})
			world.Elapse(11 * time.Second)
			total(0)
			if err := g.q.Configure(kmsg.ConfigResourceTypeTopic, g.topic, "retention.ms", "1000"); err != nil {
				t.Fatal(err)
			}
			world.Elapse(30 * time.Second)
			total(22)
			if b := g.backlogOf(g.q.Group); b.Lost != 11 || b.Deleted != 12 || *b.Lag != 0 {
				t.Errorf("the share group has %+v", b)
			}
			g.commit(10)
			world.Elapse(11 * time.Second)
			if b := g.backlogOf(g.consumer); b.Lost != 11 || b.Deleted != 0 || b.LostAt.IsZero() {
				t.Errorf("after skipping ahead, the group has %+v", b)
			}
			if named {
				g.expect("ottla_group_lost_records_total", 2, 11, 11)
			} else if s := g.C.Scrape(); len(s["ottla_group_lag_offsets"]) > 0 {
				t.Errorf("names are off, but there is %v", s["ottla_group_lag_offsets"])
			} else if omitted, _ := s.Sum("ottla_metrics_omitted", "what=groups"); omitted != 2 {
				t.Errorf("%v groups are omitted", omitted)
			}
			g.commit(0)
			g.C.Stop(2)
			world.Elapse(30 * time.Second)
			total(0)
		})
	}
}

// TestStallContinuesThroughRejoin has a consumer that crashes and restarts. The empty generation before it must not
// make its topic look unsubscribed, which would restart the alert's wait each time.
func TestStallContinuesThroughRejoin(t *testing.T) {
	withLaggingGroups(t, []string{"group.initial.rebalance.delay.ms=3000"}, func(t *testing.T, g laggingGroups) {
		subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{g.topic}}).AppendTo(nil)
		join := func(k *world.Client) string {
			return k.Must(world.ToGroup(g.consumer), &kmsg.JoinGroupRequest{
				Version: 3, Group: g.consumer, SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000, ProtocolType: "consumer",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
			}).(*kmsg.JoinGroupResponse).MemberID
		}
		g.k.Must(world.ToGroup(g.consumer), &kmsg.LeaveGroupRequest{Version: 2, Group: g.consumer, MemberID: join(g.k)})
		restarted, joined := g.C.Client(), make(chan struct{})
		go func() {
			defer close(joined)
			join(restarted)
		}()
		world.Elapse(time.Second)
		if b := g.backlogOf(g.consumer); b.StalledSeconds == nil || *b.StalledSeconds < 5 {
			t.Errorf("during the rebalance, the group has %+v", b)
		}
		<-joined
	})
}
