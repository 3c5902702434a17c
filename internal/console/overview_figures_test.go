package console_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFiguresStayWithinRights(t *testing.T) {
	t.Parallel()
	s := siteWithACLs(t)
	s.topic("salaries", 3, kgo.StringRecord("a"))
	s.commit("payroll", "salaries", 0)
	s.await("/overview", `Brokers 1 Topics 2 Partitions 4 Groups 2 Stored 1\d\d B in one replica`)
	s.get("/overview", "Throughput in records", "Bytes received", "New producers", "not You need")

	s.grant("READ", "topic", "t", "group", "t")
	s.get("/overview", "Brokers 1 Topics 1 Partitions 1 Groups 1", "Throughput in records", "You need DESCRIBE",
		"not Stored", "not Bytes", "not New producers", "not Not checked", "not Not everything", "not Nothing needs")
	// Both users sample the traffic, which is all in the hidden topic.
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		s.user = "admin"
		s.produce("salaries", kgo.StringRecord("b"))
		seenByAdmin := s.attribute("/overview", `Throughput in records, last hour. ([^"]*)`)
		s.user = "ann"
		seen := s.attribute("/overview", `Throughput in records, last hour. ([^"]*)`)
		if strings.Contains(seen, "Highest") && strings.Contains(seenByAdmin, "Highest") {
			if !strings.Contains(seen, "Highest: 0/s") || strings.Contains(seenByAdmin, "Highest: 0/s") {
				t.Errorf("the member sees %q, and the administrator %q", seen, seenByAdmin)
			}
			return
		}
	}
	t.Error("the charts have no samples")
}

func TestFiguresOfAnotherKafka(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(3, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.get("/overview", "Brokers 2 Topics 1 Partitions 3 Groups 0 Stored 0 B", "not Bytes received", "not New producers")

	cluster.ControlKey(int16(kmsg.ListGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.UnknownServerError.Code
		return resp, nil, true
	})
	var named atomic.Int64
	cluster.ControlKey(int16(kmsg.DescribeLogDirs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		named.Add(int64(len(r.(*kmsg.DescribeLogDirsRequest).Topics)))
		resp := r.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		resp.ErrorCode = kerr.UnknownServerError.Code
		return resp, nil, true
	})
	s.get("/overview", "Groups – could not be listed", "Stored – could not be measured", "Not checked", "The check failed")

	s.topic("large", 5000)
	named.Store(0)
	s.get("/overview", "Partitions 5,003", "not Stored", "not Throughput")
	if n := named.Load(); n != 0 {
		t.Errorf("the overview of a large cluster requested the sizes of %d topics", n)
	}
}
