package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/sources"
)

func TestTopics(t *testing.T) {
	s := newSite(t)
	s.want(http.StatusOK, "/topics", form("name", "orders", "partitions", "2", "configuration", "retention.ms = 5000000\r\n"), "was created", "orders 0 B")
	s.want(http.StatusBadRequest, "/topics", form("name", "orders"), "already exists")
	s.want(http.StatusBadRequest, "/topics", form("name", "a b"), "rejected the request")
	s.want(http.StatusBadRequest, "/topics", form("name", "x", "partitions", "many"), "whole number")
	s.want(http.StatusBadRequest, "/topics", form("name", "x", "configuration", "compact"), "KEY=VALUE")
	s.produce("orders", kgo.StringRecord("a"), kgo.StringRecord("b"), &kgo.Record{Partition: 1})
	s.commit("billing", "orders", 1, 0)
	s.get("/topics", " 3 2 billing 2 ", "not __consumer_offsets")
	s.get("/topics?internal=1", "__consumer_offsets")
	s.get("/topic?name=orders", "billing is 2 behind", "(5000000) the topic")
	s.want(http.StatusBadRequest, "/topic/configure?name=orders", form("key", "retention", "value", "1"), "retention")
	s.want(http.StatusOK, "/topic/configure?name=orders", form("key", "retention.ms", "unset", "1"), "not 5000000")
	s.want(http.StatusOK, "/topic/grow?name=orders", form("partitions", "70"), "Partitions 70", "1 to 50 of 70")
	s.want(http.StatusBadRequest, "/topic/delete?name=orders", form("confirm", "order"), "Nothing was deleted")
	s.want(http.StatusOK, "/topic/delete?name=orders", form("confirm", "orders"), "was deleted", "not orders")
	s.want(http.StatusNotFound, "/topic?name=orders", nil, "no such topic")
}

// TestLongLists checks pagination and filtering. It also checks that if there are many consumer groups, the topic list
// omits them from the initial page load and includes them when the page refreshes.
func TestLongLists(t *testing.T) {
	s := newSite(t)
	var names []string
	for i := range 120 {
		names = append(names, fmt.Sprintf("t%03d", i))
	}
	_, err := s.admin.CreateTopics(t.Context(), 1, 1, nil, names...)
	s.must(err)
	for i := range 260 {
		s.commit(fmt.Sprintf("g%03d", i), "t000", 0)
	}
	s.get("/topics", "t049", "not t050", "1 to 50 of 120", "not g000")
	s.get("/topics?refresh=1", "g000 0", "and 257 more")
	s.get("/topics?page=99", "t119", "not t099")
	s.get("/topics?filter=T11", "t110", "t119", "not t109", "not Next")
	s.get("/groups?page=2&filter=g1", "g150", "g199", "not g149", "51 to 100 of 100")
	s.get("/messages?page=2", "t050", "not t049")
}

func TestGroups(t *testing.T) {
	t.Parallel()
	s, day := newSite(t), time.Now().UTC().Truncate(time.Hour).Add(-24*time.Hour)
	var records []*kgo.Record
	for i := range 100 {
		records = append(records, &kgo.Record{Partition: int32(i % 2), Timestamp: day.Add(time.Duration(i) * time.Minute)})
	}
	s.topic("t", 2, records...)
	s.commit("g", "t", 10, 40)
	s.get("/groups", "g 50 ")
	for query, want := range map[string]string{
		"to=start": "50 records again and skip 0", "to=end": "0 records again and skip 50", "to=offset&number=20": "20 records again and skip 10",
		"to=shift&number=-15": "25 records again and skip 0", "to=shift&number=9223372036854775807": "0 records again and skip 50",
		"to=time&time=" + day.Add(time.Hour).Format("2006-01-02T15:04"): "10 records again and skip 20", "to=time&time=2999-01-01T00:00": "0 records again and skip 50",
		"to=time&time=noon": "Enter a time in UTC", "to=offset": "Enter a number", "to=start&topic=other": "no offsets to reset",
	} {
		s.get("/group?name=g&"+query, want, "Lag 50 ")
	}
	s.want(http.StatusOK, "/group/reset?name=g&to=offset&number=45", form(), "were reset", "Lag 10 ")
	s.await("/group?name=g", `Lag 10 shrinking by [0-9.]+/s, catches up in `)
	s.want(http.StatusNotFound, "/group?name=none", nil, "no such group")

	s.commit("half", "t", 10)
	s.get("/groups", "half 40 ")
	s.get("/topic?name=t", "half is 40 behind")
	s.get("/group?name=half&to=shift&number=1", "Lag 40 ", "no committed offset on 1 of", "has read 50 records", "none 50", "skip 1.")
	s.get("/group?name=half&to=end", "skip 90. It would also get its first offset on 1 of")
	s.want(http.StatusOK, "/group/reset?name=half&to=offset&number=45", form(), "Lag 10 ")

	member := s.connect(s.node.Addr(), kgo.ClientID("worker"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	s.must(member.PollFetches(t.Context()).Err())
	s.get("/group?name=g&to=start", "worker at ", "Stop its consumers")
	s.want(http.StatusConflict, "/group/reset?name=g&to=start", form(), "has members")
}

// TestProducers checks that the producers page reports a leak and its remedy, and that the investigation finds the same
// leak.
func TestProducers(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.topic("mails", 1)
	s.get("/producers", "No client creates producers continuously")
	push := func(i int) {
		c, err := kgo.NewClient(kgo.SeedBrokers(s.node.Addr()), kgo.ClientID(fmt.Sprint("mailer-", i)), kgo.ProducerLinger(0))
		s.must(err)
		defer c.Close()
		s.must(c.ProduceSync(t.Context(), &kgo.Record{Topic: "mails"}).FirstErr())
	}
	for i := range 120 {
		push(i)
	}
	text := s.await("/producers", "This looks like a leak")
	trial, enforce := strings.Index(text, "quota set --client-id 'mailer-*' producer_birth_rate_trial=1"), strings.Index(text, "'mailer-*' producer_birth_rate=1")
	if trial < 0 || enforce < trial || !strings.Contains(text, "shared by all clients with this client id") || !strings.Contains(text, "Living producers 120 ") {
		t.Error(text)
	}
	s.get("/", "This looks like a leak", "mailer-*", "not Nothing needs")
	s.get("/broker", "came from client id mailer-* ")
	other := siteFor(t, s.node.Addr())
	other.body(http.StatusOK, "/investigate", form())
	for i := 120; strings.Contains(other.body(http.StatusOK, "/producers", nil), "Progress of the investigation"); i++ {
		push(i) // keep leaking during the investigation
	}
	other.get("/producers", "HEALTHY", "client id mailer-*: ", "Have the owner repair the application.")
	other.get("/producers", "--broker-config segment.ms=3600000")
}

// TestOtherKafka runs the console against a cluster other than Ottla. It checks that sensitive values remain hidden,
// and that a hanging transaction and an unreachable cluster are reported.
func TestOtherKafka(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.topic("t", 6, kgo.StringRecord("first"), &kgo.Record{Partition: 5, Value: []byte("last")})
	s.get("/producers", "does not count its producers")
	s.get("/messages?topic=t", "first", "last")
	cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "plugin.password", Value: new("hunter2"), IsSensitive: true, Source: kmsg.ConfigSourceDynamicTopicConfig},
		}}}
		return resp, nil, true
	})
	s.get("/topic?name=t", "plugin.password hidden", "not hunter2")

	open := s.connect(cluster.ListenAddrs()[0], kgo.TransactionalID("pay"))
	s.must(open.BeginTransaction())
	s.must(open.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("undecided")}).FirstErr())
	s.get("/messages?topic=t", "not undecided")
	s.get("/messages?topic=t&uncommitted=1", "undecided")
	s.get("/broker", "Hanging transactions None", "No problems were found")
	cluster.ControlKey(int16(kmsg.ListTransactions), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return req.ResponseKind(), nil, true
	})
	s.get("/broker", "ottla txn abort --topic t --partition 0 --start-offset 1")

	cluster.Close()
	s.want(http.StatusBadGateway, "/topics", nil, "cannot be reached")
}

func TestMissingVolume(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	report := sources.Report{Verdict: sources.VerdictQuiet}
	report.SetMissing([]uint32{2})
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		switch resp := req.ResponseKind().(type) {
		case *kmsg.DescribeProducersResponse:
			resp.UnknownTags.Set(sources.Tag, []byte("[]"))
			return resp, nil, true
		case *kmsg.DescribeClusterResponse:
			resp.UnknownTags.Set(sources.Tag, sources.Encode(report))
			return resp, nil, true
		}
		return nil, nil, false
	})
	s := siteFor(t, cluster.ListenAddrs()[0])
	s.get("/producers", "no broker responded for volume 2", "not No client creates", "not No idempotent")
	s.get("/", "responded for volume 2", "not No client creates", "not Nothing needs")
	s.get("/broker", "no broker responded for volume 2", "not No problems")
}
