package cases

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestConsoleChartsThePast checks that the first visitor sees what has happened on other brokers, as far as ACLs allow,
// and that the sampler is not counted as a client.
func TestConsoleChartsThePast(t *testing.T) {
	world.Simulate(t, securedCluster(1, "http.listener=HOST:9464", "console=read"), func(t *testing.T, c *world.Cluster) {
		admin := clientOf(c, "admin")
		admin.CreateTopic("open", 1)
		admin.CreateTopic("secret", 1)
		admin.Must(world.ToController(), allowRequest("open", kmsg.ACLOperationDescribe))
		admin.Must(world.ToGroup("g"), &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "secret", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
		}})
		world.Elapse(70 * time.Second)
		admin.Produce("secret", 0, fixture.BatchOf(admin.NewProducer(), 0, 0, 60, time.Now().UnixMilli()))
		traffic := func() string {
			_, page := consolePage(c, 1, "admin", "/metrics")
			return strings.Join(regexp.MustCompile(`(?m)^ottla_(requests|access_refused|server_\w+)_total.*\n`).FindAllString(page, -1), "")
		}
		world.Elapse(time.Second)
		before := traffic()
		world.Elapse(70 * time.Second)
		if after := traffic(); before == "" || after != before {
			t.Errorf("the metrics of an idle broker changed from\n%s\nto\n%s", before, after)
		}
		for _, want := range []struct{ user, path, chart string }{
			{"admin", "/producers", `New producers, last hour. First: [^"]* ago`},
			{"admin", "/topic?name=secret", `Highest: (1\.9|2|2\.1)/s, `},
			{"admin", "/broker", `Throughput in records, [^"]* Highest: (1\.9|2|2\.1)/s, `},
			{"admin", "/group?name=g", `First: 0, [^"]* Latest: 60 now`},
			{"ann", "/broker", `Throughput in records, [^"]* Highest: 0/s`},
		} {
			_, page := consolePage(c, 2, want.user, want.path)
			if !regexp.MustCompile(want.chart).MatchString(page) || want.user == "ann" && strings.Contains(page, "Bytes received") {
				t.Errorf("%+v:\n%s", want, page)
			}
		}
	})
}
