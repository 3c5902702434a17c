package manager

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// newTwin returns a cluster with the id of the target and the topics mail and other. Its controller reports instance.
func (f *fixture) newTwin(port int, instance string) *kfake.Cluster {
	c := f.newSource(port, kfake.ClusterID(f.catalog.ClusterID()), kfake.SeedTopics(1, "mail", "other"))
	c.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if len(req.(*kmsg.IncrementalAlterConfigsRequest).Resources) > 0 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		content, err := json.Marshal(migrate.Response{Instance: instance})
		resp.UnknownTags.Set(migrate.Tag, content)
		return resp, err, true
	})
	return c
}

// runRestore is like run, with a backup of the target as the source.
func runRestore(t *testing.T, test func(*fixture)) {
	run(t, func(f *fixture) {
		f.source = f.newTwin(2, "backup")
		f.client = f.newClient()
		f.admin = kadm.NewClient(f.client)
		f.produce(f.client, 10)
		test(f)
	})
}

func TestClusterDoesNotCopyFromItself(t *testing.T) {
	for name, c := range map[string]struct {
		instances []string // behind the addresses of the source; "down" does not listen
		want      string
	}{
		"its own address":             {[]string{ownInstance}, "the source is this very cluster"},
		"its address after a backup":  {[]string{"backup", ownInstance}, "the source is this very cluster"},
		"a version without the value": {[]string{""}, "cannot show that it is not this very cluster"},
		"an address that fails":       {[]string{"backup", "down"}, "no listener on port 3"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				r := f.request(migrate.Start, "mail")
				r.Source.Brokers = nil
				for i, instance := range c.instances {
					twin := f.newTwin(2+i, instance)
					if r.Source.Brokers = append(r.Source.Brokers, twin.ListenAddrs()...); instance == "down" {
						twin.Close()
					}
				}
				f.has(f.send(r, time.Minute).Error, c.want)
				f.equal("[]", f.states())
			})
		})
	}
}

func TestRestoreCopiesOnlyTheTopicAndItsOffsets(t *testing.T) {
	runRestore(t, func(f *fixture) {
		s := secure(f, onMail("revoked", kmsg.ACLPermissionTypeAllow))
		f.commit("g", "mail", 4)
		f.commit("g", "other", 0)
		for _, change := range []func(*migrate.Request){
			func(r *migrate.Request) { r.ACLs = new(true) },
			func(r *migrate.Request) { r.Quotas = new(true) },
			func(r *migrate.Request) { r.Standby = new(true) },
		} {
			r := f.request(migrate.Start, "mail")
			change(&r)
			f.has(f.send(r, time.Minute).Error, "never copied")
		}
		started := f.do(migrate.Start, "mail")
		f.has(started.Differences, "erased after the backup", "does not hold removal")
		finished := f.succeed(f.request(migrate.Finish, ".*"), time.Minute)
		f.equal("true map[g mail:4] [] [] []", finished.Topics[0].Backup, f.committed(), s.topicsSeen, started.Together, finished.CloseSource)
		if text := fmt.Sprint(started, finished); strings.Contains(text, "other") || strings.Contains(text, "user add") {
			f.Errorf("the restore advises to bring back more: %s", text)
		}
		restored := f.manager.copies()[0]
		f.equal("false true true", restored.ID == f.source.TopicInfo("mail").TopicID, restored.NoACLs, restored.NoQuotas)
		f.source.Close()
		f.equal("[]", f.do(migrate.Status).Warnings)
	})
}

func TestRestoreKeepsTheDefaultsOfThisCluster(t *testing.T) {
	runRestore(t, func(f *fixture) {
		f.setDefault("log.retention.ms", "-1")
		f.do(migrate.Start, "mail")
		f.pass(2 * followPauseMin)
		f.equal("-1", f.catalog.TopicValue("retention.ms", f.manager.copies()[0].Overrides()))
	})
}

func TestRestoreWarnsOfRetention(t *testing.T) {
	runRestore(t, func(f *fixture) {
		_, err := f.admin.AlterTopicConfigs(f.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("60000")}}, "mail")
		f.must(err)
		if warnings := fmt.Sprint(f.do(migrate.Check, "mail").Warnings); strings.Contains(warnings, "retention.ms") {
			f.Errorf("no record is old yet, but the warnings are %s", warnings)
		}
		f.pass(2 * time.Minute)
		f.produce(f.client, 3)
		f.has(f.do(migrate.Check, "mail").Warnings, "may delete the oldest 10 offsets")
	})
}

func TestRestoreSparesRecreatedTopic(t *testing.T) {
	runRestore(t, func(f *fixture) {
		_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: "mail", Partitions: 3, ReplicationFactor: 1}, false)
		f.must(err)
		recreated, _ := f.catalog.Topic("mail")
		f.commit("g", "mail", 0)
		r := f.request(migrate.Start, "mail")
		f.has(f.send(r, time.Minute).Error, migrate.Exists, "under another name")
		r.As, r.Topics = "old", []string{".*"}
		f.has(f.send(r, time.Minute).Error, "only one topic")
		r.Topics = []string{"mail"}
		row := f.succeed(r, time.Minute).Topics[0]
		f.pass(2 * followPauseMin)
		now, _ := f.catalog.Topic("mail")
		f.equal("old mail map[g old:0] true", row.Name, row.SourceName, f.committed(), now.ID == recreated.ID)
		r.Topics = []string{"other"}
		f.has(f.send(r, time.Minute).Error, "a copy from another source")
	})
}

func TestOnlyBackupIsRenamed(t *testing.T) {
	run(t, func(f *fixture) {
		r := f.request(migrate.Start, "mail")
		r.As = "old"
		f.has(f.send(r, time.Minute).Error, "only a topic from a backup")
	})
}

func TestRestoreWaitsForSubscribedGroup(t *testing.T) {
	runRestore(t, func(f *fixture) {
		f.commit("joined", "mail", 4)
		f.has(f.send(f.request(migrate.Start, "mail"), time.Minute).Error, "nothing was started", "group joined")
		f.failCalls("Groups")
		f.has(f.send(f.request(migrate.Start, "other"), time.Minute).Error, "failed to check whether groups")
		f.failCalls("")
		f.equal("[]", f.states())
		r := f.request(migrate.Start, "mail")
		r.Groups = []string{"g"}
		f.succeed(r, time.Minute)
	})
}

func TestRestoreWaitsForHandover(t *testing.T) {
	runRestore(t, func(f *fixture) {
		served := time.Now().Add(5 * time.Second)
		f.with(func() {
			f.onCall = func(string) error {
				if time.Now().Before(served) {
					return errors.New("no broker is known to serve the volume")
				}
				return nil
			}
		})
		f.succeed(f.request(migrate.Start, "mail"), time.Minute)
	})
}
