package console_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStreamsGroup(t *testing.T) {
	s := newSite(t, "group.streams.initial.rebalance.delay.ms=0")
	s.topic("words", 1, kgo.StringRecord("a"), kgo.StringRecord("b"))
	s.must(s.admin.FindGroupCoordinators(t.Context(), "app").Error())
	var changelogs []kmsg.TopicInfo
	send := func(group string, epoch int32, topic string) {
		req := &kmsg.StreamsGroupHeartbeatRequest{Group: group, MemberID: "thread", MemberEpoch: epoch, ProcessID: new("<one>")}
		if none := []kmsg.TaskIDs{}; epoch == 0 {
			req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = none, none, none
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}, StateChangelogTopics: changelogs}},
			}
		}
		if resp, err := req.RequestWith(t.Context(), s.client.SeedBrokers()[0]); err != nil || resp.ErrorCode != 0 {
			t.Fatalf("got %+v, %v", resp, err)
		}
	}
	send("app", 0, "words")
	send("waiting", 0, "absent")
	s.get("/topic?name=words", "app has an unknown lag")
	s.get("/group?name=app", "This is a streams group.", "has read 2 records there is unknown", "Members 1", "<one> 0_0 -")
	s.get("/group?name=waiting", "No tasks are assigned. These source topics do not exist: absent.")
	s.topic("absent", 1)
	s.get("/group?name=waiting", "waits for the next heartbeat")
	changelogs = []kmsg.TopicInfo{{Topic: "log", Configs: []kmsg.TopicInfoConfig{{Key: "<u>", Value: "1"}}}}
	send("refused", 0, "words")
	s.get("/group?name=refused", "do not exist yet: log. Failed to create them: log (", "<u>")
	const reset = "/group/reset?name=app&to=end"
	s.want(http.StatusConflict, reset, form(), "The group has members.")
}
