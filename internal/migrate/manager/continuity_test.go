package manager

import (
	"testing"
	"time"

	"ottla/internal/protocol/migrate"
)

// restartSource rewinds a group during an outage. Afterwards, the given call reports a problem for mail-0.
func (f *fixture) restartSource(call, problem string, diverged bool) {
	f.commit("billing", "mail", 8)
	f.startStandby("mail.*")
	f.pass(time.Minute)
	f.setOutage("refused")
	f.commit("billing", "mail", 2)
	f.with(func() {
		f.onReport = func(name string, p *migrate.Progress) {
			if name == call && p.End > 0 {
				p.Problem, p.Diverged = problem, diverged
			}
		}
	})
	f.setOutage("")
}

func TestLogThatWentBackStopsStandby(t *testing.T) {
	for _, call := range []string{"Verify", "Progress"} {
		run(t, func(f *fixture) {
			f.restartSource(call, migrate.SourceTruncated, true)
			f.pass(time.Minute)
			f.equal("[stopped stopped] 8", f.states(), f.committed()["billing mail"])
			f.has(f.mail().Problem, "only copy")
		})
	}
}

func TestOlderEpochSuspendsStandby(t *testing.T) {
	run(t, func(f *fixture) {
		f.restartSource("Verify", migrate.SourceEpochOld, false)
		f.pass(5 * time.Minute)
		f.equal("[copying copying] 8", f.states(), f.committed()["billing mail"])
		f.has(f.mail().Problem, "only copy")
		f.with(func() { f.onReport = nil })
		f.pass(time.Minute)
		f.equal("2", f.committed()["billing mail"])
	})
}

func TestUncomparedLogDelaysStandby(t *testing.T) {
	run(t, func(f *fixture) {
		f.restartSource("Verify", "no leader", false)
		f.pass(uncomparedMax - time.Second)
		f.equal("8", f.committed()["billing mail"])
		f.pass(3 * time.Minute)
		f.equal("2", f.committed()["billing mail"])
	})
}

func TestUncomparedLogDelaysYoungStandby(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("billing", "mail", 8)
		f.startStandby("mail")
		f.pass(time.Second)
		f.setOutage("")
		f.commit("billing", "mail", 2)
		f.with(func() { f.onReport = func(_ string, p *migrate.Progress) { p.Problem = "connection refused" } })
		f.pass(uncomparedMax / 2)
		f.equal("8", f.committed()["billing mail"])
	})
}

func TestRestoreIsNoticedWithoutCopies(t *testing.T) {
	runAt(t, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), func(f *fixture) { // The clock's epochs start then.
		f.startStandby("mail2|fresh")
		f.must(f.source.DeleteTopic("mail2"))
		f.must(f.catalog.DeleteTopic("mail2"))
		f.pass(time.Minute)
		f.complete()
		for range 200 {
			f.source.ShufflePartitionLeaders()
		}
		f.must(f.source.CreateTopic("fresh", 1, nil))
		for range 2 {
			f.pass(5 * time.Minute)
			f.incomplete("the source was restored")
			f.equal("[]", f.states())
			f.crash()
		}
		f.startStandby("mail2|fresh")
		f.pass(time.Minute)
		f.complete()
	})
}

// TestRestoreIsNoticedAfterCopyHasEnded has no running copy either: one is opened just before the restore, and the
// backup has a former topic with the name of the other.
func TestRestoreIsNoticedAfterCopyHasEnded(t *testing.T) {
	runAt(t, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), func(f *fixture) {
		f.startStandby("mail|mail2")
		f.pass(time.Minute)
		f.complete()
		f.recreate("mail")
		f.pass(twoRounds)
		f.setOutage("refused")
		f.succeed(f.request(migrate.Abort, "mail2"), time.Minute)
		for range 200 {
			f.source.ShufflePartitionLeaders()
		}
		f.pass(5 * time.Minute) // Only the first round afterwards can tell these epochs from old ones.
		f.setOutage("")
		f.pass(5 * time.Minute)
		f.incomplete("the source was restored")
	})
}

// TestRestoreIsNoticedByInternalTopic has a source without another witness. Topics that were moved to it are none,
// because their epochs are ahead of the clock.
func TestRestoreIsNoticedByInternalTopic(t *testing.T) {
	runAt(t, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), func(f *fixture) {
		f.startStandby("mail2")
		for _, topic := range []string{"mail", "mail2", "other"} {
			f.must(f.source.DeleteTopic(topic))
		}
		f.must(f.catalog.DeleteTopic("mail2"))
		f.pass(time.Minute)
		f.complete()
		f.must(f.source.CreateTopic("__consumer_offsets", 1, map[string]string{"kfake.is_internal": "true"}))
		for range 200 {
			f.source.ShufflePartitionLeaders()
		}
		f.pass(5 * time.Minute)
		f.incomplete("the source was restored")
	})
}
