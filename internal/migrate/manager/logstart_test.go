package manager

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol/migrate"
)

func (f *fixture) deleteMailBefore(offset int64) {
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "mail", At: offset})
	deleted, err := f.admin.DeleteRecords(f.Context(), offsets)
	f.must(err)
	f.must(deleted.Error())
}

// The coordinator raises such an offset.
func TestForcedEndReportsOffsetBelowStartOfLog(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 1)
		f.startStandby("mail")
		f.pass(twoRounds)
		f.deleteMailBefore(5)
		f.pass(twoRounds)
		f.setOutage("refused")
		f.has(f.succeed(f.force("mail"), time.Minute).Skipped, "continues at that start")
	})
}

func TestForgetKeepsEndOfCopy(t *testing.T) {
	run(t, func(f *fixture) {
		f.do(migrate.Start, "mail")
		f.do(migrate.Abort, "mail")
		c := f.manager.copies()[0]
		f.do(migrate.Forget, "mail")
		f.crash()
		f.equal("0 true", len(f.manager.copies()), f.catalog.CopyEnd(c.ID).Equal(c.Ended.Truncate(time.Millisecond)))
	})
}

// A follower can reach its turn to store only after the end has stored the last offsets.
func TestSlowFollowerDoesNotUndoLastOffsets(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 5)
		f.do(migrate.Start, "mail")
		f.pass(twoRounds)
		cs := f.manager.copies()
		older := reports{partitions: map[partitionID]migrate.Progress{{cs[0].ID, 0}: {Loaded: true, End: 1}}}
		f.failCalls("SkipProducerIDs") // The topic stays closed.
		f.send(f.request(migrate.Abort, "mail"), time.Second)
		f.equal("[closing] map[g mail:5]", f.states(), f.committed())
		_, err := f.manager.storeOffsets(f.Context(), cs, older)
		f.must(err)
		f.equal("map[g mail:5]", f.committed())
	})
}

func TestHeldGroupFollowsReset(t *testing.T) {
	for _, restart := range []bool{false, true} {
		run(t, func(f *fixture) {
			for _, name := range []string{"g", "below", "deleted"} {
				f.commit(name, "mail", 8)
			}
			f.startStandby("mail.*")
			f.deleteMailBefore(2)
			f.pass(twoRounds)
			f.withoutMarker()
			f.output("mail2")
			f.pass(twoRounds)
			if restart {
				f.crash()
			}
			f.commit("g", "mail", 3)
			f.commit("below", "mail", 1)
			_, err := f.admin.DeleteGroup(f.Context(), "deleted")
			f.must(err)
			f.pass(twoRounds)
			f.equal("map[below mail:2 deleted mail:8 g mail:3]", f.committed())
			var kept, raised []byte
			f.with(func() {
				kept = f.offsets[[2]string{"g", "mail"}].Metadata
				raised = f.offsets[[2]string{"below", "mail"}].Metadata
			})
			f.equal("m", string(kept))
			f.equal("", string(raised))
			f.commit("g", "mail", 9) // Its output for the repeated input waits too.
			f.pass(twoRounds)
			f.equal("3", f.committed()["g mail"])
			f.with(func() { f.onReport = nil })
			f.pass(twoRounds)
			f.equal("9", f.committed()["g mail"])
		})
	}
}

func TestEmptiedSourceLowersNoHeldOffset(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 8)
		f.startStandby("mail.*")
		f.complete()
		f.must(f.source.DeleteTopic("mail"))
		f.must(f.source.DeleteTopic("mail2"))
		f.pass(time.Minute)
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.output("mail3")
		f.commit("g", "mail3", 1)
		f.pass(time.Minute)
		f.equal("map[g mail:8 g mail3:1]", f.committed())

		f.must(f.source.CreateTopic("mail4", 1, nil))
		f.with(func() { f.onReport = func(_ string, p *migrate.Progress) { p.Stable = 0 } })
		f.output("mail4")
		f.commit("g", "mail3", 0)
		f.pass(time.Minute)
		f.equal("map[g mail:8 g mail3:1]", f.committed())
		f.incomplete("lacks records")
	})
}
