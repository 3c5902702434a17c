package manager

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// startNearRestore starts a standby whose copy of mail takes three changes of leaders for a restore.
func (f *fixture) startNearRestore() {
	f.commit("billing", "mail2", 0)
	f.startStandby("mail2")
	like := f.manager.copies()[0]
	topics, err := f.admin.ListTopics(f.Context(), "mail")
	f.must(err)
	record := like.Record
	record.SourceTopicID = ""
	topic := catalog.ImportedTopic{Name: "mail", Partitions: 2}
	topic.Import = catalog.Import{EpochBase: topics["mail"].Partitions[0].LeaderEpoch + 3, ReadOnly: true}
	f.must(f.manager.createLocked([]candidate{{topic, record}}, like.Source, f.manager.sources()[like.Source]))
	f.commit("billing", "mail", 8)
	f.source.ShufflePartitionLeaders() // an ordinary restart
	f.pass(time.Minute)
	f.equal("[copying copying] 8", f.states(), f.committed()["billing mail"])
}

func (f *fixture) restoreSource() {
	f.commit("billing", "mail", 2)
	f.source.ShufflePartitionLeaders()
	f.source.ShufflePartitionLeaders()
}

func TestRestoredSourceIsNotFollowed(t *testing.T) {
	for name, notice := range map[string]func(*fixture){
		"round":  func(f *fixture) { f.restoreSource(); f.pass(time.Minute) },
		"status": func(f *fixture) { f.restoreSource(); f.has(f.do(migrate.Status, "mail2").Differences, "only copy") },
		"finish": func(f *fixture) {
			f.restoreSource()
			f.has(f.send(f.request(migrate.Finish, "mail2"), time.Minute).Error, "only copy")
		},
		"volume": func(f *fixture) {
			f.with(func() {
				f.onReport = func(_ string, p *migrate.Progress) {
					p.Diverged, p.Problem = p.Partition == 1, "partition 1: "+migrate.SourceRestored
				}
			})
			f.pass(2 * copyingInterval)
			f.restoreSource()
		},
		"code in other words": func(f *fixture) {
			f.with(func() {
				f.onReport = func(_ string, p *migrate.Progress) {
					p.Diverged, p.Code, p.Problem = true, migrate.CodeRestored, "other words"
				}
			})
			f.pass(2 * copyingInterval)
			f.restoreSource()
		},
		"after the check": func(f *fixture) {
			ctx, cancel := context.WithCancel(f.Context())
			defer cancel()
			m, cs := f.manager, f.manager.copies()
			l, err := m.connect(ctx, m.sources()[cs[0].Source])
			f.must(err)
			l.followed = cs
			f.must(m.readSource(ctx, l).refusal())
			f.restoreSource()
			_, err = m.followTopics(ctx, l, cs)
			f.equal("true true", errors.Is(err, errRestored), errors.Is(m.refreshOffsets(ctx, l, cs).err, errRestored))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.startNearRestore()
				notice(f)
				f.equal("[stopped stopped]", f.states())
				f.crash()
				f.pass(time.Minute)
				f.has(f.succeed(f.force("mail.*"), time.Minute).Warnings, "only copy")
				f.equal("8", f.committed()["billing mail"])
				f.has(f.mail().Problem, "had stopped")
			})
		})
	}
}

func TestStoppedCopyWithMissedTombstonesGetsNoAdviceToDelete(t *testing.T) {
	c := topicCopy{&catalog.Topic{Name: "keys"}, migrate.Record{State: migrate.Stopped, MissedTombstones: true}}
	if found := new(Manager).recordOmissions(c); len(found) != 2 || found[1].Reason != missedTombstones {
		t.Fatal(found)
	}
}

func TestMissedTombstonesOutliveRestartAndSource(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.with(func() { f.onReport = func(_ string, p *migrate.Progress) { p.MissedTombstones = true } })
		f.pass(2 * copyingInterval)
		f.with(func() { f.onReport = nil })
		f.crash()
		f.has(f.send(f.request(migrate.Finish, "mail"), time.Minute).Error, "missed tombstones", "--accept records")
		f.equal("[copying]", f.states())
		f.setOutage("refused")
		f.has(f.succeed(f.force("mail"), time.Minute).Warnings, "missed tombstones")
	})
}

func TestStandbyStoresFactsAboutTombstones(t *testing.T) {
	run(t, func(f *fixture) {
		configs := map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "60000"}
		f.must(f.source.CreateTopic("keys", 1, configs))
		f.startStandby("keys")
		f.pass(2 * storeInterval)
		f.equal("true", time.Since(f.manager.copies()[0].CompleteUntil) < storeInterval+time.Minute)
		raise := []kadm.AlterConfig{{Name: "delete.retention.ms", Value: new("90000")}}
		_, err := f.admin.AlterTopicConfigs(f.Context(), raise, "keys")
		f.must(err)
		f.pass(time.Minute)
		c := f.manager.copies()[0]
		f.equal("60000 false 90000", c.FormerRetentionMillis, c.RetentionRaised.IsZero(), c.Overrides()["delete.retention.ms"])
	})
}

func TestRecordWithoutCodeIsOfRestoredSource(t *testing.T) {
	stored := encode(migrate.Record{State: migrate.Stopped, Problem: migrate.SourceRestored})
	if !decode(&catalog.Topic{Import: catalog.Import{Record: stored}}).isOfRestored() {
		t.Fatal("a copy that an earlier version has stopped is not recognized")
	}
}
