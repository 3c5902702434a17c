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

func TestHeldOffsetFollowsStartOfLog(t *testing.T) {
	for _, restart := range []bool{false, true} {
		run(t, func(f *fixture) {
			f.commit("g", "mail", 1)
			f.commit("idle", "mail", 2)
			f.startStandby("mail.*")
			f.pass(twoRounds)
			f.withoutMarker()
			f.output("mail2")
			f.commit("g", "mail", 8)
			if restart {
				f.crash()
			}
			f.deleteMailBefore(5)
			f.pass(twoRounds)
			f.equal("map[g mail:5 idle mail:2]", f.committed())
			var before, after int
			f.with(func() { before = f.commits })
			f.pass(twoRounds)
			f.with(func() { after = f.commits })
			f.equal("0", after-before)
			f.with(func() { f.onReport = nil })
			f.pass(twoRounds)
			f.equal("map[g mail:8 idle mail:2] []", f.committed(), f.verdict().omissions)
		})
	}
}

// The copy has followed a deletion, but the source has died before the next read of its offsets.
func TestEndWithoutSourceRaisesOffsetsToStartOfLog(t *testing.T) {
	for _, variant := range []string{"standby", "restart", "stopped", "abort", "move"} {
		t.Run(variant, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.commit("g", "mail", 1)
				f.commit("ahead", "mail", 7)
				if variant == "move" {
					f.do(migrate.Start, "mail")
				} else {
					f.startStandby("mail")
				}
				f.pass(twoRounds)
				f.setOutage("refused")
				f.commitHere("own", 2)
				id := f.manager.copies()[0].ID
				f.with(func() {
					f.offsets[[2]string{shareGroupName, "mail"}] = migrate.Offset{Topic: "mail", Offset: 3, Copied: true}
					p := f.logs[partitionID{id, 0}]
					p.Start, p.Diverged = 5, variant == "stopped"
					if p.Diverged {
						p.Problem = "partition 0: the logs differ"
					}
					f.logs[partitionID{id, 0}] = p
				})
				if variant == "restart" {
					f.crash()
				}
				f.pass(twoRounds)
				if variant == "stopped" {
					f.equal("[stopped]", f.states())
				}
				end := f.force("mail")
				if variant == "abort" {
					end = f.request(migrate.Abort, "mail")
				}
				skipped := f.succeed(end, time.Minute).Skipped
				got := f.committed()
				f.equal("5 7 2", got["g mail"], got["ahead mail"], got["own mail"])
				f.has(skipped, "continues at that start")
				if variant == "restart" || variant == "stopped" { // Otherwise it is known that the source lacks it.
					f.equal("5", got[shareGroupName+" mail"])
				}
			})
		})
	}
}

// A follower can reach its turn to store only after the end has stored the last offsets.
func TestSlowFollowerDoesNotUndoLastOffsets(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 1)
		f.startStandby("mail")
		f.pass(twoRounds)
		f.deleteMailBefore(5)
		f.pass(twoRounds)
		cs := f.manager.copies()
		older := f.manager.poll(f.Context(), cs)
		f.failCalls("SkipProducerIDs") // The topic stays closed.
		f.send(f.request(migrate.Abort, "mail"), time.Second)
		f.equal("[closing] map[g mail:5]", f.states(), f.committed())
		_, err := f.manager.storeOffsets(f.Context(), cs, older)
		f.must(err)
		f.equal("map[g mail:5]", f.committed())
	})
}
