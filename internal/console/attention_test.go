package console_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/backlog"
	"ottla/internal/protocol/fields"
)

func TestOverviewShowsLossesWithinRights(t *testing.T) {
	t.Parallel()
	s := siteWithACLs(t)
	s.get("/", "Overview · Ottla", "No group is known to have lost", "None among 1 group", "not Needs attention")
	s.topic("salaries", 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	for i := range 7 {
		s.commit(fmt.Sprint("payroll-", i), "salaries", 0)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("salaries", 0, 3, -1)
	_, err := s.admin.DeleteRecords(t.Context(), offsets)
	s.must(err)
	s.get("/", "payroll-0 has lost 3 records", "And 2 more", "not nothing urgent", "not No group is known")

	s.grant("DESCRIBE", "group", "payroll-6")
	s.get("/", "Only the groups and topics that you are allowed", "You need DESCRIBE on the cluster",
		"not payroll", "not salaries", "not Nothing needs", "not Checked")
	s.grant("DESCRIBE", "topic", "salaries")
	s.get("/overview", "payroll-6 has lost 3 records", "not payroll-0")
	s.grant("DESCRIBE", "cluster", "kafka-cluster") // It lists all groups, but describes none.
	s.get("/", "payroll-6 has lost", "not payroll-0", "Only the groups and topics", "not All partitions have a leader")
}

func TestAddressesOfTheProducers(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.topic("t", 1, kgo.StringRecord("a"))
	s.get("/?sort=-living", "Producers · Ottla")
	s.get("/?refresh=1", "Clients with the most producers")
	s.get(s.attribute("/", `data-source="([^"]*)"`)+"?refresh=1", "Overview · Ottla")
	s.want(http.StatusOK, "/investigate", form(), "Producers · Ottla")
}

func TestOverviewOfReportedBacklogs(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.topic("t", 1, kgo.StringRecord("a"), kgo.StringRecord("b"))
	s.commit("g", "t", 0)
	member := s.connect(cluster.ListenAddrs()[0], kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	s.must(member.PollFetches(t.Context()).Err())
	s.get("/", "This cluster does not report them", "Only Ottla reports leaks", "not Nothing needs", "not None among")

	var topic atomic.Pointer[string]
	cluster.ControlKey(int16(kmsg.DescribeGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.DescribeGroupsRequest)
		if _, found := fields.Tagged(&req.UnknownTags, backlog.Tag); !found {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g"}}
		if *topic.Load() == "" {
			resp.Groups[0].ErrorCode = kerr.NotCoordinator.Code
		}
		resp.Groups[0].UnknownTags.Set(backlog.Tag, []byte(`{"topics": [{"name": "t", "lag": 2, `+*topic.Load()+`}]}`))
		return resp, nil, true
	})
	for figures, want := range map[string][]string{
		`"stalled_seconds": 120, "age_seconds": 120`: {"None among 1 group"},
		`"stalled_seconds": null`:                    {"A part of the lag of 1 group is unknown", "not None among"},
		``:                                           {"Failed to check 1 group", "not None among"},
		`"stalled_seconds": 0, "retention_left_seconds": 7200, "retention_seconds": 86400`: {
			"Retention reaches the unread records of g in t in 2 hours",
		},
		`"unsubscribed": true, "lost": 9, "retention_left_seconds": 0, "retention_seconds": 86400`: {
			"Needs attention", "g has lost 9 records, deleted before it read them. No member subscribes to t",
			"at any moment. No member subscribes to t: its consumer has died, or the topic is retired",
		},
		`"unsubscribed": true, "stalled_seconds": 0, "partitions": [{"index": 0, "lag": 2, "stalled_seconds": 600}]`: {
			"Needs attention", "g has unread records in t", "Check for a dead consumer before you delete",
		},
		`"unsubscribed": true, "stalled_seconds": 0, "partitions": [{"index": 0, "lag": 2, "stalled_seconds": 599}]`: {
			"None among 1 group", "not No member subscribes",
		},
		`"unsubscribed": true, "stalled_seconds": 0, "expiry_left_seconds": 7200, "expiry_seconds": 604800`: {
			"The offsets of g in t expire in 2 hours, and it has unread records. No member subscribes to t",
		},
		`"stalled_seconds": 0, "lost": 9`: {"Needs attention", "g has lost 9 records"},
	} {
		topic.Store(&figures)
		s.get("/", want...)
	}
	topic.Store(new(`"stalled_seconds": 120, "age_seconds": 10800,
		"partitions": [{"index": 0, "lag": 2, "stalled_seconds": 120}]`))
	s.get("/", "g has members, but has not advanced in t for 2 minutes", "written 3 hours ago")
	s.get("/group?name=g", "Stalled for 2 min", "Oldest unread record 3 h", "t 0 2 stalled for 2 min")
	s.get("/groups", "g 2 stalled for 2 min Stable 1 3 h")

	topic.Store(new(`"retention_left_seconds": 604800, "retention_seconds": 604800,
		"expiry_left_seconds": 7200, "expiry_seconds": 604800`))
	member.Close()
	s.get("/", "The offsets of g in t expire in 2 hours")
	s.get("/group?name=g", "Time left 2 h until the offsets of t expire", "not until retention")
	s.get("/groups", "offsets expire in 2 h")
}

func TestOverviewOfDeadListenerOnAnotherKafka(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := siteFor(t, cluster.ListenAddrs()[0])
	for _, topic := range []string{"orders", "refunds"} {
		s.topic(topic, 1, kgo.StringRecord("a"), kgo.StringRecord("b"))
		s.commit("shop", topic, 0)
	}
	member := s.connect(cluster.ListenAddrs()[0], kgo.ConsumerGroup("shop"), kgo.ConsumeTopics("orders"))
	s.must(member.PollFetches(t.Context()).Err())
	s.get("/", "not No member subscribes")
	s.console.AgeStalls(10 * time.Minute)
	s.get("/", "shop has unread records in refunds. No member subscribes to refunds", "not subscribes to orders")
}

func TestColumnsOfLists(t *testing.T) {
	t.Parallel()
	s := siteWithACLs(t)
	s.topic("other", 1)
	s.commit("elsewhere", "other", 0)
	s.want(http.StatusOK, "/topic/configure?name=other", form("key", "retention.ms", "value", "30d"))
	s.get("/topics", "other 0 B 30 days", "B 7 days")
	s.get("/groups?topic=other", "elsewhere 0 caught up Empty 0", "not t 1")
	s.get("/groups?topic=none", "no such topic", "not No group")
	s.grant("DESCRIBE", "topic", "other")
	s.get("/topics", "other – –", "not days", "not Failed")
}
