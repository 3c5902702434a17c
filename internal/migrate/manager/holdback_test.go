package manager

import (
	"fmt"
	"testing"
	"time"
	"unique"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
	"ottla/internal/storage/catalog"
)

const twoRounds = 2*followPauseMin + copyingInterval

func (f *fixture) output(topic string) {
	f.must(f.client.ProduceSync(f.Context(), &kgo.Record{Topic: topic}).FirstErr())
}

func (f *fixture) verdict() offsetsVerdict {
	s := f.localStatus().Standbys[0]
	return offsetsVerdict{s.OffsetsAsOf, ofKind(s.Omissions, migrate.OfOffsets)}
}

// withoutMarker makes the copy of mail2 have its records, but not the marker of their transaction.
func (f *fixture) withoutMarker() {
	t, _ := f.catalog.Topic("mail2")
	f.with(func() {
		f.onReport = func(_ string, p *migrate.Progress) {
			switch {
			case p.Topic != t.ID:
			case p.Closed:
				p.AbortedTransactions = 1
			default:
				p.Stable = 0
			}
		}
	})
}

func TestStandbyGetsOffsetsUnderOpenTransaction(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 4)
		f.source.ControlKey(kmsg.OffsetFetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if !req.(*kmsg.OffsetFetchRequest).RequireStable {
				return nil, nil, false
			}
			f.source.KeepControl()
			resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
			topic := kmsg.OffsetFetchResponseGroupTopic{Topic: "mail", TopicID: f.source.TopicInfo("mail").TopicID}
			topic.Partitions = []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: -1, ErrorCode: kerr.UnstableOffsetCommit.Code}}
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}}}
			return resp, nil, true
		})
		f.startStandby("mail.*")
		f.pass(time.Minute)
		f.equal("map[g mail:4] [] false", f.committed(), f.verdict().omissions, f.verdict().asOf["g"].IsZero())
	})
}

func TestStandbyHoldsOffsetsUntilMarkerArrives(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 1)
		f.commit("idle", "mail", 2)
		f.startStandby("mail.*")
		f.pass(twoRounds)
		f.withoutMarker()
		f.output("mail2")
		f.commit("g", "mail", 5)
		committed := time.Now()
		f.pass(holdMax + twoRounds)
		v := f.verdict()
		f.equal("map[g mail:1 idle mail:2] 1", f.committed(), len(v.omissions))
		f.equal("false true", v.asOf["g"].After(committed), v.asOf["idle"].After(committed))
		f.has(v.omissions, "held back", "topic mail2 lacks")
		f.with(func() { f.onReport = nil })
		f.pass(twoRounds)
		f.equal("map[g mail:5 idle mail:2] []", f.committed(), f.verdict().omissions)
	})
}

func TestForcedFinishStoresNoHeldOffsets(t *testing.T) {
	for _, outage := range []string{"", "refused"} {
		run(t, func(f *fixture) {
			f.commit("g", "mail", 1)
			f.startStandby("mail.*")
			f.pass(twoRounds)
			f.withoutMarker()
			f.output("mail2")
			f.commit("g", "mail", 5)
			f.commit("new", "mail", 7)
			f.pass(twoRounds)
			f.setOutage(outage)
			f.has(f.succeed(f.force("mail.*"), time.Minute).Skipped, "continues at earlier offsets")
			f.equal("map[g mail:1 new mail:0]", f.committed())
		})
	}
}

func TestStandbyHoldsOffsetsForTopicThatIsNotCopied(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 1)
		f.startStandby("mail.*")
		f.pass(twoRounds)
		_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: "mail3", Partitions: 1, ReplicationFactor: 1}, false)
		f.must(err)
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.output("mail3")
		f.commit("g", "mail", 5)
		f.pass(holdMax + twoRounds)
		f.equal("map[g mail:1]", f.committed())
		f.has(f.verdict().omissions, "topic mail3 is not being copied")
		f.must(f.source.DeleteTopic("mail3"))
		f.pass(twoRounds)
		f.equal("map[g mail:5]", f.committed())
	})
}

func TestOffsetsOfStandbyThatAlwaysLagsAdvance(t *testing.T) {
	const lag = 8 // records, and seconds
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		for n := int64(1); n <= 60; n++ {
			f.with(func() { f.limit = max(n-lag, 0) + 10 })
			f.produce(f.client, 1)
			f.commit("g", "mail", n) // Its output is at offset n+9.
			f.pass(time.Second)
			if got := f.committed()["g mail"]; got > max(n-lag, 0) || got < n-3*lag {
				f.Fatalf("the offset is %d after %d commits, of which the last %d lack their output", got, n, lag)
			}
		}
		f.equal("[]", f.verdict().omissions)
	})
}

func TestStandbyFollowsAccessWithoutTopics(t *testing.T) {
	rule := func(user string, kind kmsg.ACLResourceType, pattern kmsg.ACLResourcePatternType, name string) acl.Rule {
		r := onMail(user, kmsg.ACLPermissionTypeAllow)
		r.Resource, r.Pattern, r.Name, r.Operation = kind, pattern, name, kmsg.ACLOperationAll
		return r
	}
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	wanted := []acl.Rule{
		rule("a", kmsg.ACLResourceTypeTopic, literal, "mail.new"), rule("b", kmsg.ACLResourceTypeTopic, prefixed, "mail.b."),
		rule("a", kmsg.ACLResourceTypeGroup, literal, "app"), rule("b", kmsg.ACLResourceTypeTransactionalId, prefixed, "b-"),
		rule("monitor", kmsg.ACLResourceTypeGroup, literal, "app"),
	}
	unrelated := []acl.Rule{
		rule("c", kmsg.ACLResourceTypeTopic, prefixed, "maps"), rule("c", kmsg.ACLResourceTypeGroup, literal, "c"),
	}
	run(t, func(f *fixture) {
		s := secure(f, append(unrelated, wanted...)...)
		f.startStandby("mail.*")
		f.pass(twoRounds)
		for _, r := range wanted {
			f.equal(r.String()+" true", r.String(), s.here.Has(r))
		}
		f.equal("5", len(s.here.Find(&acl.Filter{})))
		f.with(func() { s.there = unrelated })
		f.pass(twoRounds)
		f.equal("[]", s.here.Find(&acl.Filter{}))
	})
}

func TestMayStartWith(t *testing.T) {
	for _, c := range []struct {
		pattern, prefix string
		want            bool
	}{
		{".*", "a", true}, {`app\.[0-9]+`, "app.1", true}, {`app\.[0-9]+`, "app.x", false}, {"a|bc", "b", true},
		{"mail", "mail", true}, {"mail", "mail2", false}, {"(?i)^MAIL.*", "mail2", true}, {"(a*)*b", "aac", false},
	} {
		if got := mayStartWith(programOf(c.pattern), c.prefix); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestStandbyFollowsSettingsOfGroups(t *testing.T) {
	const key = "consumer.session.timeout.ms"
	run(t, func(f *fixture) {
		here := func(value string) {
			change := catalog.ResourceChange{Type: catalog.ResourceGroup, Name: "g"}
			change.Changes = []catalog.ConfigChange{{Name: key, Value: &value}}
			f.must(f.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{change}, false)[0])
		}
		there := func(value *string, want string) {
			f.Helper()
			config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value}
			if value == nil {
				config.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			req := kmsg.NewPtrIncrementalAlterConfigsRequest()
			req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{config},
			}}
			resp, err := req.RequestWith(f.Context(), f.client)
			f.must(err)
			f.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
			f.equal(want, f.omissions(), f.catalog.GroupOverrides("g")[key])
		}
		f.startStandby("mail")
		there(new("50000"), "[] 50000")
		f.crash()
		there(new("51000"), "[] 51000")
		there(nil, "[]")
		there(new("52000"), "[] 52000")
		here("59000")
		there(new("53000"), `[{kind="settings"} 1] 59000`)
		here("53000")
		f.pass(twoRounds)
		there(new("54000"), "[] 54000")
		there(new("99000"), `[{kind="settings"} 1] 54000`) // above this cluster's limit
	})
}

func TestSchemasOfStandby(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		status := func() string {
			f.pass(twoRounds)
			return fmt.Sprintf("%+v", f.succeed(migrate.Request{ID: time.Now().String(), Operation: migrate.Status, Local: true}, 0))
		}
		f.must(f.source.CreateTopic(schemasTopic, 1, nil))
		f.has(status(), "schemas are not copied")
		_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: schemasTopic, Partitions: 1, ReplicationFactor: 1}, false)
		f.must(err)
		f.has(status(), "has its own schemas")
	})
	run(t, func(f *fixture) {
		f.must(f.source.CreateTopic(schemasTopic, 1, nil))
		f.startStandby("mail")
		f.equal(`[{kind="topics"} 1]`, f.omissions())
		f.startStandby(schemasTopic)
		f.equal("[]", f.omissions())
	})
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: schemasTopic, Err: kerr.TopicAuthorizationFailed, Count: -1})
		f.equal(`[{kind="topics"} 1]`, f.omissions())
	})
}

// The source was restored, and its topics are copied again under their ids. An idle one never reaches its former end.
func TestHoldbackDropsGoalsOfRestoredSource(t *testing.T) {
	var h holdback
	at := func(second, end int64) *snapshot {
		return &snapshot{taken: time.Unix(second, 0), goals: map[string]goal{"jobs": {id: "a", ends: []int64{end}}}}
	}
	for _, step := range []struct{ second, end, want int64 }{{1, 9, 9}, {2, 12, 9}, {3, 6, 6}, {4, 7, 6}} {
		h.add(at(step.second, step.end))
		if got := h.oldest.goals["jobs"].ends[0]; got != step.want {
			t.Errorf("after a source end of %d, the offsets wait for %d, want %d", step.end, got, step.want)
		}
	}
}

func TestGroupKeepsStartOfLogWhileOffsetsAreHeld(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.pass(twoRounds)
		f.withoutMarker()
		f.output("mail2")
		f.commit("new", "mail", 7)
		f.pass(holdMax + twoRounds)
		for range 3 {
			f.equal("map[new mail:0]", f.committed())
			f.pass(followPauseMin)
		}
	})
}

func TestOffsetsOfNewCopyAreNotVerifiedBeforeTheyArrive(t *testing.T) {
	run(t, func(f *fixture) {
		isVerified := func() bool { return !f.localStatus().Standbys[0].Verified[migrate.OfOffsets].IsZero() }
		f.startStandby("mail.*")
		f.pass(twoRounds)
		f.withoutMarker()
		f.output("mail2")
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.commit("g", "mail3", 0)
		f.pass(twoRounds)
		f.equal("map[] false", f.committed(), isVerified())
		f.with(func() { f.onReport = nil })
		f.pass(twoRounds)
		f.equal("map[g mail3:0] true", f.committed(), isVerified())
	})
}

// Offsets wait for no record that the source has deleted. So they can be released before the copy has skipped those.
func TestOffsetThatTheCopyHasYetToReachIsNotVerified(t *testing.T) {
	key := groupPartition{group: unique.Make(groupID{name: "g"})}
	for sourceEnd, verified := range map[int64]bool{53: true, 77: false} {
		source := sourceOffsets{values: map[groupPartition]sourceOffset{key: {offset: 74}}, verified: time.Unix(1, 0)}
		logs := []migrate.Progress{{Loaded: true, End: 53, SourceEnd: sourceEnd}}
		plan, v := offsetsPlan{}, offsetsVerdict{asOf: map[string]time.Time{}}
		plan.addTopic("mail", source, nil, logs)
		plan.addHeld(topicCopy{}, topicOffsets{latest: source, released: source, logs: logs}, obstacle{})
		v.add(plan)
		if v.asOf["g"].IsZero() == verified {
			t.Errorf("with a source that ends at %d, the offset is verified as of %v", sourceEnd, v.asOf["g"])
		}
	}
}

// A command can release offsets while the follower has older reports, in which the copy ends before those offsets.
func TestReleasedOffsetIsNotCutByOlderReports(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 4)
		f.startStandby("mail")
		f.pass(twoRounds)
		cs := f.manager.copies()
		older := f.manager.poll(f.Context(), cs)
		f.produce(f.client, 10)
		f.commit("g", "mail", 15)
		f.pass(twoRounds)
		f.equal("15", f.committed()["g mail"])
		_, err := f.manager.storeOffsets(f.Context(), cs, older)
		f.must(err)
		f.equal("15", f.committed()["g mail"])
	})
}

// Offsets do not wait for records that the source has deleted, so they can be released before the copy's end has moved.
func TestReleasedOffsetWaitsForEndOfCopy(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 4)
		f.startStandby("mail")
		f.pass(twoRounds)
		f.with(func() {
			f.onReport = func(_ string, p *migrate.Progress) { p.End, p.SourceStart = min(p.End, 10), p.SourceEnd }
		})
		f.produce(f.client, 10)
		f.commit("g", "mail", 15)
		f.pass(twoRounds)
		f.equal("4 true", f.committed()["g mail"], f.verdict().asOf["g"].IsZero())
		f.with(func() { f.onReport = nil })
		f.pass(twoRounds)
		f.equal("15", f.committed()["g mail"])
	})
}
