package manager

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

func TestCopyThatMayNotReadIsRefused(t *testing.T) {
	run(t, func(f *fixture) {
		f.do(migrate.Start, "mail")
		f.with(func() {
			f.onReport = func(_ string, p *migrate.Progress) {
				p.End, p.Problem = p.End-1, survey.Explain(kerr.TopicAuthorizationFailed).Error()
			}
		})
		dryRun := f.request(migrate.Finish, "mail")
		dryRun.DryRun = true
		f.equal("[records mail]", blocking(f.send(dryRun, time.Minute)))
		f.has(f.send(f.request(migrate.Finish, "mail"), time.Minute).Error, "nothing was opened")
	})
}

// With many groups, reading their offsets takes most of a cut-over's time.
func TestCutOverReadsTheOffsetsTwice(t *testing.T) {
	run(t, func(f *fixture) {
		f.commit("g", "mail", 3)
		f.do(migrate.Start, "mail")
		f.pass(10 * time.Second)
		f.commit("g", "mail", 5)
		reads := 0
		f.source.ControlKey(int16(kmsg.OffsetFetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			f.with(func() { reads++ })
			return nil, nil, false
		})
		f.succeed(f.request(migrate.Finish, "mail"), activePeriod+time.Second)
		const ofFollower = int(activePeriod / followPauseMin)
		if f.with(func() { reads -= ofFollower }); reads != 2 {
			t.Errorf("the cut-over has read the offsets %d times", reads)
		}
	})
}
