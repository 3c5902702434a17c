package manager

import (
	"testing"
	"time"
	"unique"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// The released read lacks a group that the latest one has, because it was deleted and has committed again.
func TestStandbyKeepsOffsetThatSourceHasAgain(t *testing.T) {
	const none = migrate.NoOffset
	key := groupPartition{group: unique.Make(groupID{name: "g"})}
	earlier, latest := time.Unix(1, 0), time.Unix(2, 0)
	read := func(offset int64, at time.Time) sourceOffsets {
		s := sourceOffsets{values: map[groupPartition]sourceOffset{}, complete: true, read: at, verified: at}
		if offset != none {
			s.values[key] = sourceOffset{offset: offset}
		}
		return s
	}
	for _, c := range []struct {
		name                           string
		stored, released, latest, want int64
		asOf                           time.Time
	}{
		{"at the same offset", 7, none, 7, 7, latest},
		{"at a later offset", 7, none, 9, 7, time.Time{}},
		{"at an earlier offset", 7, none, 4, 2, earlier},
		{"stored at the start", 2, none, 9, 2, earlier},
		{"stored below the start, which the coordinator raises", 1, none, 9, 1, earlier},
		{"deleted since", none, 7, none, 7, earlier},
	} {
		offsets := topicOffsets{
			latest:   read(c.latest, latest),
			released: read(c.released, earlier),
			stored:   map[groupPartition]migrate.Offset{},
			logs:     []migrate.Progress{{Loaded: true, Start: 2, End: 10}},
		}
		if c.stored != none {
			offsets.stored[key] = migrate.Offset{Topic: "mail", Offset: c.stored, Copied: true}
		}
		plan, v := offsetsPlan{}, offsetsVerdict{asOf: map[string]time.Time{}}
		plan.addStandby(topicCopy{Topic: &catalog.Topic{Name: "mail"}}, offsets, obstacle{reason: "records are missing"})
		v.add(plan)
		got := c.stored
		for _, change := range plan.of(key.group.Value()).changes {
			got = change.Offset
		}
		if asOf, dated := v.asOf["g"]; got != c.want || !dated || !asOf.Equal(c.asOf) {
			t.Errorf("%s: the offset is %d as of %v, want %d as of %v", c.name, got, v.asOf, c.want, c.asOf)
		}
	}
}

// The loop releases a read without the group, and the next read has the group again before any offset was stored.
func TestStandbyDoesNotDeleteGroupThatHasReturned(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 4)
		f.startStandby("mail.*")
		f.pass(twoRounds)
		f.failCalls("FollowOffsets")
		deleted, err := f.admin.DeleteGroups(f.Context(), "g")
		f.must(err)
		f.must(deleted.Error())
		f.pass(twoRounds)
		f.withoutMarker()
		f.output("mail2")
		f.commit("g", "mail", 4)
		f.pass(twoRounds)
		f.with(func() { f.onCall = nil })
		f.pass(twoRounds)
		f.equal("map[g mail:4]", f.committed())
	})
}

// A primary that starts on an empty disk lacks all topics, and may then get new ones.
func TestStandbyReleasesNoOffsetsOfEmptySource(t *testing.T) {
	for _, newTopic := range []bool{false, true} {
		run(t, func(f *fixture) {
			f.commit("g", "mail", 1)
			f.startStandby("mail.*")
			f.pass(twoRounds)
			f.withoutMarker()
			f.output("mail2")
			f.commit("g", "mail", 5)
			f.commit("new", "mail", 7)
			f.pass(twoRounds)
			f.must(f.source.DeleteTopic("mail"))
			f.must(f.source.DeleteTopic("mail2"))
			f.pass(twoRounds)
			if newTopic {
				f.must(f.source.CreateTopic("mail3", 1, nil))
			}
			f.pass(holdMax + twoRounds)
			f.has(f.succeed(f.force("mail.*"), time.Minute).Skipped, "continues at earlier offsets")
			f.equal("map[g mail:1 new mail:0]", f.committed())
		})
	}
}
