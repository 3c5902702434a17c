package manager

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func (f *fixture) setDefault(key, value string) {
	change := catalog.ResourceChange{Type: catalog.ResourceBroker, Changes: []catalog.ConfigChange{{Name: key, Op: catalog.OpSet, Value: &value}}}
	f.must(f.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{change}, false)[0])
}

// holdSource makes the source report catalog.HoldKey, as set in the given way.
func (f *fixture) holdSource(how kmsg.ConfigSource) {
	f.source.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.source.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: catalog.HoldKey, Value: new("true"), Source: how},
		}}}
		asked := r.(*kmsg.DescribeConfigsRequest).Resources[0].ConfigNames
		return resp, nil, len(asked) == 1 && asked[0] == catalog.HoldKey
	})
}

func TestHeldSource(t *testing.T) {
	for name, c := range map[string]struct {
		hold        kmsg.ConfigSource
		copiedOnce  bool
		ownDefault  string
		wantRestore bool
		wantMillis  string
	}{
		"a backup from before a switch": {kmsg.ConfigSourceStaticBrokerConfig, true, "-1", true, "-1"},
		"an unknown backup":             {kmsg.ConfigSourceStaticBrokerConfig, false, "-1", false, "-1"},
		"a move to a shorter default":   {kmsg.ConfigSourceStaticBrokerConfig, false, "1000", false, "604800000"},
		"a move with a requested hold":  {kmsg.ConfigSourceDynamicDefaultBrokerConfig, true, "-1", false, "604800000"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.setDefault("log.retention.ms", c.ownDefault)
				if c.copiedOnce { // This catalog never purges a deleted topic, so another name has used the id.
					used := catalog.ImportedTopic{Name: "used", Partitions: 1, ID: f.source.TopicInfo("mail").TopicID, Import: catalog.Import{
						EpochBase: migrate.EpochMargin, ReadOnly: true, Record: encode(migrate.Record{State: migrate.Stopped, Source: "s"}),
					}}
					f.must(f.catalog.BeginImport([]catalog.ImportedTopic{used}, catalog.Entry{Key: "s", Value: encode(migrate.Source{})}))
				}
				f.holdSource(c.hold)
				row := f.do(migrate.Start, "mail").Topics[0]
				f.equal(fmt.Sprint(c.hold == kmsg.ConfigSourceStaticBrokerConfig && !c.wantRestore), row.MaybeBackup)
				f.pass(2 * followPauseMin)
				copied := f.manager.copies()[0]
				f.equal(fmt.Sprint(c.wantRestore, c.wantRestore, " ", c.wantMillis),
					row.Backup, copied.NoACLs, f.catalog.TopicValue(retentionMillis, copied.Overrides()))
			})
		})
	}
}

// A copy gets a new id if its source has been imported or restored before. A later restore from a backup of that source
// must not be taken for a repeated start of the move, which succeeds without copying anything.
func TestBackupIsRecognizedByCopyWithAnotherID(t *testing.T) {
	run(t, func(f *fixture) {
		metadata, err := f.admin.Metadata(f.Context())
		f.must(err)
		id := f.source.TopicInfo("mail").TopicID
		record := migrate.Record{State: migrate.Finished, Source: "s", SourceTopicID: hex.EncodeToString(id[:])}
		moved := catalog.ImportedTopic{
			Name:       "mail",
			Partitions: 1,
			Import:     catalog.Import{EpochBase: 2 * migrate.EpochMargin, Record: encode(record)},
		}
		source := catalog.Entry{Key: "s", Value: encode(migrate.Source{ClusterID: metadata.Cluster})}
		f.must(f.catalog.BeginImport([]catalog.ImportedTopic{moved}, source))
		f.holdSource(kmsg.ConfigSourceStaticBrokerConfig)

		row := f.send(f.request(migrate.Start, "mail"), time.Minute).Topics[0]
		f.equal("blocked true "+existsBesideBackup, row.State, row.Backup, row.Problem)
	})
}

func TestStandbyIsRecognized(t *testing.T) {
	for name, own := range map[string]bool{"of this cluster": true, "of another": false} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				row := migrate.Topic{Name: "mail", State: migrate.Stopped, SourceCluster: "another"}
				if own {
					row.SourceCluster = f.catalog.ClusterID()
				}
				f.source.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
					f.source.KeepControl()
					resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
					content, err := json.Marshal(migrate.Response{Topics: []migrate.Topic{row}})
					resp.UnknownTags.Set(migrate.Tag, content)
					return resp, err, true
				})
				l := &link{survey: survey.New(f.client), ownID: f.catalog.ClusterID()}
				standby, err := l.detectOwnStandby(f.Context(), []string{"mail"}, map[string]survey.Topic{"mail": {HighestEpoch: migrate.EpochMargin}})
				f.equal(fmt.Sprint(own, " <nil>"), standby, err)
			})
		})
	}
}

func TestEveryCopyWarnsOfRetention(t *testing.T) {
	for key, value := range map[string]string{retentionMillis: "60000", retentionBytes: "10"} {
		t.Run(key, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.pass(2 * time.Minute)
				if warnings := fmt.Sprint(f.do(migrate.Check, "mail").Warnings); strings.Contains(warnings, "retention.") {
					f.Errorf("the records are within the limits, but the warnings are %s", warnings)
				}
				f.source.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
					f.source.KeepControl() // With a real setting, kfake would delete the records.
					resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
					resp.Resources = []kmsg.DescribeConfigsResponseResource{{
						ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "mail",
						Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig}},
					}}
					return resp, nil, r.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceType == kmsg.ConfigResourceTypeTopic
				})
				want := "mail: with " + key + "=" + value + ", this cluster may delete"
				for _, op := range []migrate.Operation{migrate.Check, migrate.Start, migrate.Status} {
					f.has(f.do(op, "mail").Differences, want)
				}
				f.with(func() { f.onReport = func(_ string, p *migrate.Progress) { p.Oldest, p.Size = 1, 11 } })
				f.setOutage("refused")
				f.has(f.succeed(f.force("mail"), time.Minute).Differences, want)
			})
		})
	}
}

func TestOpenTransactionDoesNotBlockRestore(t *testing.T) {
	runRestore(t, func(f *fixture) {
		producer := f.newClient(kgo.TransactionalID("t"), kgo.TransactionTimeout(10*time.Minute))
		f.must(producer.BeginTransaction())
		f.produce(producer, 2)
		f.produce(f.client, 3)
		f.with(func() {
			f.onReport = func(_ string, p *migrate.Progress) { p.End, p.SourceStable = p.SourceEnd, p.SourceEnd }
		})
		f.has(f.do(migrate.Start, "mail").Warnings, "finish aborts it here")
		f.succeed(f.request(migrate.Finish, "mail"), time.Minute)
		f.equal("15 false", f.manager.copies()[0].CopiedEnd, f.manager.copies()[0].Forced)
	})
}

func TestOnlyWholeStandbyGetsAdviceForSwitch(t *testing.T) {
	run(t, func(f *fixture) {
		f.settings = map[string]string{autoCreate: "false"}
		f.stop()
		f.open()
		_, err := f.admin.AlterBrokerConfigs(f.Context(), []kadm.AlterConfig{{Name: autoCreate, Value: new("true")}})
		f.must(err)
		r := f.request(migrate.Start, "mail.*")
		r.Standby = new(true)
		if text := fmt.Sprint(f.succeed(r, time.Minute).Warnings, f.do(migrate.Status).Warnings); strings.Contains(text, autoCreate) {
			f.Errorf("a standby warns of the setting that it needs: %s", text)
		}
		single := f.succeed(f.force("mail2"), time.Minute)
		f.equal("true []", single.SourceInUse, single.CloseSource)
		rest := f.succeed(f.force("mail.*"), time.Minute)
		f.equal("false", rest.SourceInUse)
		f.has(rest.CloseSource, "--topic=mail")
		f.has(rest.Warnings, autoCreate)
	})
}

func TestStandbyWarnsOfEqualRetentionOnlyAtFinish(t *testing.T) {
	run(t, func(f *fixture) {
		short := []kadm.AlterConfig{{Name: retentionMillis, Value: new("60000")}}
		_, err := f.admin.AlterTopicConfigs(f.Context(), short, "mail")
		f.must(err)
		f.startStandby("mail")
		f.pass(2 * time.Minute)
		f.equal("false", strings.Contains(fmt.Sprint(f.do(migrate.Status, "mail").Differences), retentionMillis))
		f.has(f.succeed(f.request(migrate.Finish, "mail"), time.Minute).Differences, "retention.ms=60000")
	})
}
