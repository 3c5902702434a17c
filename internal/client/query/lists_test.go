package query

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPagesListOnlySmallPartitions(t *testing.T) {
	// Each partition has the offsets up to 9, and an open transaction at offset 5.
	for name, tc := range map[string]struct {
		limit       int
		firstRecent int64
		listed      bool
		overdue     bool
	}{
		"no limit":         {0, -1, true, false},
		"small":            {10, -1, true, false},
		"large and recent": {9, 5, false, false},
		"large and old":    {9, 6, false, true},
		"large and idle":   {9, -1, false, true},
	} {
		f := newAdminFixture(t)
		f.limits.Producers = tc.limit
		f.fake.ControlKey(int16(kmsg.ListOffsets), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
			f.fake.KeepControl()
			req, p := kreq.(*kmsg.ListOffsetsRequest), kmsg.NewListOffsetsResponseTopicPartition()
			switch {
			case req.Topics[0].Partitions[0].Timestamp > 0:
				p.Offset = tc.firstRecent
			case req.IsolationLevel == readCommitted:
				p.Offset = 5
			default:
				p.Offset = 10
			}
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}
			return resp, nil, true
		})
		var listed atomic.Bool
		f.fake.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
			f.fake.KeepControl()
			if len(req.(*kmsg.DescribeProducersRequest).Topics) > 0 {
				listed.Store(true)
			}
			return nil, nil, false
		})
		_, errs, err := f.OpenTransactions(t.Context(), []TopicPartition{{"t", 0}}, 0)
		f.must(err)
		if listed.Load() != tc.listed || errors.Is(errors.Join(errs...), errOverdue) != tc.overdue {
			t.Errorf("%s: listed %t, errors %v", name, listed.Load(), errs)
		}
	}
}

func TestFailedListOfGroupsPausesTheBroker(t *testing.T) {
	for _, closes := range []bool{false, true} {
		f := newAdminFixture(t)
		f.group("a", 5)
		guard := &ListGuard{}
		f.SetListGuard(guard)
		var requests atomic.Int32
		f.fake.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
			f.fake.KeepControl()
			if requests.Add(1) > 1 {
				return nil, nil, false
			}
			if closes {
				return nil, io.EOF, true
			}
			resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
			resp.ErrorCode = kerr.UnknownServerError.Code
			return resp, nil, true
		})
		if _, err := f.Groups(t.Context()); err == nil {
			t.Fatalf("closes %t: the failure was not reported", closes)
		}
		_, err := f.Groups(t.Context())
		if err == nil || !strings.Contains(err.Error(), "broker 0 failed to send a list") || requests.Load() != 1 {
			t.Errorf("closes %t: %d requests, error %v", closes, requests.Load(), err)
		}
		guard.Pause(0, time.Now().Add(-time.Hour))
		groups, err := f.Groups(t.Context())
		if err != nil || !slices.ContainsFunc(groups, func(g Group) bool { return g.Name == "a" }) {
			t.Errorf("closes %t: after the pause: %v, %v", closes, groups, err)
		}
	}
}

func TestManyGroupsAreNotListed(t *testing.T) {
	f := newAdminFixture(t)
	var requests, length atomic.Int32
	f.fake.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		requests.Add(1)
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.Groups = make([]kmsg.ListGroupsResponseGroup, length.Load())
		return resp, nil, true
	})
	guard := &ListGuard{}
	f.SetListGuard(guard)
	for i, step := range []struct {
		count  int // 0 if the count is denied
		length int32
		listed bool
	}{
		{20_001, 0, false},
		{0, 0, false},
		{20_000, 20_000, true},
		{0, 20_001, true},
		{0, 0, false},
		{5, 5, true},
	} {
		counts := 0
		guard.nextCount = time.Time{}
		guard.Count = func(context.Context, []kgo.Opt) (map[int32]int, error) {
			counts++
			if step.count == 0 {
				return nil, kerr.TopicAuthorizationFailed
			}
			return map[int32]int{0: step.count}, nil
		}
		length.Store(step.length)
		_, err := f.Groups(t.Context())
		refused := err != nil && strings.Contains(err.Error(), "broker 0 has about 20,001 groups")
		if listed := requests.Swap(0) == 1; listed != step.listed || refused == step.listed {
			t.Errorf("step %d: listed %t, error %v", i, listed, err)
		}
		if f.countGroups(t.Context()); counts != 1 {
			t.Errorf("step %d: counted %d times", i, counts)
		}
	}
}

func TestFailedListsOfTransactionsAreNotRetried(t *testing.T) {
	for key, request := range map[kmsg.Key]func(*Client) error{
		kmsg.DescribeProducers: func(c *Client) error {
			_, _, err := c.DescribeOpen(t.Context(), []TopicPartition{{"t", 0}})
			return err
		},
		kmsg.ListTransactions: func(c *Client) error {
			return c.FindOwners(t.Context(), []OpenTransaction{{ProducerID: 1}})
		},
	} {
		f := newAdminFixture(t)
		c, guard := On(f.connect(kgo.RequestRetries(3))), &ListGuard{}
		c.SetListGuard(guard)
		var requests atomic.Int32
		f.fake.ControlKey(int16(key), func(req kmsg.Request) (kmsg.Response, error, bool) {
			f.fake.KeepControl()
			if r, is := req.(*kmsg.DescribeProducersRequest); is && len(r.Topics) == 0 {
				return nil, nil, false
			}
			requests.Add(1)
			return nil, io.EOF, true
		})
		first, second := request(c), request(c)
		if first == nil || second == nil || requests.Load() != 1 || !slices.Equal(guard.Paused(), []int32{0}) {
			t.Errorf("%s: %d requests, errors %v and %v", key.Name(), requests.Load(), first, second)
		}
	}
}
