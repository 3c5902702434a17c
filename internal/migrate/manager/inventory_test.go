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
	"ottla/internal/storage/catalog"
)

func (f *fixture) localStatus() *migrate.Response {
	f.Helper()
	r := f.request(migrate.Status)
	r.Local = true
	return f.succeed(r, time.Minute)
}

// incomplete requires that the one standby claims no time, and has omissions with the texts.
func (f *fixture) incomplete(texts ...string) migrate.Standby {
	f.Helper()
	status := f.localStatus()
	f.equal("1", len(status.Standbys))
	s := status.Standbys[0]
	f.equal("true", s.CompleteUntil.IsZero())
	f.has(s.Omissions, texts...)
	f.has(status.Warnings, migrate.Incomplete)
	return s
}

// complete requires that the one standby is complete after the next rounds.
func (f *fixture) complete() migrate.Standby {
	f.Helper()
	f.pass(followPauseMin)
	series := f.omissions()
	s := f.localStatus().Standbys[0]
	f.equal("[] [] true", series, s.Omissions, time.Since(s.CompleteUntil) < 3*followPauseMin)
	return s
}

func (f *fixture) recreate(topic string) {
	f.must(f.source.DeleteTopic(topic))
	f.must(f.source.CreateTopic(topic, 1, nil))
}

func TestStandbyReportsTopicWhoseNameAnOldCopyHas(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"stopped": func(*fixture) {},
		"aborted": func(f *fixture) { f.do(migrate.Abort, "other") },
		"forced":  func(f *fixture) { f.succeed(f.force("other"), time.Minute) },
		"forgotten": func(f *fixture) {
			f.succeed(f.force("other"), time.Minute)
			f.do(migrate.Forget, "other")
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.startStandby("o.*") // It is the only topic.
				f.complete()
				f.recreate("other")
				f.pass(2 * followPauseMin)
				end(f)
				f.crash()
				f.has(f.omissions(), `{kind="topics"} 1`)
				s := f.incomplete("other: the source's topic is not being copied", "delete the topic here")
				f.equal(fmt.Sprint(name != "forgotten"), len(s.OnlyHere) == 1)
				f.must(f.catalog.DeleteTopic("other"))
				f.must(f.source.DeleteTopic("other")) // The fixture never frees the name of a deleted topic.
				f.must(f.source.CreateTopic("other2", 1, nil))
				f.complete()
				f.equal("[copying]", f.states())
			})
		})
	}
}

func TestOmittedTopicKeepsItsOtherStateUnverified(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail", "other")
		f.pass(twoRounds)
		f.complete()
		f.recreate("other")
		f.commit("g", "other", 0)
		committed := time.Now()
		f.pass(time.Minute)
		verified := f.incomplete("other: the source's topic is not being copied").Verified
		f.equal("map[]", f.committed())
		for _, kind := range []migrate.Kind{migrate.OfOffsets, migrate.OfSettings, migrate.OfAccess} {
			if at := verified[kind]; at.IsZero() || at.After(committed) {
				f.Errorf("the %s are verified as of %v, want a time up to %v", kind, at, committed)
			}
		}
	})
}

func TestListOutlivesSourceAndRestart(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: "mail3", Partitions: 1, ReplicationFactor: 1}, false)
		f.must(err)
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.pass(time.Minute)
		f.must(f.source.DeleteTopic("mail2"))
		f.pass(time.Minute)
		f.setOutage("refused")
		listed := f.incomplete("mail3").Listed
		f.pass(time.Minute)
		f.crash()
		f.equal(`[{kind="topics"} 1]`, f.omissions())
		s := f.incomplete("mail3")
		f.equal("true mail2", s.Listed.Equal(listed), s.OnlyHere[0].Name)
		finish := f.succeed(f.force("mail.*"), time.Minute)
		f.has(finish.Warnings, "never copied: mail3")
		f.equal("true true", finish.Standbys[0].Ended, finish.Standbys[0].CompleteUntil.IsZero())
	})
}

// The volume knows of such a deletion only in memory, so a restart without the source would keep the records.
func TestCopyIsCompleteOnlyUntilADeletionThatItHasNotFollowed(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.complete()
		report := func(start int64, held bool) {
			f.with(func() {
				f.onReport = func(_ string, p *migrate.Progress) { p.Start, p.SourceStart, p.RemovalHeld = start, 1, held }
			})
		}
		deleted := time.Now()
		report(0, false)
		f.pass(twoRounds)
		f.equal("false", f.localStatus().Standbys[0].CompleteUntil.After(deleted))
		report(0, true)
		f.complete()
		report(1, false)
		f.pass(time.Minute)
		f.complete()
	})
}

func TestStandbyWithoutAListIsIncomplete(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.complete()
		f.setOutage("refused")
		f.pass(time.Minute)
		// Version 0.6 stores none.
		f.must(f.catalog.SetEntries(catalog.TableStandbys, []catalog.Entry{{Key: f.manager.copies()[0].Source, Removed: true}}))
		f.crash()
		f.equal(`[{kind="topics"} 1]`, f.omissions())
		f.incomplete(notListed)
	})
}

func TestCopyDeletedWhileSourceIsDeadIsAnOmission(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.complete()
		f.setOutage("refused")
		f.must(f.catalog.DeleteTopic("mail"))
		f.crash()
		f.incomplete("deleted or ended here")
	})
}

func TestSourceThatDiesDuringARoundLeavesTheList(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.complete()
		f.source.ControlKey(kmsg.ListGroups.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			f.setOutage("refused")
			return nil, errInjected, true
		})
		f.pass(3 * listingTimeout)
		f.equal("[] false", f.omissions(), f.localStatus().Standbys[0].CompleteUntil.IsZero())
	})
}

func TestStandbyEndsOnlyAsAWhole(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("o.*", "mail2")
		for _, name := range []string{"other", "mail2"} {
			f.must(f.source.DeleteTopic(name))
			f.must(f.catalog.DeleteTopic(name))
		}
		f.complete()
		f.setOutage("refused")
		f.pass(time.Minute)
		f.has(f.scrape(), `standby_lag_seconds{topic="(none)"} 6`)
		f.equal("false true", f.do(migrate.Abort, "mail2").Standbys[0].Ended, f.onDisk(password))
		f.equal("true", f.do(migrate.Abort, "o.*").Standbys[0].Ended)
		f.pass(copyingInterval)
		f.equal("false 0 0", f.onDisk(password), len(f.scrape()), len(f.catalog.Entries(catalog.TableStandbys)))
	})
}

func TestStandbyThatAnEarlierVersionHasFinishedStaysEnded(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("o.*")
		f.complete()
		f.stop()
		f.must(f.manager.update(f.manager.copies(), func(c *topicCopy) {
			c.State, c.Outcome, c.Decided = migrate.Finished, migrate.Finished, time.Now()
		}))
		f.crash()
		f.equal("[] []", f.omissions(), f.localStatus().Standbys)
	})
}

func TestStartHandsAStandbyOver(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		r := f.request(migrate.Start, "mail", "mail2")
		r.Source = f.connection("renewed")
		f.succeed(r, time.Minute)
		f.complete()
		f.equal("1 false", len(f.localStatus().Standbys), f.onDisk(password))
		r.ID, r.Standby = "2", new(false)
		f.succeed(r, time.Minute)
		f.equal("[]", f.localStatus().Standbys)
	})
}

func TestUnverifiedTopicsAreOmissions(t *testing.T) {
	for topic, want := range map[string]string{
		"mail2":            "mail2: failed to describe",
		"mail" + probeName: "hides any topic named mail* ",
		"mail-secret":      "hides any topic named mail-secret ",
	} {
		t.Run(topic, func(t *testing.T) {
			run(t, func(f *fixture) {
				deny := onMail("copier", kmsg.ACLPermissionTypeDeny)
				deny.Name, deny.Pattern = "mail-secret", kmsg.ACLResourcePatternTypeLiteral
				secure(f, deny)
				f.startStandby("mail.*")
				f.complete()
				f.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: topic, Err: kerr.TopicAuthorizationFailed, Count: -1})
				f.has(f.omissions(), `{kind="topics"} 1`)
				f.incomplete(want)
			})
		})
	}
}

func TestListIsStoredRarely(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.complete()
		values := map[string]bool{}
		for range 2 * storeInterval / followPauseMin {
			values[fmt.Sprint(f.catalog.Entries(catalog.TableStandbys))] = true
			f.pass(followPauseMin)
		}
		if n := len(values); n < 2 || n > 3 {
			f.Errorf("the list had %d stored values in two intervals, want 2 or 3", n)
		}
	})
}

func TestStoredListIsBoundedAndKeepsItsCounts(t *testing.T) {
	var v inventory
	for i := range 10_000 {
		name := fmt.Sprint(strings.Repeat("<", 200), i)
		v.Omissions = append(v.Omissions, migrate.Difference{Kind: migrate.OfOffsets, Name: name, Reason: strings.Repeat("\x00", 5000)})
		v.OnlyHere = append(v.OnlyHere, migrate.Item{Kind: "group", Name: name})
	}
	s := standby{Scopes: []scope{{Patterns: strings.Repeat("<", 100_000)}}}
	stored := storedStandby{s.bounded(), v.bounded()}
	size, count := len(encode(stored)), len(stored.List.Omissions)+stored.List.Unnamed[migrate.OfOffsets]
	if size >= 1<<16 || count != len(v.Omissions) {
		t.Errorf("the entry has %d bytes and %d omissions, want less than 64 KiB and %d", size, count, len(v.Omissions))
	}
}

func TestRestrictedStatusNamesNoOmission(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail", "other")
		f.recreate("other")
		f.pass(2 * followPauseMin)
		r := f.request(migrate.Status)
		r.Local, r.Hides = true, func(_ kmsg.ACLResourceType, name string) bool { return name == "other" }
		s := f.succeed(r, time.Minute).Standbys[0]
		f.equal("true false", len(s.Omissions) > 0, strings.Contains(encode(s), "other"))
	})
}
