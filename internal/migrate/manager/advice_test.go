package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// advised returns the kind, severity and name of the differences of a check whose reasons contain the words.
func (f *fixture) advised(words string, topics ...string) (found []string) {
	for _, d := range f.do(migrate.Check, topics...).Differences {
		if strings.Contains(d.Reason, words) {
			found = append(found, fmt.Sprint(d.Kind, " ", d.Severity, " ", d.Name))
		}
	}
	return found
}

func TestCheckComparesBrokerLimits(t *testing.T) {
	run(t, func(f *fixture) {
		f.settings = map[string]string{
			"offsets.retention.minutes": "10", "transaction.max.timeout.ms": "30", "group.min.session.timeout.ms": "30",
			"group.max.size": "10", "auto.create.topics.enable": "false", "group.share.max.size": "1",
		}
		f.stop()
		f.open()
		var code int16
		f.source.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			f.source.KeepControl()
			resource := r.(*kmsg.DescribeConfigsRequest).Resources[0]
			resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: code, Configs: []kmsg.DescribeConfigsResponseResourceConfig{
				{Name: "offsets.retention.minutes", Value: new("20")}, {Name: "transaction.max.timeout.ms", Value: new("20")},
				{Name: "group.min.session.timeout.ms", Value: new("20")}, {Name: "group.max.size", Value: new("2147483647")},
				{Name: "auto.create.topics.enable", Value: new("true")},
			}}}
			return resp, nil, resource.ResourceType == kmsg.ConfigResourceTypeBroker
		})
		f.equal("[settings warning auto.create.topics.enable settings warning group.min.session.timeout.ms settings warning offsets.retention.minutes]",
			f.advised("source's brokers", "mail"))
		code = kerr.ClusterAuthorizationFailed.Code
		f.equal("[settings warning *]", f.advised("limits of the source's brokers", "mail"))
	})
}

func TestCheckPointsOutSchemas(t *testing.T) {
	run(t, func(f *fixture) {
		f.equal("[]", f.advised("schema registry", "mail"))
		_, err := f.admin.CreateTopic(f.Context(), 1, 1, nil, schemasTopic)
		f.must(err)
		f.equal("[topics warning _schemas] []", f.advised("schema registry", "mail"), f.advised("schema registry", ".*"))
		f.do(migrate.Start, schemasTopic)
		f.equal("[]", f.advised("schema registry", "mail"))
	})
}

func TestCheckReportsSchemaIDsThatAreTaken(t *testing.T) {
	run(t, func(f *fixture) {
		f.must(f.client.ProduceSync(f.Context(),
			&kgo.Record{Topic: "other", Key: []byte{0, 0, 0, 0, 2, 9}, Value: []byte{0, 0, 0, 0, 1}},
			&kgo.Record{Topic: "mail2", Key: []byte{1, 0, 0, 0, 1}, Value: []byte{0, 0, 0, 0, 3}}).FirstErr())
		f.equal("[]", f.advised("schema", ".*"))
		_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: schemasTopic, Partitions: 1, ReplicationFactor: 1}, false)
		f.must(err)
		f.equal("[records warning other] [records warning other]", f.advised("schema", ".*"), f.advised("has (1, 2)", ".*"))
		f.must(f.source.CreateTopic(schemasTopic, 1, nil))
		f.equal("[topics warning _schemas] []", f.advised("its own schemas", "mail"), f.advised("move it before", "mail"))
		f.with(func() {
			f.onCall = func(name string) error { return map[string]error{"HasSchema": errInjected}[name] }
		})
		f.equal("[records warning *]", f.advised("failed to check whether this cluster's registry", "other"))
	})
}

func TestCheckReportsOpenTransaction(t *testing.T) {
	run(t, func(f *fixture) {
		producer := f.newClient(kgo.TransactionalID("t"))
		f.must(producer.BeginTransaction())
		f.produce(producer, 1)
		f.equal("[records pending mail]", f.advised("holds back partition 0 at offset 10 of 11", "mail.*"))
		f.must(producer.EndTransaction(f.Context(), kgo.TryCommit))
		f.equal("[]", f.advised("holds back", "mail.*"))
	})
}

func TestCheckReportsBusyPartition(t *testing.T) {
	run(t, func(f *fixture) {
		f.pass(time.Minute)
		plain := f.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		f.must(plain.ProduceSync(f.Context(), &kgo.Record{Topic: "other", Value: make([]byte, 900_000)}).FirstErr())
		f.latency = time.Second // 82 kB/s
		f.equal("[records warning other]", f.advised("batch.size", ".*"))
		f.pass(time.Minute)
		f.equal("[]", f.advised("batch.size", ".*"))
	})
}

func TestCheckReportsExpandingBatch(t *testing.T) {
	// The first use creates the zstd decoder of the process. If a bubble created its channel, no other could use it.
	if _, err := batch.Decompress(batch.CodecZstd, nil, []byte("no frame"), 1); err == nil {
		t.Fatal("invalid data was decompressed")
	}
	run(t, func(f *fixture) {
		// This avoids a lookup by time, for which kfake would create a zstd decoder whose finalizer breaks synctest.
		forever := []kadm.AlterConfig{{Name: retentionMillis, Value: new("-1")}}
		_, err := f.admin.AlterTopicConfigs(f.Context(), forever, "mail", "other")
		f.must(err)
		packer := f.newClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(80<<20))
		f.must(packer.ProduceSync(f.Context(), &kgo.Record{Topic: "mail", Value: make([]byte, 2<<20)}).FirstErr())
		f.must(packer.ProduceSync(f.Context(), &kgo.Record{Topic: "other", Value: make([]byte, 65<<20)}).FirstErr())
		f.equal("[records warning other]", f.advised("decompresses to 68157", ".*"))
		_, err = f.admin.AlterTopicConfigs(f.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("70000000")}}, "other")
		f.must(err)
		f.equal("[]", f.advised("decompresses", ".*"))
	})
}

func TestCheckNotesOldClients(t *testing.T) {
	for oldestFetch, want := range map[int16]string{0: "[settings note *]", 4: "[]"} {
		run(t, func(f *fixture) {
			f.source = f.newSource(2, kfake.SeedTopics(1, "mail"))
			versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(f.Context(), f.newClient())
			f.must(err)
			for i, k := range versions.ApiKeys {
				if k.ApiKey == kmsg.Fetch.Int16() {
					versions.ApiKeys[i].MinVersion = oldestFetch
				}
			}
			f.source.ControlKey(kmsg.ApiVersions.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				f.source.KeepControl()
				resp := *versions
				resp.Version = req.GetVersion()
				return &resp, nil, true
			})
			f.equal(want, f.advised("DeprecatedRequestsPerSec", "mail"))
		})
	}
}

func TestCheckNotesWhatOldKafkaLacks(t *testing.T) {
	run(t, func(f *fixture) {
		f.equal("[]", f.advised("before 2.5", "mail"))
		f.source = f.newSource(2, kfake.SeedTopics(1, "mail"), kfake.MaxVersions(kversion.V2_3_0()))
		f.equal("[topics note *] [offsets note *]", f.advised("without ids", "mail"), f.advised("before 2.5", "mail"))
	})
	for version, old := range map[string]bool{"0.10.2-IV0": true, "0.9.0": true, "0.11.0-IV2": false, "2.3-IV1": false} {
		if oldFormat.MatchString(version) != old {
			t.Errorf("%s: want old = %v", version, old)
		}
	}
}
