package cases

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/member"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// eagerRemoval makes a broker remove each kind of data within a few minutes.
var eagerRemoval = []string{
	"log.retention.ms=60000", "log.retention.check.interval.ms=15000", "log.cleaner.delete.retention.ms=30000",
	"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=15000",
	"producer.id.expiration.ms=60000", "transactional.id.expiration.ms=60000", "http.listener=HOST:9464",
}

// removable has one item of each kind of data that a broker removes by its settings.
type removable struct {
	k        *world.Client
	producer int64
}

func newRemovable(k *world.Client) *removable {
	r := &removable{k, k.NewProducer()}
	k.CreateTopic("old", 1)
	k.Produce("old", 0, fixture.BatchOf(-1, -1, -1, 1, time.Now().UnixMilli()))
	for topic, settings := range map[string]map[string]string{
		"brief":     {"retention.ms": "1000"}, // a producer expires only once its records are gone
		"compacted": {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"},
	} {
		req := world.CreateTopicRequest(topic, 1)
		for name, value := range settings {
			req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		k.Must(world.ToController(), req)
	}
	k.Produce("brief", 0, fixture.BatchOf(r.producer, 0, 0, 1, time.Now().UnixMilli()))
	r.update("k", []byte("v"))
	world.Elapse(2 * time.Second) // each record gets a segment
	r.update("k", nil)
	k.Must(world.ToGroup("g"), &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "old", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}})
	k.Must(world.ToTransaction("x"), &kmsg.InitProducerIDRequest{
		Version: 4, ProducerID: -1, ProducerEpoch: -1, TransactionalID: new("x"), TransactionTimeoutMillis: 1000})
	return r
}

// update appends a record to the compacted topic.
func (r *removable) update(key string, value []byte) {
	data, err := batch.Build(nil, batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LeaderEpoch: -1},
		batch.CodecNone, []batch.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: value}})
	if err != nil {
		r.k.C.T.Fatal(err)
	}
	r.k.Produce("compacted", 0, data)
}

// age lets minutes pass. It keeps writing, because only new records cause the pass that removes a tombstone.
func (r *removable) age(minutes int) {
	for range minutes {
		world.Elapse(30 * time.Second)
		r.update("other", []byte("v"))
		world.Elapse(30 * time.Second)
	}
}

// check requires that exactly the given items remain.
func (r *removable) check(when string, want ...string) {
	k := r.k
	k.C.T.Helper()
	found := map[string]bool{}
	_, err := k.Do(world.ToLeader("old", 0), world.ReadRequest("old", 0, 0))
	found["record"] = r.unless(err, kerr.OffsetOutOfRange)
	_, err = k.Do(world.ToTransaction("x"), &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}})
	found["transactional id"] = r.unless(err, kerr.TransactionalIDNotFound)
	for _, b := range k.Batches("compacted", 0) {
		if h := b.Header(); h.RecordCount > 0 && h.BaseOffset < 2 {
			found[[]string{"replaced value", "tombstone"}[h.BaseOffset]] = true
		}
	}
	found["offset"] = k.Must(world.ToGroup("g"), &kmsg.OffsetFetchRequest{Version: 7, Group: "g",
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "old", Partitions: []int32{0}}},
	}).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset == 1
	found["producer"] = len(k.Must(world.ToLeader("brief", 0), &kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "brief", Partitions: []int32{0}}},
	}).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers) > 0
	maps.DeleteFunc(found, func(_ string, remains bool) bool { return !remains })
	if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		k.C.T.Errorf("%s: %q remain, want %q", when, got, want)
	}
}

// unless reports whether err is nil. An error other than gone ends the test.
func (r *removable) unless(err, gone error) bool {
	if err != nil && !errors.Is(err, gone) {
		r.k.C.T.Fatal(err)
	}
	return err == nil
}

// withStandby runs test on a cluster whose only volume is on broker 1, and whose broker 2 has further settings.
func withStandby(t *testing.T, settings []string, test func(*world.Cluster, *removable)) {
	world.Simulate(t, world.Options{Brokers: 1, Settings: eagerRemoval}, func(_ *testing.T, c *world.Cluster) {
		c.Start(2, settings...)
		c.AwaitServing(2)
		test(c, newRemovable(c.Client()))
	})
}

func TestEachSettingHoldsBackRemoval(t *testing.T) {
	for setting, kept := range map[string][]string{
		"log.retention.ms=-1":                       {"record"},
		"log.cleanup.policy=compact":                {"record", "producer"},
		"log.cleaner.enable=false":                  {"replaced value", "tombstone"},
		"log.cleaner.min.compaction.lag.ms=3600000": {"replaced value", "tombstone"},
		"log.cleaner.delete.retention.ms=360000":    {"tombstone"}, // a tombstone keeps the deadline of its first pass
		"offsets.retention.minutes=60":              {"offset"},
		"producer.id.expiration.ms=3600000":         {"producer"},
		"transactional.id.expiration.ms=3600000":    {"transactional id"},
	} {
		t.Run(setting, func(t *testing.T) {
			withStandby(t, []string{setting}, func(c *world.Cluster, r *removable) {
				r.age(5)
				r.check("while the brokers differ", kept...)
				key, _, _ := strings.Cut(setting, "=")
				if _, page := consolePage(c, 1, "", "/metrics"); !strings.Contains(page, fmt.Sprintf("{difference=%q} 1\n", key)) {
					t.Error("the metrics lack the difference")
				}
				if !longtest.Enabled() && len(kept) == 1 {
					return // The short form lifts only the settings that keep several kinds of data.
				}
				if longtest.Plain() && key != "log.cleanup.policy" {
					return
				}
				c.Stop(2)
				c.Start(2)
				r.age(5)
				r.check("once they agree")
			})
		})
	}
}

// A copy cannot query a stopped broker, whose retention the cluster still applies.
func TestCopyIsToldTheRetentionOfAStoppedBroker(t *testing.T) {
	withStandby(t, []string{"log.retention.ms=3600000"}, func(c *world.Cluster, r *removable) {
		c.Stop(2)
		world.Elapse(30 * time.Second)
		r.k.Must(world.ToBroker(1), world.MetadataRequest()) // opens the connection
		for _, want := range []struct{ clientID, topic, millis string }{
			{migrate.ClientID, "old", "3600000"}, {migrate.ClientID, "brief", "1000"}, {"tool", "old", "60000"},
		} {
			client := world.RawClient(r.k.Conns[1])
			client.ClientID = want.clientID
			responses, err := client.Pipeline(&kmsg.DescribeConfigsRequest{Version: 4,
				Resources: []kmsg.DescribeConfigsRequestResource{{
					ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: want.topic, ConfigNames: []string{"retention.ms"},
				}}})
			if err != nil {
				t.Fatal(err)
			}
			if got := *responses[0].(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value; got != want.millis {
				t.Errorf("got retention.ms=%s, want %+v", got, want)
			}
		}
	})
}

func TestStoppedBrokerHoldsBackRemoval(t *testing.T) {
	longtest.Slow(t) // It simulates hours. TestEachSettingHoldsBackRemoval runs the same code for minutes.
	keeping := []string{
		"log.retention.ms=-1", "log.cleaner.enable=false", "offsets.retention.minutes=600",
		"producer.id.expiration.ms=36000000", "transactional.id.expiration.ms=36000000",
	}
	all := []string{"record", "replaced value", "tombstone", "offset", "producer", "transactional id"}
	for name, end := range map[string]func(*world.Cluster, int32){"stopped": (*world.Cluster).Stop, "killed": (*world.Cluster).Kill} {
		t.Run(name+" for an hour", func(t *testing.T) {
			if !longtest.Enabled() {
				t.Skip("needs LONG_TESTS=1")
			}
			withStandby(t, keeping, func(c *world.Cluster, r *removable) {
				end(c, 2)
				r.age(59)
				r.check("after 59 minutes", all...)
				r.age(6)
				r.check("after 65 minutes")
			})
		})
		t.Run(name+" and drained", func(t *testing.T) {
			if name == "stopped" && longtest.Plain() {
				t.Skip("needs LONG_TESTS=1")
			}
			withStandby(t, keeping, func(c *world.Cluster, r *removable) {
				end(c, 2)
				c.Kill(1) // the next process knows of broker 2 only from the store
				c.Start(1)
				r.age(5)
				r.check("after a restart of the owner", all...)
				if err := member.Drain(c.T.Context(), c.Store, 2); err != nil {
					t.Fatal(err)
				}
				r.age(5)
				r.check("after the drain")
			})
		})
	}
}

// TestCutOffBrokerIsReported checks the input of `cluster status`, which sees the heartbeats of such a broker.
func TestCutOffBrokerIsReported(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 2}, func(t *testing.T, c *world.Cluster) {
		check := func(want string) {
			t.Helper()
			world.Elapse(time.Minute)
			all, err := member.Entries(t.Context(), c.Store)
			if err != nil || all[0].Unfit[2] != want {
				t.Fatalf("want the reason %q: %+v, %v", want, all, err)
			}
		}
		c.CutPeers(2)
		check(membership.CutOff)
		c.Heal(2)
		check("")
		c.Kill(2)
		check("")
	})
}
