package manager

import (
	"testing"
	"time"

	"ottla/internal/protocol/migrate"
)

func TestPausedSourceIsNotFollowed(t *testing.T) {
	for _, next := range []string{"start", "force"} {
		t.Run(next, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.commit("g", "mail", 3)
				f.startStandby("mail.*")
				f.pass(time.Minute)
				f.stop()
				f.must(PauseSources(f.catalog))
				f.open()
				f.commit("g", "mail", 7)
				f.pass(time.Minute)
				f.equal("map[g mail:3]", f.committed())
				f.has(f.mail().Problem, "paused")
				if next == "force" {
					f.has(f.send(f.request(migrate.Finish, "mail.*"), time.Minute).Error, "paused")
					f.succeed(f.force("mail.*"), time.Minute)
					f.equal("map[g mail:3]", f.committed())
					return
				}
				f.do(migrate.Start, "mail.*")
				f.pass(time.Minute)
				f.equal("map[g mail:7]", f.committed(), f.mail().Problem)
			})
		})
	}
}

func TestPausedStandbyWithoutCopiesSaysSo(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.complete()
		f.must(f.source.DeleteTopic("mail"))
		f.must(f.catalog.DeleteTopic("mail"))
		f.pass(time.Minute)
		f.stop()
		f.must(PauseSources(f.catalog))
		f.open()
		f.pass(time.Minute)
		f.incomplete("copying is paused")
	})
}
