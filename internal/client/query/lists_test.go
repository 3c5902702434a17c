package query

import (
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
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
		if err == nil || !strings.Contains(err.Error(), "broker 0 failed to list its groups") || requests.Load() != 1 {
			t.Errorf("closes %t: %d requests, error %v", closes, requests.Load(), err)
		}
		guard.pause(0, time.Now().Add(-time.Hour))
		groups, err := f.Groups(t.Context())
		if err != nil || !slices.ContainsFunc(groups, func(g Group) bool { return g.Name == "a" }) {
			t.Errorf("closes %t: after the pause: %v, %v", closes, groups, err)
		}
	}
}
