package cases

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestFaustChangelogIsNoStall has a member that hangs in its input, and never commits in two other topics. Only the
// compacted one is exempt, and only for Faust.
func TestFaustChangelogIsNoStall(t *testing.T) {
	for assignor, isFaust := range map[string]bool{"faust": true, "range": false} {
		withLaggingGroups(t, nil, func(t *testing.T, g laggingGroups) {
			g.k.CreateTopic("plain", 1)
			g.k.CreateTopic("table", 1)
			g.k.Must(world.ToGroup(g.consumer), &kmsg.IncrementalAlterConfigsRequest{
				Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
					ResourceType: kmsg.ConfigResourceTypeTopic,
					ResourceName: "table",
					Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Value: new("compact")}},
				}},
			})
			subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{g.topic, "plain", "table"}}).AppendTo(nil)
			group := world.ToGroup(g.consumer)
			joined := g.k.Must(group, &kmsg.JoinGroupRequest{
				Version: 3, Group: g.consumer, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000, ProtocolType: "consumer",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: assignor, Metadata: subscription}},
			}).(*kmsg.JoinGroupResponse)
			g.k.Must(group, &kmsg.SyncGroupRequest{Version: 2, Group: g.consumer, Generation: joined.Generation, MemberID: joined.MemberID})
			world.Elapse(10 * time.Second)
			g.k.Produce("plain", 0, fixture.BuildBatch(-1, -1, -1, 3, time.Now().UnixMilli(), 100))
			g.k.Produce("table", 0, keyedBatch(t))
			expect := func(when string) {
				t.Helper()
				world.Elapse(2 * time.Minute)
				for topic, want := range map[string]bool{g.topic: true, "plain": true, "table": !isFaust} {
					seconds, _ := g.C.Scrape().Sum("ottla_group_stalled_seconds", "group="+g.consumer, "topic="+topic)
					if (seconds > 0) != want {
						t.Errorf("%s, %s: %s is stalled for %v s", assignor, when, topic, seconds)
					}
				}
			}
			expect("with a member")
			marks := g.C.Scrape()["ottla_group_faust_changelog"]
			if mark, _ := g.C.Scrape().Sum("ottla_group_faust_changelog", "topic=table"); (mark == 1) != isFaust || len(marks) != int(mark) {
				t.Errorf("%s: the marks are %+v", assignor, marks)
			}
			g.k.Must(group, &kmsg.LeaveGroupRequest{Version: 2, Group: g.consumer, MemberID: joined.MemberID})
			expect("after it has left")
		})
	}
}

func keyedBatch(t *testing.T) []byte {
	now := time.Now().UnixMilli()
	h := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LeaderEpoch: -1}
	raw, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Key: []byte("k"), Value: []byte("v"), Timestamp: now}})
	if err != nil {
		t.Fatal(err)
	}
	return raw
}
