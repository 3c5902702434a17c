package sim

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
	"ottla/internal/node"
	"ottla/internal/protocol/batch"
)

// eagerRemoval makes a broker remove each kind of data within a few minutes.
var eagerRemoval = []string{
	"log.retention.ms=60000", "log.retention.check.interval.ms=15000", "log.cleaner.delete.retention.ms=30000",
	"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=15000",
	"producer.id.expiration.ms=60000", "transactional.id.expiration.ms=60000", "http.listener=HOST:9464",
}

// removable has one item of each kind of data that a broker removes by its settings.
type removable struct {
	k        *simClient
	producer int64
}

func newRemovable(k *simClient) *removable {
	r := &removable{k, k.newProducer()}
	k.createTopic("old", 1)
	k.produce("old", 0, batchOf(-1, -1, -1, 1, time.Now().UnixMilli()))
	for topic, settings := range map[string]map[string]string{
		"brief":     {"retention.ms": "1000"}, // a producer expires only once its records are gone
		"compacted": {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"},
	} {
		req := createTopicRequest(topic, 1)
		for name, value := range settings {
			req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		k.must(toController(), req)
	}
	k.produce("brief", 0, batchOf(r.producer, 0, 0, 1, time.Now().UnixMilli()))
	r.update("k", []byte("v"))
	elapse(2 * time.Second) // each record gets a segment
	r.update("k", nil)
	k.must(toGroup("g"), &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "old", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}})
	k.must(toTransaction("x"), &kmsg.InitProducerIDRequest{
		Version: 4, ProducerID: -1, ProducerEpoch: -1, TransactionalID: new("x"), TransactionTimeoutMillis: 1000})
	return r
}

// update appends a record to the compacted topic.
func (r *removable) update(key string, value []byte) {
	data, err := batch.Build(nil, batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LeaderEpoch: -1},
		batch.CodecNone, []batch.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: value}})
	if err != nil {
		r.k.c.t.Fatal(err)
	}
	r.k.produce("compacted", 0, data)
}

// age lets minutes pass. It keeps writing, because only new records cause the pass that removes a tombstone.
func (r *removable) age(minutes int) {
	for range minutes {
		elapse(30 * time.Second)
		r.update("other", []byte("v"))
		elapse(30 * time.Second)
	}
}

// check requires that exactly the given items remain.
func (r *removable) check(when string, want ...string) {
	k := r.k
	k.c.t.Helper()
	found := map[string]bool{}
	_, err := k.do(toLeader("old", 0), readRequest("old", 0, 0))
	found["record"] = r.unless(err, kerr.OffsetOutOfRange)
	_, err = k.do(toTransaction("x"), &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}})
	found["transactional id"] = r.unless(err, kerr.TransactionalIDNotFound)
	for _, b := range k.batches("compacted", 0) {
		if h := b.Header(); h.RecordCount > 0 && h.BaseOffset < 2 {
			found[[]string{"replaced value", "tombstone"}[h.BaseOffset]] = true
		}
	}
	found["offset"] = k.must(toGroup("g"), &kmsg.OffsetFetchRequest{Version: 7, Group: "g",
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "old", Partitions: []int32{0}}},
	}).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset == 1
	found["producer"] = len(k.must(toLeader("brief", 0), &kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "brief", Partitions: []int32{0}}},
	}).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers) > 0
	maps.DeleteFunc(found, func(_ string, remains bool) bool { return !remains })
	if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		k.c.t.Errorf("%s: %q remain, want %q", when, got, want)
	}
}

// unless reports whether err is nil. An error other than gone ends the test.
func (r *removable) unless(err, gone error) bool {
	if err != nil && !errors.Is(err, gone) {
		r.k.c.t.Fatal(err)
	}
	return err == nil
}

// withStandby runs test on a cluster whose only volume is on broker 1, and whose broker 2 has further settings.
func withStandby(t *testing.T, settings []string, test func(*simCluster, *removable)) {
	simulate(t, simOptions{brokers: 1, settings: eagerRemoval}, func(_ *testing.T, c *simCluster) {
		c.start(2, settings...)
		c.awaitServing(2)
		test(c, newRemovable(c.client()))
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
			withStandby(t, []string{setting}, func(c *simCluster, r *removable) {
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
				c.stop(2)
				c.start(2)
				r.age(5)
				r.check("once they agree")
			})
		})
	}
}

func TestStoppedBrokerHoldsBackRemoval(t *testing.T) {
	longtest.Slow(t) // It simulates hours. TestEachSettingHoldsBackRemoval runs the same code for minutes.
	keeping := []string{
		"log.retention.ms=-1", "log.cleaner.enable=false", "offsets.retention.minutes=600",
		"producer.id.expiration.ms=36000000", "transactional.id.expiration.ms=36000000",
	}
	all := []string{"record", "replaced value", "tombstone", "offset", "producer", "transactional id"}
	for name, end := range map[string]func(*simCluster, int32){"stopped": (*simCluster).stop, "killed": (*simCluster).kill} {
		t.Run(name+" for an hour", func(t *testing.T) {
			if !longtest.Enabled() {
				t.Skip("needs LONG_TESTS=1")
			}
			withStandby(t, keeping, func(c *simCluster, r *removable) {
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
			withStandby(t, keeping, func(c *simCluster, r *removable) {
				end(c, 2)
				c.kill(1) // the next process knows of broker 2 only from the store
				c.start(1)
				r.age(5)
				r.check("after a restart of the owner", all...)
				if err := member.Drain(c.t.Context(), c.store, 2); err != nil {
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
	simulate(t, simOptions{brokers: 2}, func(t *testing.T, c *simCluster) {
		check := func(want string) {
			t.Helper()
			elapse(time.Minute)
			all, err := member.Entries(t.Context(), c.store)
			if err != nil || all[0].Unfit[2] != want {
				t.Fatalf("want the reason %q: %+v, %v", want, all, err)
			}
		}
		c.cutPeers(2)
		check(node.CutOff)
		c.heal(2)
		check("")
		c.kill(2)
		check("")
	})
}
