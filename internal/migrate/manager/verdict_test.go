package manager

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// startThenEmpty starts a standby that copies a rule, and then removes that rule and the topics from the source.
func (f *fixture) startThenEmpty(topics ...string) (isKept func() bool) {
	rule := onMail("billing", kmsg.ACLPermissionTypeAllow)
	s := secure(f, rule)
	f.startStandby("mail.*")
	f.complete()
	for _, name := range topics {
		f.must(f.source.DeleteTopic(name))
	}
	f.with(func() { s.there = nil })
	f.pass(twoRounds)
	return func() bool { return s.here.Has(rule) }
}

func TestEmptySourceRemovesNoAccess(t *testing.T) {
	for name, next := range map[string]func(*fixture){
		"restart":   (*fixture).crash,
		"new topic": func(f *fixture) { f.must(f.source.CreateTopic("mail3", 1, nil)) },
		"same name": func(f *fixture) { f.must(f.source.CreateTopic("mail", 2, nil)) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				isKept := f.startThenEmpty("mail", "mail2")
				next(f)
				f.pass(time.Minute)
				if !isKept() {
					f.Fatal("the standby has removed the rule")
				}
				f.incomplete("may have lost its data", "mail2", "ottla migrate forget", "first save")
				f.succeed(f.force("mail.*"), time.Minute)
				f.equal("true", isKept())
			})
		})
	}
}

func TestRemovalsAreFollowedBesideADeletedTopic(t *testing.T) {
	run(t, func(f *fixture) {
		isKept := f.startThenEmpty("mail")
		f.equal("false []", isKept(), f.omissions())
	})
}

// The topic returns to an emptied source, and the operator deletes the old copy, as in docs/operate/restore-topic.md.
func TestDeletingTheCopiesRemovesNoAccess(t *testing.T) {
	rule, later := onMail("billing", kmsg.ACLPermissionTypeAllow), onMail("audit", kmsg.ACLPermissionTypeAllow)
	for name, cure := range map[string]func(*secured){
		"added there":  func(s *secured) { s.with(func() { s.there = append(s.there, rule) }) },
		"removed here": func(s *secured) { s.here.Change(nil, []acl.Rule{rule}) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				s := secure(f, rule)
				f.startStandby("mail|mail3")
				f.complete()
				f.must(f.source.DeleteTopic("mail"))
				f.with(func() { s.there = []acl.Rule{later} })
				for _, step := range []func(){
					func() { f.must(f.catalog.DeleteTopic("mail")) },
					func() { f.must(f.source.CreateTopic("mail3", 2, nil)) }, // The fixture never frees a name.
					func() { f.startStandby("mail|mail3") },
					f.crash,
				} {
					step()
					f.pass(time.Minute)
					if !s.here.Has(rule) {
						f.Fatal("the standby has removed the rule")
					}
					f.incomplete("add it on the source again", "repeat it here")
				}
				cure(s)
				f.pass(time.Minute)
				f.complete()
				f.with(func() { s.there = []acl.Rule{rule, later} }) // After either cure, it is followed again.
				f.pass(twoRounds)
				f.equal("true true", s.here.Has(rule), s.here.Has(later))
				f.with(func() { s.there = nil })
				f.pass(twoRounds)
				f.equal("false false", s.here.Has(rule), s.here.Has(later))
			})
		})
	}
}

// Only the finish of a whole standby with a continuous source lets a later move follow removals.
func TestMoveAfterAStandby(t *testing.T) {
	rule := onMail("billing", kmsg.ACLPermissionTypeAllow)
	for name, c := range map[string]struct {
		end    func(*fixture)
		isKept bool
	}{
		"finished": {func(f *fixture) { f.succeed(f.force("mail"), time.Minute) }, false},
		"aborted":  {func(f *fixture) { f.do(migrate.Abort, "mail") }, true},
		"emptied": {func(f *fixture) {
			f.must(f.source.DeleteTopic("mail"))
			f.succeed(f.force("mail"), time.Minute)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				s := secure(f, rule)
				f.startStandby("mail")
				f.complete()
				c.end(f)
				f.do(migrate.Forget, "mail")
				f.must(f.catalog.DeleteTopic("mail"))
				f.pass(time.Minute)
				f.do(migrate.Start, "mail2")
				f.equal("true", s.here.Has(rule))
				f.with(func() { s.there = nil })
				f.succeed(f.force("mail2"), time.Minute)
				f.equal(fmt.Sprint(c.isKept), s.here.Has(rule))
			})
		})
	}
}

func TestDeletingAllTopicsIsNoOmission(t *testing.T) {
	run(t, func(f *fixture) {
		secure(f, onMail("billing", kmsg.ACLPermissionTypeAllow))
		f.startStandby("mail")
		f.must(f.source.DeleteTopic("mail"))
		f.pass(twoRounds)
		f.equal("[]", f.omissions())
	})
}

func TestSourceIsCheckedForLossOnlyBeforeRemoval(t *testing.T) {
	run(t, func(f *fixture) {
		rule := onMail("billing", kmsg.ACLPermissionTypeAllow)
		s := secure(f, rule)
		f.do(migrate.Start, "mail")
		var requests atomic.Int64
		f.source.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if len(req.(*kmsg.MetadataRequest).Topics) > 0 {
				requests.Add(1)
			}
			return nil, nil, false
		})
		f.pass(followPauseMin / 2) // The follower is between two rounds.
		compare := func() int64 {
			before := requests.Load()
			s.severities(accessScope{step: atFinish})
			return requests.Load() - before
		}
		withoutRemoval := compare()
		f.with(func() { s.there = nil })
		f.equal("1 false", compare()-withoutRemoval, s.here.Has(rule))
	})
}

func TestDoubtKeepsSettingsOfGroups(t *testing.T) {
	run(t, func(f *fixture) {
		const key = "share.auto.offset.reset"
		settle := func(v verdict, there map[string]string) string {
			p := settingsPlan{state: sourceState{verdict: v, kept: map[topicID]bool{}}}
			source := map[string]survey.ShareSettings{"workers": {Own: there}}
			if err := f.manager.settleGroupSettings(&p, migrate.Source{}, source, true); err != nil {
				return "refused " + f.catalog.GroupOverrides("workers")[key]
			}
			return fmt.Sprint(f.catalog.GroupOverrides("workers")[key], " ", len(p.with(migrate.Blocking)))
		}
		f.equal("earliest 0", settle(emptied, map[string]string{key: "earliest"}))
		f.equal("earliest 1", settle(emptied, nil))
		for _, v := range []verdict{unknown, restored} {
			f.equal("refused earliest", settle(v, map[string]string{key: "latest"}))
		}
		f.equal("0", settle(continuous, nil))
	})
}

func TestBeforeGap(t *testing.T) {
	span := func(name string, first, last int64) lifespan {
		return lifespan{name: name, first: time.Unix(first, 0), last: time.Unix(last, 0), isKept: name == "kept"}
	}
	got := beforeGap([]lifespan{span("lost", 1, 2), span("a", 3, 5), span("b", 4, 7), span("kept", 6, 6)})
	if fmt.Sprint(got) != "[lost]" {
		t.Errorf("got %v, want only the topic that overlaps with no other", got)
	}
}
