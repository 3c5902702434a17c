package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// adminFixture is a cluster with the topic t, whose two partitions each hold the offsets 2 to 9. The record at offset n
// has the Unix time n.
type adminFixture struct {
	*Client
	t    *testing.T
	fake *kfake.Cluster
}

func newAdminFixture(t *testing.T, opts ...kfake.Opt) *adminFixture {
	t.Helper()
	f := &adminFixture{t: t}
	var err error
	f.fake, err = kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(2, "t"), kfake.BrokerConfigs(map[string]string{"log.retention.ms": "-1"}))...)
	f.must(err)
	t.Cleanup(f.fake.Close)
	f.Client = On(f.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequestRetries(0)))
	for i := range int32(20) {
		f.must(f.raw.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: i % 2, Timestamp: time.Unix(int64(i/2), 0)}).FirstErr())
	}
	_, err = f.DeleteRecords(t.Context(), offsetsOfT(2, 2))
	f.must(err)
	return f
}

func (f *adminFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *adminFixture) connect(opts ...kgo.Opt) *kgo.Client {
	raw, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.fake.ListenAddrs()...))...)
	f.must(err)
	f.t.Cleanup(raw.Close)
	return raw
}

func offsetsOfT(offsets ...int64) kadm.Offsets {
	out := kadm.Offsets{}
	for i, offset := range offsets {
		out.AddOffset("t", int32(i), offset, -1)
	}
	return out
}

// group commits offsets[i] for partition i of the topic "t" on behalf of the named group, and describes that group.
func (f *adminFixture) group(name string, offsets ...int64) *GroupDetail {
	f.t.Helper()
	f.must(f.admin.CommitAllOffsets(f.t.Context(), name, offsetsOfT(offsets...)))
	details, err := f.DescribeGroups(f.t.Context(), name)
	f.must(err)
	f.must(details[0].Err)
	return details[0]
}

func (f *adminFixture) readers() string {
	f.t.Helper()
	topic, err := f.Topic(f.t.Context(), "t")
	f.must(err)
	f.must(f.FindOffsets(f.t.Context(), topic))
	groups, err := f.Groups(f.t.Context())
	f.must(err)
	readers, err := f.Readers(f.t.Context(), groups, topic)
	f.must(err)
	return readersText(readers["t"])
}

// readersText omits the positions.
func readersText(readers []Reader) string {
	var parts []string
	for _, r := range readers {
		parts = append(parts, fmt.Sprintf("{%s %d %d}", r.Group, r.Lag, r.Gone))
	}
	return fmt.Sprint(parts)
}

func TestLagIsUnknownWithoutOffset(t *testing.T) {
	f := newAdminFixture(t)
	assigned := make(chan struct{}, 10)
	f.connect(kgo.ConsumerGroup("new"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- struct{}{} }))
	<-assigned
	for _, test := range []struct {
		group  *GroupDetail
		lag    int64
		unread int
	}{{f.group("done", 10, 10), 0, 0}, {f.group("half", 10), Unknown, 1}, {f.group("new"), Unknown, 2}} {
		if p := test.group.Positions; len(p) != 2 || Lag(p) != test.lag || Unread(p) != test.unread {
			t.Errorf("%s: lag %d with %d unread partitions, want %d with %d: %+v", test.group.Name, Lag(p), Unread(p), test.lag, test.unread, p)
		}
	}
	if got, want := f.readers(), "[{new -1 0} {done 0 0} {half -1 0}]"; got != want {
		t.Errorf("readers are %s, want %s", got, want)
	}
}

func TestLagCountsSubscribedTopics(t *testing.T) {
	f := newAdminFixture(t)
	d := &GroupDetail{}
	d.setConsumer(kadm.DescribedConsumerGroup{Members: []kadm.ConsumerGroupMember{
		{SubscribedTopics: []string{"t"}}, {SubscribedTopics: []string{"missing", "t"}},
	}})
	f.must(f.findLags(t.Context(), []*GroupDetail{d}))
	if Lag(d.Positions) != Unknown || Uncounted(d.Positions) != 16 {
		t.Errorf("members without an assignment: %+v", d.Positions)
	}
}

func TestUnknownLagIsNotZero(t *testing.T) {
	if Lag(nil) != Unknown {
		t.Error("a group without visible partitions is reported as caught up")
	}
	f := newAdminFixture(t)
	if p := f.group("g", 10, 11).Positions; Lag(p) != Unknown || !errors.Is(p[1].Err, ErrPastEnd) {
		t.Errorf("past the end: %+v", p)
	}
	f.group("fast", 10, 10)
	stale := &Topic{Name: "t", Partitions: []Partition{{Index: 0, End: 9}, {Index: 1, End: 9}}}
	if readers, err := f.Readers(t.Context(), []Group{{Name: "fast"}, {Name: "g"}}, stale); err != nil || readersText(readers["t"]) != "[{g -1 0} {fast 0 0}]" {
		t.Errorf("with ends that are older than the offsets: %v, %v", readers, err)
	}
	f.fake.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			{Partition: 0, Offset: 10}, {Partition: 1, ErrorCode: kerr.UnknownServerError.Code},
		}}}
		return resp, nil, true
	})
	for _, g := range []*GroupDetail{f.group("g", 10, 10), f.group("half", 10)} {
		if total, unknown := KnownLag(g.Positions); Lag(g.Positions) != Unknown || total != 0 || unknown != 1 || !errors.Is(g.Positions[1].Err, kerr.UnknownServerError) {
			t.Errorf("%s: %+v", g.Name, g.Positions)
		}
		if moves, err := f.PlanReset(t.Context(), g.Positions, Reset{To: ToLatest, Topics: map[string][]int32{"t": nil}}); !errors.Is(err, kerr.UnknownServerError) {
			t.Errorf("%s: a reset is planned as %+v, %v", g.Name, moves, err)
		}
	}
	if got, want := f.readers(), "[{fast -1 0} {g -1 0} {half -1 0}]"; got != want {
		t.Errorf("readers are %s, want %s", got, want)
	}
}

func TestSumsDoNotOverflow(t *testing.T) {
	huge := Position{End: math.MaxInt64}
	_, skipped := Totals([]Move{{Position: huge, To: math.MaxInt64}, {Position: huge, To: math.MaxInt64}})
	if lag := Lag([]Position{huge, huge}); lag != math.MaxInt64 || skipped != math.MaxInt64 {
		t.Errorf("lag %d, skipped %d", lag, skipped)
	}
}

func TestPlanReset(t *testing.T) {
	f := newAdminFixture(t)
	half, far := f.group("half", 5).Positions, f.group("far", math.MaxInt64, 0).Positions
	whole := map[string][]int32{"t": nil}
	for _, test := range []struct {
		positions []Position
		reset     Reset
		want      string // the new offsets, then the numbers of reread and of skipped offsets
	}{
		{half, Reset{To: ToEarliest}, "[2] 3 0"},
		{half, Reset{To: ToEarliest, Topics: whole}, "[2 2] 3 0"},
		{half, Reset{To: ToLatest, Topics: whole}, "[10 10] 0 13"},
		{half, Reset{To: ToOffset, Number: 4, Topics: map[string][]int32{"t": {1, 0, 1}}}, "[4 4] 1 2"},
		{half, Reset{To: ToOffset, Number: -1}, "[2] 3 0"},
		{half, Reset{To: ShiftBy, Number: -1}, "[4] 1 0"},
		{half, Reset{To: ShiftBy, Number: math.MaxInt64}, "[10] 0 5"},
		{half, Reset{To: ShiftBy, Number: math.MinInt64}, "[2] 3 0"},
		{far, Reset{To: ShiftBy, Number: 3}, "[10 3] 0 1"},
		{half, Reset{To: ToTime, Time: time.Unix(7, 0)}, "[7] 0 2"},
		{half, Reset{To: ToTime, Time: time.Unix(70, 0)}, "[10] 0 5"},
		{half, Reset{To: ToTime, Time: time.UnixMilli(atEnd)}, "[2] 3 0"},
		{half, Reset{To: ToCurrent, Topics: whole}, "[5 10] 0 8"},
		{far, Reset{To: ToCurrent}, "[9223372036854775807 0] 0 0"},
		{half, Reset{To: ToOffsets, Offsets: map[TopicPartition]int64{{"t", 1}: 99}, Topics: whole}, "[10] 0 8"},
		{half, Reset{To: ShiftBy, Topics: whole}, "topic t partition 1: " + ErrNothingToShift.Error()},
		{half, Reset{Topics: map[string][]int32{"t": {2}}}, "topic t partition 2: no such partition"},
		{half, Reset{Topics: map[string][]int32{"u": nil}}, "topic u: " + kerr.UnknownTopicOrPartition.Error()},
		{nil, Reset{}, ErrNoOffsets.Error()},
	} {
		moves, err := f.PlanReset(t.Context(), test.positions, test.reset)
		var offsets []int64
		for _, m := range moves {
			offsets = append(offsets, m.To)
		}
		again, skipped := Totals(moves)
		got := fmt.Sprint(offsets, again, skipped)
		if err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("%+v: got %s, want %s", test.reset, got, test.want)
		}
	}
	moves, err := f.PlanReset(t.Context(), half, Reset{To: ToOffset, Number: 9, Topics: whole})
	f.must(err)
	f.must(f.Commit(t.Context(), Group{Name: "half"}, moves))
	if lag := Lag(f.group("half").Positions); lag != 2 {
		t.Errorf("lag %d after the reset, want 2", lag)
	}
}

func TestMissingGroup(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"2.4": kversion.V2_4_0(), "newest": kversion.Stable()} {
		f := newAdminFixture(t, kfake.MaxVersions(versions))
		f.group("g", 3)
		details, err := f.DescribeGroups(t.Context(), "none", "g")
		f.must(err)
		if !errors.Is(details[0].Err, kerr.GroupIDNotFound) || details[1].Err != nil || Lag(details[1].Positions) != 7 {
			t.Errorf("%s: %+v, %+v", name, details[0], details[1])
		}
	}
}

func TestAwaitGroups(t *testing.T) {
	f := newAdminFixture(t)
	f.group("g", 10, 9)
	f.fake.ControlKey(int16(kmsg.DescribeGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g", ErrorCode: kerr.CoordinatorNotAvailable.Code}}
		return resp, nil, true
	})
	details, err := f.AwaitGroups(t.Context(), "g")
	f.must(err)
	if d := details[0]; d.Err != nil || Lag(d.Positions) != 1 {
		t.Errorf("%+v", d)
	}
}

// TestOffsetWithoutTopicName lets the lookup of a topic id fail. The offset must not count as missing, or a reset to
// the current offsets would skip all records, and its undo would remove the offset.
func TestOffsetWithoutTopicName(t *testing.T) {
	f := newAdminFixture(t)
	f.group("g", 5)
	hideName := func() {
		f.fake.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{
				{TopicID: [16]byte{1}, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: 5}}},
			}}}
			return resp, nil, true
		})
	}
	first := map[string][]int32{"t": {0}}

	hideName()
	details, err := f.DescribeGroups(t.Context(), "g")
	f.must(err)
	moves, err := f.PlanReset(t.Context(), details[0].Positions, Reset{To: ToCurrent, Topics: first})
	if !errors.Is(err, errUnnamedTopic) {
		t.Errorf("a reset is planned as %+v, %v", moves, err)
	}
	if _, err := details[0].PlanDeletion(first); !errors.Is(err, errUnnamedTopic) {
		t.Errorf("the plan of a deletion returns %v", err)
	}

	hideName()
	details, err = f.AwaitGroups(t.Context(), "g")
	f.must(err)
	moves, err = f.PlanReset(t.Context(), details[0].Positions, Reset{To: ToCurrent, Topics: first})
	if err != nil || moves[0].To != 5 {
		t.Errorf("after a retry, a reset is planned as %+v, %v", moves, err)
	}
}

func TestDeleteRecordsChecksAllPartitionsFirst(t *testing.T) {
	f := newAdminFixture(t)
	if _, err := f.DeleteRecords(t.Context(), offsetsOfT(5, 5, 5)); err == nil || !strings.Contains(err.Error(), "no partition 2") {
		t.Errorf("got %v", err)
	}
	topics, err := f.Topics(t.Context(), "u", "t")
	f.must(err)
	f.must(f.FindOffsets(t.Context(), topics...))
	if !errors.Is(topics[0].Err, kerr.UnknownTopicOrPartition) || topics[1].Records() != 16 {
		t.Errorf("%+v, %+v", topics[0], topics[1])
	}
}

func TestCreateTopicsBeforeKafka24(t *testing.T) {
	f := newAdminFixture(t, kfake.MaxVersions(kversion.V2_3_0()))
	f.fake.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		topic, resp := req.(*kmsg.CreateTopicsRequest).Topics[0], req.ResponseKind().(*kmsg.CreateTopicsResponse)
		code := kerr.InvalidPartitions.Code
		if topic.NumPartitions > 0 {
			code = kerr.InvalidReplicationFactor.Code
		}
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: code}}
		return resp, nil, topic.NumPartitions <= 0 || topic.ReplicationFactor <= 0
	})
	defaults := []kmsg.DescribeConfigsResponseResourceConfig{{Name: "num.partitions", Value: new("3")}, {Name: "default.replication.factor", Value: new("1")}}
	for _, test := range []struct {
		name       string
		partitions int32
		configs    int
		want       string
	}{{"a", -1, 2, "3 <nil>"}, {"b", 2, 2, "2 <nil>"}, {"c", -1, 1, "Specify the partitions and the replication factor"}} {
		f.fake.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "0", Configs: slices.Clone(defaults[:test.configs])}}
			return resp, nil, true
		})
		created, err := f.CreateTopics(t.Context(), NewTopics{Names: []string{test.name}, Partitions: test.partitions, Replicas: -1})
		f.must(err)
		if got := fmt.Sprint(created[test.name].NumPartitions, created[test.name].Err); !strings.HasSuffix(got, test.want) {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

func TestFailedRecheckHidesNoHangingTransaction(t *testing.T) {
	f := newAdminFixture(t)
	f.fake.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "t", Partitions: []kmsg.DescribeProducersResponseTopicPartition{
			{ErrorCode: kerr.UnknownServerError.Code},
		}}}
		return resp, nil, true
	})
	left, err := f.Confirm(t.Context(), []OpenTransaction{{TopicPartition: TopicPartition{Topic: "t"}, Hanging: true}})
	if !errors.Is(err, kerr.UnknownServerError) {
		t.Errorf("got %v, %v", left, err)
	}
}
