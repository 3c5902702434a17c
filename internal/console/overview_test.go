package console_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/fields"
)

func TestPagesFitTheUser(t *testing.T) {
	t.Parallel()
	s := siteWithACLs(t)
	s.grant("READ", "topic", "t")
	s.get("/topics", "Topics · Ottla", "not protected")

	s.user = "admin"
	s.topic("unsafe", 1)
	s.want(http.StatusOK, "/topic/configure?name=t", form("key", "protected", "value", "true"))
	s.get("/topics", "t protected", "not unsafe protected")
	s.want(http.StatusBadRequest, "/topic/delete?name=t", form("confirm", "t"), `with "Lift the protection"`, "not --set")

	for want, typed := range map[string][]string{
		`use Topic t with "Names are prefixes"`:       {"topic", "t*"},
		`use Topic '*', without "Names are prefixes"`: {"topic", "*", "prefix", "1"},
		"add them one at a time":                      {"topic", "a,b"},
		"IP address host: want an IP address":         {"topic", "t", "host", "host"},
		"use IP address '*'":                          {"topic", "t", "host", "0.0.0.0"},
		"READ does not apply to the cluster":          {"cluster", "kafka-cluster"},
		"in the field User":                           {"topic", "t", "user", " "},
	} {
		values := form(append([]string{"user", "ann", "permission", "ALLOW", "operation", "READ"}, typed...)...)
		text := textOf(s.body(http.StatusBadRequest, "/acls", values))
		if !strings.Contains(text, want) || strings.Contains(text, "--") {
			t.Errorf("%v: want %q and no flag in: %s", typed, want, text)
		}
	}
}

func TestLostRecords(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.topic("t", 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"), kgo.StringRecord("d"))
	s.commit("stopped", "t", 1)
	s.commit("fine", "t", 3)
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 0, -1)
	_, err := s.admin.AlterShareGroupOffsets(t.Context(), "queue", offsets)
	s.must(err)
	offsets.AddOffset("t", 0, 3, -1)
	_, err = s.admin.DeleteRecords(t.Context(), offsets)
	s.must(err)
	s.get("/group?name=stopped", "Lag 3", "Lost records 2", "t 0 3 2 lost")
	s.get("/group?name=queue", "Lag 1", "Lost records 3")
	s.get("/group?name=fine", "not Lost", "not lost")
	s.get("/groups", "stopped 3 2 lost")
	s.get("/topic?name=t", "stopped is 3 behind 2 lost")
}

// The group has already skipped its lost records, so only the broker knows of them.
func TestBacklogOfGroup(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.topic("t", 1, kgo.StringRecord("a"))
	s.commit("g", "t", 0)
	s.get("/group?name=g", "Lag 1", "not Time left", "not Lost", "not Past losses")
	var failing atomic.Bool
	cluster.ControlKey(int16(kmsg.DescribeGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.DescribeGroupsRequest)
		if _, found := fields.Tagged(&req.UnknownTags, backlog.Tag); !found {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g"}}
		if failing.Load() {
			resp.Groups[0].ErrorCode = kerr.NotCoordinator.Code
			return resp, nil, true
		}
		resp.Groups[0].UnknownTags.Set(backlog.Tag, []byte(`{"topics": [{"name": "t", "lost": 50,
			"lost_at": "2026-01-31T14:00:00Z", "retention_left_seconds": 7200, "retention_seconds": 86400}]}`))
		return resp, nil, true
	})
	s.get("/group?name=g", "Lost records 50", "most recently at 2026-01-31", "Time left 2 h", "not still counts them")
	s.get("/groups", "g 1 50 lost retention in 2 h", "not losses unknown")
	failing.Store(true)
	s.get("/group?name=g", "Lag 1", "Past losses and the time until retention are unknown: NOT_COORDINATOR")
	s.get("/groups", "g 1 losses unknown")
}
