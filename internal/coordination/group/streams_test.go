package group

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsHost hosts one streams group, and stores its records as the coordinator does.
type streamsHost struct {
	t       testing.TB
	cfg     Config
	g       *Group
	topics  fakeTopics
	now     time.Time
	stored  map[string][]byte
	missing []kmsg.CreateTopicsRequestTopic
}

func newStreamsHost(t testing.TB) *streamsHost {
	h := &streamsHost{t: t, now: time.UnixMilli(1_000_000), stored: map[string][]byte{}}
	h.cfg = Config{MetadataBytesMax: 1 << 20, Streams: StreamsConfig{SessionTimeout: 45 * time.Second, HeartbeatInterval: time.Second}}
	h.g = New("g", &h.cfg)
	return h
}

func (h *streamsHost) store(out *Output) {
	for _, r := range out.Records {
		if h.stored[string(r.Key)] = r.Value; r.Value == nil {
			delete(h.stored, string(r.Key))
		}
	}
}

func (h *streamsHost) send(req *kmsg.StreamsGroupHeartbeatRequest) *kmsg.StreamsGroupHeartbeatResponse {
	req.Version, req.Group = 1, "g"
	parsed, err := h.cfg.ParseStreamsHeartbeat(req)
	if refused, is := errors.AsType[*refusal](err); is {
		return &kmsg.StreamsGroupHeartbeatResponse{ErrorCode: refused.code, ErrorMessage: new(err.Error())}
	} else if err != nil {
		h.t.Fatal(err)
	}
	var out Output
	h.missing = h.g.StreamsHeartbeat(&StreamsStep{Now: h.now, Topics: &h.topics, Out: &out}, parsed)
	h.store(&out)
	return out.Replies[0].Response.(*kmsg.StreamsGroupHeartbeatResponse)
}

func (h *streamsHost) advance(d time.Duration) {
	var out Output
	h.now = h.now.Add(d)
	h.g.Tick(h.now, &h.topics, &out)
	h.store(&out)
}

// restart rebuilds the group from its records, in a random order, and checks that it describes itself as before.
func (h *streamsHost) restart() {
	h.t.Helper()
	describe := func() string {
		d := h.g.DescribeStreams(&h.topics)
		for i := range d.Members {
			d.Members[i].TaskOffsets, d.Members[i].TaskEndOffsets = nil, nil // They are not stored.
		}
		if d.State == "Assigning" {
			d.UnknownTags = kmsg.Tags{} // A lack of memory is not stored either. The next heartbeat finds it again.
		}
		return fmt.Sprintf("%q", (&kmsg.StreamsGroupDescribeResponse{Groups: []kmsg.StreamsGroupDescribeResponseGroup{d}}).AppendTo(nil))
	}
	before := describe()
	h.g = New("g", &h.cfg)
	for key, value := range h.stored {
		if err := h.g.Replay(Record{[]byte(key), value}); err != nil {
			h.t.Fatal(err)
		}
	}
	if h.g.Loaded(h.now, &h.topics); describe() != before {
		h.t.Fatalf("after a restart the group is\n%s\nwant\n%s", describe(), before)
	}
}

func infos(names ...string) (out []kmsg.TopicInfo) {
	for _, name := range names {
		out = append(out, kmsg.TopicInfo{Topic: name})
	}
	return out
}

func streamsJoin(member, process string, subtopologies ...subtopologySpec) *kmsg.StreamsGroupHeartbeatRequest {
	none := []kmsg.TaskIDs{}
	return &kmsg.StreamsGroupHeartbeatRequest{
		MemberID: member, ProcessID: &process, RebalanceTimeoutMillis: 30_000, EndpointInformationEpoch: -1,
		Topology: &topologySpec{Subtopologies: subtopologies}, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
	}
}

func reading(id string, topics ...string) subtopologySpec {
	return subtopologySpec{SubtopologyID: id, SourceTopics: topics}
}

func statusesOf(resp *kmsg.StreamsGroupHeartbeatResponse) (text string) {
	for _, s := range resp.Status {
		text += fmt.Sprint(s.StatusCode, " ", s.StatusDetail)
	}
	return text
}

func TestStreamsRejections(t *testing.T) {
	many := func(n int) (all []subtopologySpec) {
		for i := range n {
			all = append(all, reading(fmt.Sprint(i), "a"))
		}
		return all
	}
	with := func(change func(*subtopologySpec)) *kmsg.StreamsGroupHeartbeatRequest {
		s := reading("0", "a")
		change(&s)
		return streamsJoin("m", "p", s)
	}
	for want, req := range map[string]*kmsg.StreamsGroupHeartbeatRequest{
		"1001 subtopologies":       streamsJoin("m", "p", many(subtopologiesMax+1)...),
		"topics 10001 times":       streamsJoin("m", "p", reading("0", slices.Repeat([]string{"a"}, topologyTopicsMax+1)...)),
		"must not exceed 64 bytes": streamsJoin("m", "p", reading(strings.Repeat("x", 65), "a")),
		"subtopology 0 twice":      streamsJoin("m", "p", reading("0", "a"), reading("0", "b")),
		"metadata has 1048577":     streamsJoin("m", strings.Repeat("p", 1<<20+1), reading("0", "a")),
		"internal topic c twice":   with(func(s *subtopologySpec) { s.StateChangelogTopics = infos("c", "c") }),
		"out of range":             with(func(s *subtopologySpec) { s.CopartitionGroups = []copartitionSpec{{SourceTopics: []int16{1}}} }),
		"partition count -1": with(func(s *subtopologySpec) {
			s.RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: "r", NumPartitions: -1}}
		}),
		"limit of 4194304": with(func(s *subtopologySpec) {
			s.StateChangelogTopics = []kmsg.TopicInfo{{Topic: "c", Configs: make([]kmsg.TopicInfoConfig, topologyBytesMax/topologyItemBytes)}}
		}),
	} {
		t.Run(want, func(t *testing.T) {
			h := newStreamsHost(t)
			if resp := h.send(req); resp.ErrorCode == 0 || !strings.Contains(*resp.ErrorMessage, want) || h.g.Exists() || len(h.stored) > 0 {
				t.Errorf("got code %d, %s, and %d records", resp.ErrorCode, text(resp.ErrorMessage), len(h.stored))
			}
		})
	}
}

func TestStreamsPartitionLimit(t *testing.T) {
	h := newStreamsHost(t)
	h.topics.set("a", 1)
	sink, huge := reading("0", "a"), subtopologySpec{SubtopologyID: "1"}
	sink.RepartitionSinkTopics, huge.RepartitionSourceTopics = []string{"r"}, []kmsg.TopicInfo{{Topic: "r", NumPartitions: 1<<31 - 1}}
	if got := statusesOf(h.send(streamsJoin("m", "p", sink, huge))); !strings.Contains(got, "exceeds the limit of 100000") || h.missing != nil {
		t.Errorf("got the status %q and the topics %v", got, h.missing)
	}
}

// TestPartitionCountsFollowKafkasOrder has two writers of a topic. In a Java HashMap, "11" precedes "1".
func TestPartitionCountsFollowKafkasOrder(t *testing.T) {
	h := newStreamsHost(t)
	h.topics.set("a", 2)
	h.topics.set("b", 5)
	first, second := reading("1", "a"), reading("11", "b")
	first.RepartitionSinkTopics, second.RepartitionSinkTopics = []string{"r"}, []string{"r"}
	h.send(streamsJoin("m", "p", first, second, subtopologySpec{SubtopologyID: "2", RepartitionSourceTopics: infos("r")}))
	if len(h.missing) != 1 || h.missing[0].NumPartitions != 5 || h.missing[0].ReplicationFactor != -1 {
		t.Errorf("got %+v, want r with 5 partitions", h.missing)
	}
}

func TestStreamsStateSurvivesRestart(t *testing.T) {
	h := newStreamsHost(t)
	h.topics.set("a", 1)
	join := streamsJoin("m", "p", reading("0", "a"))
	join.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "host", Port: 65535}
	joined := h.send(join)
	h.send(&kmsg.StreamsGroupHeartbeatRequest{MemberID: "fenced", MemberEpoch: epochLeave, ShutdownApplication: true})
	h.restart()
	for _, known := range []int32{0, joined.EndpointInformationEpoch} {
		resp := h.send(&kmsg.StreamsGroupHeartbeatRequest{MemberID: "m", MemberEpoch: joined.MemberEpoch, RebalanceTimeoutMillis: -1, EndpointInformationEpoch: known})
		if !strings.Contains(statusesOf(resp), "fenced has requested the shutdown") || len(resp.PartitionsByUserEndpoint) != 1 || resp.MemberEpoch != joined.MemberEpoch {
			t.Errorf("got %+v, want the shutdown, the endpoints and the same epoch", resp)
		}
	}
	for key, value := range h.stored {
		if described, err := StreamsValueText(int16(key[1]), value); err != nil || described == "" {
			t.Errorf("record %q: %q, %v", key, described, err)
		}
	}
}

func TestStreamsGroupWithoutItsTopology(t *testing.T) {
	h := newStreamsHost(t)
	h.topics.set("a", 1)
	joined := h.send(streamsJoin("m", "p", reading("0", "a")))
	h.g = New("g", &h.cfg)
	for key, value := range h.stored {
		if key[1] != keyStreamsTopology {
			_ = h.g.Replay(Record{[]byte(key), value})
		}
	}
	h.g.DescribeStreams(&h.topics)
	if resp := h.send(&kmsg.StreamsGroupHeartbeatRequest{MemberID: "m", MemberEpoch: joined.MemberEpoch}); resp.ErrorCode != kerr.FencedMemberEpoch.Code {
		t.Errorf("got %+v, want FENCED_MEMBER_EPOCH", resp)
	}
	if resp := h.send(streamsJoin("m", "p", reading("0", "a"))); len(resp.ActiveTasks) != 1 {
		t.Errorf("got %+v, want the task", resp)
	}
}

func TestEmptyStreamsGroupLeavesNothing(t *testing.T) {
	h := newStreamsHost(t)
	h.topics.set("a", 3)
	h.send(streamsJoin("m", "p", reading("0", "a")))
	if !h.g.Subscribed("a") || h.g.Bytes() < 3*taskBytes {
		t.Errorf("subscribed: %v; the group counts %d bytes", h.g.Subscribed("a"), h.g.Bytes())
	}
	h.advance(time.Minute)
	if !h.g.Idle() || h.g.Subscribed("a") {
		t.Error("the member has outlived its session")
	}
	var out Output
	h.g.Tombstones(&out)
	if h.store(&out); len(h.stored) > 0 {
		t.Errorf("these records remain: %q", slices.Collect(maps.Keys(h.stored)))
	}
}

// FuzzStreamsRecord checks that a group survives any record.
func FuzzStreamsRecord(f *testing.F) {
	valid := newStreamsHost(f)
	valid.topics.set("a", 2)
	valid.topics.set("c", 2)
	s := reading("0", "a")
	s.StateChangelogTopics, s.CopartitionGroups = infos("c"), []copartitionSpec{{SourceTopics: []int16{0}}}
	valid.send(streamsJoin("m", "p", s))
	for _, key := range slices.Sorted(maps.Keys(valid.stored)) {
		f.Add([]byte(key), valid.stored[key])
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if kind, _, _ := RecordGroup(key); kind != KindStreams {
			return
		}
		h := newStreamsHost(t)
		h.topics = valid.topics
		for _, k := range slices.Sorted(maps.Keys(valid.stored)) {
			_ = h.g.Replay(Record{[]byte(k), valid.stored[k]})
		}
		_ = h.g.Replay(Record{key, value})
		_, _ = StreamsValueText(int16(key[1]), value)
		h.g.Loaded(h.now, &h.topics)
		h.send(streamsJoin("m", "p", s))
		h.g.DescribeStreams(&h.topics)
		h.advance(time.Hour)
	})
}
