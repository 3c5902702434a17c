package query

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/fields"
)

// reportOnce makes the coordinator respond to the next request for a backlog with the given partitions of t.
func (f *adminFixture) reportOnce(code int16, partitions string) {
	f.fake.ControlKey(int16(kmsg.DescribeGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		req := r.(*kmsg.DescribeGroupsRequest)
		if _, found := fields.Tagged(&req.UnknownTags, backlog.Tag); !found {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: req.Groups[0], ErrorCode: code}}
		resp.Groups[0].UnknownTags.Set(backlog.Tag, []byte(`{"topics": [{"name": "t", "partitions": `+partitions+`}]}`))
		return resp, nil, true
	})
}

func TestLagOfPartitionsWithoutCommit(t *testing.T) {
	f := newAdminFixture(t)
	for name, c := range map[string]struct {
		code       int16
		partitions string
		want       int64
	}{
		"counted":            {0, `[{"lag": 1}, {"lag": 3, "counted_from": 7}]`, 4},
		"the request fails":  {kerr.UnknownServerError.Code, `[]`, Unknown},
		"the probe fails":    {0, `[{"lag": 1}, {}]`, Unknown},
		"nothing is counted": {0, `[{"lag": 1}, {"counted_from": 10}]`, 1},
	} {
		f.reportOnce(c.code, c.partitions)
		if got := Lag(f.group("half", 9).Positions); got != c.want {
			t.Errorf("%s: the lag is %d, want %d", name, got, c.want)
		}
	}

	f.join("new")
	f.reportOnce(0, `[{"counted_from": 10}, {"counted_from": 7}]`)
	if got := Lag(f.group("new").Positions); got != 3 {
		t.Errorf("a consumer that is stuck at its first record has the lag %d", got)
	}
}

// join adds a member that never commits, and waits for its assignment.
func (f *adminFixture) join(group string) {
	assigned := make(chan struct{}, 10)
	f.connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- struct{}{} }))
	<-assigned
}

func TestGroupChangesTypeWhileDescribed(t *testing.T) {
	f := newAdminFixture(t)
	requests := 0
	f.fake.ControlKey(int16(kmsg.ConsumerGroupDescribe), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		requests++
		resp := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{{Group: "g", State: "Stable"}}
		if requests == 1 {
			resp.Groups[0].ErrorCode = kerr.GroupIDNotFound.Code
		}
		return resp, nil, true
	})
	if d := f.describeMembers(t.Context(), []string{"g"})[0]; d.Err != nil || d.Type != "consumer" {
		t.Errorf("got %+v", d)
	}
}
