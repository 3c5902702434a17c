package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStreamsGroupCommands(t *testing.T) {
	q := ottlaQueue(t)
	q.want(0, "group alter app --set streams.initial.rebalance.delay.ms=0")
	q.want(0, "group reset-offsets readers --topic jobs --to-earliest --execute")
	client, err := kgo.NewClient(kgo.SeedBrokers(q.addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	send := func(req *kmsg.StreamsGroupHeartbeatRequest) {
		req.Group, req.MemberID = "app", "thread"
		if resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0]); err != nil || resp.ErrorCode != 0 {
			t.Fatalf("got %+v, %v", resp, err)
		}
	}
	none := []kmsg.TaskIDs{}
	send(&kmsg.StreamsGroupHeartbeatRequest{
		ProcessID: new("one"), UserEndpoint: &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "host", Port: 80},
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"jobs"}}},
		},
	})
	q.want(0, "group describe app", "type streams", "state Stable", "assignor sticky", "jobs:0", "host:80", "0_0", "3 not counted")
	q.want(0, "group describe app -o json", `"process"`, `"active_tasks"`)
	q.want(0, "kafka-streams-groups.sh --describe --all-groups --members", "group app")
	if list := q.want(0, "kafka-streams-groups.sh --list", "app"); strings.Contains(list, "readers") {
		t.Errorf("the list has a consumer group:\n%s", list)
	}
	q.want(1, "kafka-consumer-groups.sh --describe --group app", "is a streams group")
	const reset = "kafka-streams-groups.sh --reset-offsets --input-topic jobs --to-latest --execute --group "
	q.want(1, reset+"app", "no members")
	send(&kmsg.StreamsGroupHeartbeatRequest{MemberEpoch: -1})
	q.want(0, reset+"app")
	q.want(0, "group describe app", "type streams", "state Empty", "total lag 0")
	q.undo("app", "--topic jobs --to-offset 1", "jobs,0,3\n", "jobs,0,1\n")
	q.want(0, "topic create more")
	q.undo("app", "--topic more --to-latest", "more,0,none\n", "more,0,0\n")
	q.want(1, reset+"readers", "is a classic group")
	q.want(1, reset+"absent", "no such group")
	q.want(2, reset+"app --all-input-topics", "repartition topics")
	q.want(1, "kafka-streams-groups.sh --delete --group readers", "not a streams group")
	q.want(0, "kafka-streams-groups.sh --delete --group app")
	q.want(1, "group describe app", "no such group")

	send(&kmsg.StreamsGroupHeartbeatRequest{
		ProcessID: new("one"), ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"typo"}}},
		},
	})
	const cause = "These source topics do not exist: typo."
	q.want(0, "group describe app", "No tasks are assigned. "+cause)
	q.want(0, "group describe app -o json", `"not_ready": "`+cause)
}
