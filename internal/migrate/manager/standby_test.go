package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
	"ottla/internal/storage/catalog"
)

func (f *fixture) startStandby(topics ...string) {
	r := f.request(migrate.Start, topics...)
	r.Standby = new(true)
	f.succeed(r, time.Minute)
}

// omissions returns the series of that metric, after the next round of the follower.
func (f *fixture) omissions() (series []string) {
	f.pass(2 * followPauseMin)
	for line := range strings.Lines(f.scrape()) {
		if rest, found := strings.CutPrefix(line, "ottla_migration_omissions"); found {
			series = append(series, strings.TrimSpace(rest))
		}
	}
	return series
}

func TestStandbyAddsNewTopics(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.crash()
		_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: "mail3", Partitions: 1, ReplicationFactor: 1}, false)
		f.must(err)
		for _, name := range []string{"mail3", "mail4", "unselected"} {
			f.must(f.source.CreateTopic(name, 1, nil))
		}
		f.equal(`[{kind="topics"} 1] [mail mail2 mail4]`, f.omissions(), f.manager.copies().standbys().names())
		f.has(f.succeed(migrate.Request{ID: "1", Operation: migrate.Status, Local: true}, 0).Warnings, "mail3: "+migrate.Exists)

		f.setOutage("refused")
		f.has(f.succeed(f.force(".*"), time.Minute).Warnings, "never copied: mail3")
		f.setOutage("")
		f.must(f.source.CreateTopic("mail5", 1, nil))
		f.equal("[] [finished finished finished]", f.omissions(), f.states())
	})
}

func TestStandbyKeepsPatternOfDeletedTopic(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail", "other.*")
		f.must(f.source.DeleteTopic("other"))
		f.must(f.catalog.DeleteTopic("other"))
		f.must(f.source.CreateTopic("other2", 1, nil))
		f.equal("[] [mail other2]", f.omissions(), f.manager.copies().standbys().names())
	})
}

func TestStandbyWithTooManyPatternsKeepsThoseOfEachTopic(t *testing.T) {
	ps, err := compile([]string{strings.Repeat("x", storedPatternsMax), "mail"})
	f := &fixture{T: t}
	f.must(err)
	var r migrate.Record
	noteStart(&r, "mail", ps, migrate.Selection{Standby: true})
	f.equal(ps[1].String(), r.Patterns)
}

func TestStandbyCountsUnreadSettings(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "mail", Err: kerr.TopicAuthorizationFailed, Count: -1})
		f.equal(`[{kind="settings"} 1]`, f.omissions())
	})
}

func TestStandbyIsNotCompleteWithoutAnAddedPartition(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.pass(2*followPauseMin + time.Millisecond)
		added := time.Now()
		_, err := f.admin.CreatePartitions(f.Context(), 1, "mail")
		f.must(err)
		f.pass(followPauseMin - time.Second/2)
		f.setOutage("refused")
		row := f.succeed(f.force("mail"), time.Minute).Topics[0]
		if row.Partitions != 2 || row.CompleteUntil.IsZero() || row.CompleteUntil.After(added) {
			f.Errorf("%d partitions are complete until %v; want 2, and a time before the third was added at %v", row.Partitions, row.CompleteUntil, added)
		}
	})
}

func TestFinishReportsTopicThatStandbyHasAdded(t *testing.T) {
	run(t, func(f *fixture) {
		f.with(func() { f.limit = 6 })
		f.startStandby("mail.*")
		finish := f.request(migrate.Finish, "mail.*")
		f.send(finish, time.Second)
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.send(finish, 2*followPauseMin)
		f.with(func() { f.limit = 10 })
		f.has(f.send(finish, time.Minute).Error, "has added mail3")
		f.succeed(finish, time.Minute)
		f.equal("[finished finished finished]", f.states())
	})
}

func TestOrdinaryCopyCountsNewTopics(t *testing.T) {
	run(t, func(f *fixture) {
		f.do(migrate.Start, "mail.*")
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.pass(followPauseMax)
		f.equal(`[{kind="topics"} 1] [mail mail2]`, f.omissions(), f.manager.copies().names())
	})
}

func TestStandbyFollowsAccess(t *testing.T) {
	run(t, func(f *fixture) {
		revoked, granted := onMail("eve", kmsg.ACLPermissionTypeAllow), onMail("bob", kmsg.ACLPermissionTypeAllow)
		s := secure(f, revoked)
		f.startStandby("mail")
		f.with(func() { s.there = []acl.Rule{granted} })
		f.equal(fmt.Sprint("[] ", []acl.Rule{granted}), f.omissions(), s.here.Find(&acl.Filter{}))
		f.with(func() { s.code = kerr.ClusterAuthorizationFailed.Code })
		f.equal(fmt.Sprint(`[{kind="access"} 1] `, []acl.Rule{granted}), f.omissions(), s.here.Find(&acl.Filter{}))
	})
}

func TestStandbyFollowsAccessOfStoppedCopy(t *testing.T) {
	run(t, func(f *fixture) {
		revoked, granted := onMail("eve", kmsg.ACLPermissionTypeAllow), onMail("bob", kmsg.ACLPermissionTypeAllow)
		s := secure(f, revoked)
		f.startStandby("mail", "other") // The second shows that the source has not lost its data.
		f.recreate("mail")
		f.pass(twoRounds)
		f.with(func() { s.there = []acl.Rule{granted} })
		f.pass(twoRounds)
		f.equal(fmt.Sprint("[stopped copying] ", []acl.Rule{granted}), f.states(), s.here.Find(&acl.Filter{}))
	})
}

func TestAccessIsNotVerifiedBesideAnOpenedCopy(t *testing.T) {
	run(t, func(f *fixture) {
		revoked := onMail("eve", kmsg.ACLPermissionTypeAllow)
		s := secure(f, revoked)
		f.startStandby(".*")
		f.pass(twoRounds)
		f.succeed(f.force("mail"), time.Minute)
		at := time.Now()
		f.with(func() { s.there = nil })
		f.pass(twoRounds)
		verified := f.localStatus().Standbys[0].Verified
		f.equal("true false", s.here.Has(revoked), verified[migrate.OfAccess].After(at))
		f.equal("true", verified[migrate.OfQuotas].After(at))
	})
}

func TestStandbyListsRulesThatOnlyOneSideHas(t *testing.T) {
	run(t, func(f *fixture) {
		removed, own := onMail("bob", kmsg.ACLPermissionTypeAllow), onMail("ops", kmsg.ACLPermissionTypeAllow)
		s := secure(f, removed)
		f.startStandby("mail")
		f.equal("[]", f.omissions())
		f.must(f.manager.opts.Access.StoreACLs([]acl.Rule{own}, []acl.Rule{removed}, nil))
		f.equal(`[{kind="access"} 1] false`, f.omissions(), s.here.Has(removed))
		onlyHere := f.incomplete("was removed on this cluster", "make both clusters equal").OnlyHere
		f.equal(fmt.Sprint([]migrate.Item{{Kind: "acl", Name: own.String(), Reason: "the source does not have it"}}), onlyHere)
	})
}

func TestStandbyCountsStaleOffsets(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 1)
		f.startStandby("mail")
		f.equal("[]", f.omissions())
		f.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetFetch}, Err: kerr.GroupAuthorizationFailed, Count: -1})
		f.equal(`[{kind="offsets"} 1]`, f.omissions())
	})
}

// gauge returns the value of a metric for the topic mail.
func (f *fixture) gauge(name string) (value float64) {
	f.Helper()
	_, rest, _ := strings.Cut(f.scrape(), "ottla_migration_"+name+`{topic="mail"} `)
	_, err := fmt.Sscan(rest, &value)
	f.must(err)
	return value
}

func TestLagOfStandbyThatAdvancesTooSlowly(t *testing.T) {
	run(t, func(f *fixture) {
		f.with(func() { f.limit = 10 })
		f.startStandby("mail")
		f.pass(copyingInterval * 3 / 2)
		for range 60 { // The copy then has the first 15 seconds of these.
			f.produce(f.client, 4)
			f.with(func() { f.limit++ })
			f.pass(copyingInterval)
		}
		if lag, stalled := f.gauge("standby_lag_seconds"), f.gauge("stalled_seconds"); lag < 45 || lag > 60 || stalled > 2 {
			f.Errorf("the lag is %v s, and the stall %v s; want 45 to 60, and at most 2", lag, stalled)
		}
	})
}

func TestLagOfStandbyOutlivesSourceAndRestart(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.pass(time.Hour / 100)
		died := time.Now()
		f.setOutage("refused")
		f.pass(time.Minute)
		f.crash()
		f.pass(time.Minute)
		if lag := f.gauge("standby_lag_seconds"); lag < 120 || lag > 122 {
			f.Errorf("the lag is %v s, want 120", lag)
		}
		if until := f.succeed(f.force("mail"), time.Minute).Topics[0].CompleteUntil; until.After(died) || died.Sub(until) > 2*copyingInterval {
			f.Errorf("the copy is complete until %v, want just before %v", until, died)
		}
	})
}
