package console_test

import (
	"net/http"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPagesLoadNoPartitions(t *testing.T) {
	s := newSite(t, "offsets.topic.num.partitions=1")
	// A round of erasure loads all partitions. The first comes seconds after the start, and the next hours later.
	s.await("/metrics", `ottla_erasure_before_timestamp_seconds [1-9]`)
	s.topic("t", 600, &kgo.Record{Partition: 599}, &kgo.Record{Partition: 599}, &kgo.Record{Partition: 0})
	s.commit("g", "t", 0)
	loaded := func() string {
		return regexp.MustCompile(`(?m)^ottla_partition_loaded (\d+)`).FindStringSubmatch(s.body(http.StatusOK, "/metrics", nil))[1]
	}
	before := loaded()
	for path, want := range map[string]string{
		"/broker?": "No problems were found", "/topics?": "3 600 g 1", "/topics?sort=-size": "3 600 g 1", "/topic?name=t": "g is 1 behind",
		"/overview?": "in one replica", "/groups?": "g 1", "/group?name=g": "Lag 1", "/group?name=g&to=time&time=2001-01-01T00:00": "Lag 1",
	} {
		s.get(path, want, "not not checked")
		s.get(path+"&refresh=1", want, "not not checked")
		if after := loaded(); after != before {
			t.Fatalf("%s: %s partitions are loaded, and %s were before", path, after, before)
		}
	}
}

// A broker without summaries is asked for a limited number of partitions, and the pages say so. The test is not
// parallel: under the race detector, one page takes seconds of processor time, and must not reach its timeout.
func TestPagesReportWhatTheySkip(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(10_001, "large"), kfake.SeedTopics(1, "small"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var named atomic.Int64
	cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		for _, topic := range req.(*kmsg.ListOffsetsRequest).Topics {
			if topic.Topic != "__consumer_offsets" { // it is read to estimate the number of groups
				named.Add(int64(len(topic.Partitions)))
			}
		}
		return nil, nil, false
	})
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.commit("large-reader", "large", 0)
	s.commit("small-reader", "small", 0)
	describe := " describe -b " + cluster.ListenAddrs()[0]
	s.get("/groups", "ottla group"+describe+" large-reader", "not group"+describe+" small-reader", "not large-reader 0", "small-reader 0 caught up")
	if n := named.Load(); n != 2*10_000 {
		t.Errorf("the requests for start and end offsets named %d partitions", n)
	}
	s.get("/broker", "ottla txn hanging", "not No problems", "not Hanging transactions None")
	s.get("/topic?name=large&sort=-partition", "ottla topic"+describe+" large", "an unknown number of records", "10000 0 B 0 0")
	s.want(http.StatusBadRequest, "/group/reset?name=large-reader&to=end", form(), "ottla group reset-offsets")
	s.get("/group?name=large-reader&to=end&partition=10000", "Nothing has been changed yet")
	s.commit("--help", "large", 0)
	s.get("/groups", "ottla group"+describe+" -- --help")
}

func TestSummariesRespectPermissions(t *testing.T) {
	s := newSite(t, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "bootstrap.user=admin:admin", "super.users=User:ANONYMOUS",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	s.topic("t", 600)
	s.transaction("open", 1)
	_, err := s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "reader", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "reader"}})
	s.must(err)
	_, err = s.admin.CreateACLs(t.Context(), kadm.NewACLs().Operations(kadm.OpRead).Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:reader"))
	s.must(err)
	s.user = "reader"
	s.get("/topic?name=t", "Size –", "Records 1 ")
	// The search gets this far only if the summary has led it to the open transaction.
	s.get("/broker", "cannot determine whether the open transactions are hanging")
}
