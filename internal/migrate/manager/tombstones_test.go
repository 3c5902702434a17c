package manager

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func (f *fixture) createCompacted(topic string, retention time.Duration) {
	millis := strconv.FormatInt(retention.Milliseconds(), 10)
	f.must(f.source.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": millis}))
}

// rewriteAsVersion06 drops the fields of all records that version 0.6 does not know, and restarts the manager.
func (f *fixture) rewriteAsVersion06() {
	changes := map[topicID]catalog.Import{}
	for _, c := range f.manager.copies() {
		var fields map[string]json.RawMessage
		f.must(json.Unmarshal([]byte(c.Import.Record), &fields))
		for _, name := range []string{
			"unrestored", "missed_tombstones", "former_retention_ms", "retention_raised", "tombstones_checked", "tombstones_safe",
		} {
			delete(fields, name)
		}
		changes[c.ID] = catalog.Import{EpochBase: c.Import.EpochBase, ReadOnly: true, Record: encode(fields)}
	}
	f.must(f.catalog.SetImports(changes))
	f.crash()
}

func (f *fixture) startAccepting(topics ...string) {
	r := f.request(migrate.Start, topics...)
	r.Accept = []migrate.Kind{migrate.OfRecords}
	f.succeed(r, time.Minute)
}

func TestMoveReportsMissedTombstones(t *testing.T) {
	run(t, func(f *fixture) {
		f.do(migrate.Start, "mail")
		f.with(func() { f.onReport = func(_ string, p *migrate.Progress) { p.MissedTombstones = true } })
		f.pass(2 * copyingInterval)
		f.with(func() { f.onReport = nil })
		f.crash()
		f.startAccepting("mail") // That accepts only a missing check, and no verdict.
		f.has(f.do(migrate.Status).Differences, missedTombstones, copyAgain)
		f.has(f.send(f.request(migrate.Finish, "mail"), time.Minute).Error, missedTombstones, "--accept records")
		f.succeed(f.accepting(migrate.OfRecords), time.Minute)
		f.equal("[finished]", f.states())
	})
}

func TestMoveStoresFormerRetention(t *testing.T) {
	run(t, func(f *fixture) {
		f.createCompacted("keys", time.Minute)
		f.do(migrate.Start, "keys")
		raise := []kadm.AlterConfig{{Name: "delete.retention.ms", Value: new("90000")}}
		_, err := f.admin.AlterTopicConfigs(f.Context(), raise, "keys")
		f.must(err)
		f.pass(time.Minute)
		if former := f.manager.copies()[0].FormerRetentionMillis; former != 60000 {
			f.Fatalf("the former retention is %d, want 60000", former)
		}
	})
}

// Until the stored safe time has passed the change, a restart is measured against the former value.
func TestSafeTimeIsStoredSoonAfterRetentionWasRaised(t *testing.T) {
	for _, former := range []time.Duration{5 * time.Second, time.Minute} {
		run(t, func(f *fixture) {
			f.createCompacted("keys", former)
			f.do(migrate.Start, "keys")
			f.pass(time.Second)
			raise := []kadm.AlterConfig{{Name: "delete.retention.ms", Value: new("86400000")}}
			_, err := f.admin.AlterTopicConfigs(f.Context(), raise, "keys")
			f.must(err)
			f.pass(twoRounds + restartTime)
			c := f.manager.copies()[0]
			stored := later(c.TombstonesSafe, c.CompleteUntil)
			if c.RetentionRaised.IsZero() || c.RetentionRaised.After(stored) {
				f.Fatalf("raised from %v at %v, but safe only until %v", former, c.RetentionRaised, stored)
			}
			f.pass(time.Minute)
			f.equal("true", f.manager.copies()[0].TombstonesSafe.Equal(c.TombstonesSafe))
		})
	}
}

func TestStandbyOfVersion06IsUnverified(t *testing.T) {
	run(t, func(f *fixture) {
		f.createCompacted("keys", time.Hour)
		f.startStandby("keys", "mail")
		f.pass(2 * followPauseMin)
		f.complete()
		f.rewriteAsVersion06()
		f.pass(2 * storeInterval) // This version's own writes must not verify the copy.
		f.startStandby("keys", "mail")
		f.has(f.localStatus().Warnings, "the copy is unverified")
		f.equal("1", len(f.incomplete(uncheckedTombstones, copyAgain, acceptUnchecked).Omissions))
		f.has(f.send(f.request(migrate.Finish, "keys", "mail"), time.Minute).Error, uncheckedTombstones)
		f.startAccepting("keys", "mail")
		f.crash()
		f.pass(2 * followPauseMin)
		f.complete()
	})
}

func TestMoveOfVersion06IsUnverified(t *testing.T) {
	run(t, func(f *fixture) {
		f.createCompacted("keys", time.Hour)
		f.do(migrate.Start, "keys")
		f.rewriteAsVersion06()
		f.has(f.send(f.request(migrate.Finish, "keys"), time.Minute).Error, uncheckedTombstones, "--accept records")
		f.startAccepting("keys")
		f.do(migrate.Finish, "keys")
		f.equal("[finished]", f.states())
	})
}

// A crash can come at any time, so the stored time must always leave room for a restart.
func TestStoredSafeTimeLeavesRoomForRestart(t *testing.T) {
	for _, retention := range []time.Duration{15 * time.Second, time.Minute, 5 * time.Minute} {
		run(t, func(f *fixture) {
			f.createCompacted("keys", retention)
			f.with(func() {
				f.onReport = func(_ string, p *migrate.Progress) {
					p.SourceEnd = p.End + 1 // An open transaction holds CompleteUntil back.
					p.TombstonesSafe = time.Now()
				}
			})
			f.do(migrate.Start, "keys")
			for range 400 {
				f.pass(time.Second)
				c := f.manager.copies()[0]
				if age := time.Since(later(c.TombstonesSafe, c.Started)); age+restartTime >= retention {
					f.Fatalf("a restart would count as missed tombstones: the safe time is %v old, of %v", age, retention)
				}
			}
		})
	}
}
