package manager

import (
	"testing"
	"time"
)

func TestRestartKeepsThatStandbyHasCaughtUp(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		f.pass(time.Minute)
		f.equal("false", f.mail().CompleteUntil.IsZero())
		f.setOutage("refused")
		f.crash()
		f.equal("false", f.manager.copies()[0].CompleteUntil.IsZero())
	})
}
