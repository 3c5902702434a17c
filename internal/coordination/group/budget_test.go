package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

func wantMemoryTag(t *testing.T, when string, tags kmsg.Tags, want bool) {
	t.Helper()
	if _, got := fields.Tagged(&tags, fields.NoMemoryTag); got != want {
		t.Errorf("%s: the description reports a lack of memory: %v, want %v", when, got, want)
	}
}

// limitTo gives a group a budget that the test can change.
func limitTo(g *Group, limit int64) *int64 {
	g.SetBudget(func(total int64) bool { return total <= limit })
	return &limit
}

// budgetedConsumers drives a consumer group whose members release partitions immediately.
type budgetedConsumers struct {
	*consumerScript
	t      *testing.T
	epochs map[string]int32
}

func newBudgetedConsumers(t *testing.T) *budgetedConsumers {
	return &budgetedConsumers{newConsumerScript(), t, map[string]int32{}}
}

func (h *budgetedConsumers) beat(member string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	var out Output
	h.group.Step(h.now, 1, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: member, MemberEpoch: epoch, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicRegex: new("t.*"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}, Client{}, &h.topics, &out)
	return out.Replies[len(out.Replies)-1].Response.(*kmsg.ConsumerGroupHeartbeatResponse)
}

func (h *budgetedConsumers) want(when, want string, members ...string) {
	h.t.Helper()
	for range 3 {
		h.now = h.now.Add(regexRefreshInterval)
		for _, member := range members {
			h.epochs[member] = h.beat(member, h.epochs[member]).MemberEpoch
		}
	}
	got := fmt.Sprint(len(h.group.consumer().owners), " ", h.group.Listing().State)
	if got != want {
		h.t.Errorf("%s: the partitions and the state are %q, want %q", when, got, want)
	}
	wantMemoryTag(h.t, when, h.group.DescribeConsumer(&h.topics).UnknownTags, strings.HasSuffix(want, "Assigning"))
}

func TestMatchesOfPatternLackMemory(t *testing.T) {
	h := newBudgetedConsumers(t)
	h.topics.set("t1", 1)
	h.want("at first", "1 Stable", "a")
	limit := limitTo(h.group, h.group.Bytes())
	h.topics.set("t2", 1)
	h.now = h.now.Add(regexRefreshInterval)
	h.beat("a", h.epochs["a"])
	wantMemoryTag(t, "a new match", h.group.DescribeConsumer(&h.topics).UnknownTags, true)
	*limit = 1 << 20
	h.want("with memory", "2 Stable", "a")
}

func TestConsumerPartitionsKeepToTheBudget(t *testing.T) {
	h := newBudgetedConsumers(t)
	limit := limitTo(h.group, 9*partitionBytes)
	h.topics.set("t1", 10)
	h.want("a new group", "0 Assigning", "a", "b")
	*limit = 20 * partitionBytes
	h.want("with memory", "10 Stable", "a", "b")
	h.topics.set("t1", 100)
	h.want("a topic grows", "10 Assigning", "a", "b")
	h.beat("b", epochLeave)
	h.want("a member leaves", "10 Assigning", "a")
	*limit = 110 * partitionBytes
	h.want("with more memory", "100 Stable", "a")
	h.topics.set("t2", 50)
	h.want("the pattern matches a large topic", "100 Assigning", "a")
	for i := range 100 {
		h.topics.set(fmt.Sprint("t-", i), 1)
	}
	h.want("the pattern matches many topics", "100 Assigning", "a")
	if h.group.Bytes() > *limit || h.group.Bytes() < 100*partitionBytes {
		t.Errorf("the group counts %d bytes for 100 partitions, and its budget is %d", h.group.Bytes(), *limit)
	}
	*limit = 1 << 20
	h.want("with enough memory", "250 Stable", "a")
}

func TestConversionKeepsToTheBudget(t *testing.T) {
	h := newBudgetedConsumers(t)
	h.topics.set("t1", 100)
	join := &kmsg.JoinGroupRequest{
		Version: 3, Group: "g", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{
			{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"t1"}}).AppendTo(nil)},
		},
	}
	h.want("at first", "100 Stable", "a")
	h.group.Step(h.now, 2, join, Client{}, &h.topics, &Output{})
	h.want("with a classic member", "50 Reconciling", "a")
	h.beat("a", epochLeave) // The group becomes a classic one.

	limit := limitTo(h.group, 40*partitionBytes)
	if code := h.beat("b", epochJoin).ErrorCode; code != kerr.GroupMaxSizeReached.Code || h.group.classic() == nil {
		t.Errorf("got the code %d and the type %s, want a refusal", code, h.group.Listing().Type)
	}
	*limit = 1 << 20
	if code := h.beat("b", epochJoin).ErrorCode; code != 0 {
		t.Errorf("with memory, got the code %d", code)
	}
}

func TestStreamsTasksKeepToTheBudget(t *testing.T) {
	h := newStreamsHost(t)
	h.cfg.Streams.InitialRebalanceDelay = time.Second
	h.topics.set("in", 100)
	h.topics.set("state", 100)
	stateful := reading("0", "in")
	stateful.StateChangelogTopics = infos("state")
	limit, epochs := limitTo(h.g, 99*taskBytes), map[string]int32{}
	for _, member := range []string{"a", "b", "c"} {
		epochs[member] = h.send(streamsJoin(member, member, stateful)).MemberEpoch
	}
	want := func(when string, tasks int, waits bool) {
		t.Helper()
		var status string
		for range 3 {
			h.advance(2 * time.Second)
			for member, epoch := range epochs {
				none := []kmsg.TaskIDs{}
				resp := h.send(&kmsg.StreamsGroupHeartbeatRequest{
					MemberID: member, MemberEpoch: epoch, RebalanceTimeoutMillis: -1,
					ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
				})
				epochs[member], status = resp.MemberEpoch, statusesOf(resp)
			}
		}
		got := len(h.g.kind.(*streamsGroup).local)
		if got != tasks || strings.Contains(status, "memory") != waits || h.g.Bytes() > *limit {
			t.Errorf("%s: %d tasks in %d bytes, and the status %q; want %d tasks", when, got, h.g.Bytes(), status, tasks)
		}
		wantMemoryTag(t, when, h.g.DescribeStreams(&h.topics).UnknownTags, waits)
	}
	want("after the delay", 0, true)
	*limit = 250 * taskBytes
	want("with memory", 100, false)
	h.cfg.Streams.Standbys = 2
	want("with too many standby tasks", 200, true)
	h.restart()
	limit = limitTo(h.g, *limit)
	h.topics.set("in", 200)
	h.topics.set("state", 200)
	h.send(&kmsg.StreamsGroupHeartbeatRequest{MemberID: "c", MemberEpoch: epochLeave})
	delete(epochs, "c")
	want("after a restart, with more partitions and fewer members", 200, true)
	*limit = 1 << 20
	want("with enough memory", 400, false)
}

func TestSharePartitionsKeepToTheBudget(t *testing.T) {
	h := newShareHost(t)
	limit := limitTo(h.group, 100*sharePartitionBytes)
	want := func(when string, partitions int) {
		t.Helper()
		for range 2 {
			h.pass(2 * time.Second)
			h.beat("m", 0, "a")
			h.applyAll()
		}
		got := h.group.kind.(*shareGroup).members["m"].owned.size()
		if got != partitions || h.group.Bytes() > *limit {
			t.Errorf("%s: %d partitions in %d bytes, want %d", when, got, h.group.Bytes(), partitions)
		}
	}
	want("at first", 2)
	h.topics.set("a", 200)
	want("a topic grows", 2)
	wantMemoryTag(t, "a topic grows", h.group.DescribeShare(&h.topics).UnknownTags, true)
	*limit = 1 << 20
	want("with memory", 200)
	wantMemoryTag(t, "with memory", h.group.DescribeShare(&h.topics).UnknownTags, false)
}
