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

// An open transaction keeps a restarted copy from catching up, so it reports the stored time until that ends.
func TestStoredTimeOfStandbyStaysRecent(t *testing.T) {
	storedAge := func(f *fixture) time.Duration { return time.Since(f.manager.copies()[0].CompleteUntil) }
	t.Run("idle topic", func(t *testing.T) {
		run(t, func(f *fixture) {
			f.startStandby("mail")
			f.pass(time.Minute)
			writes := map[time.Time]bool{}
			for range 3 * completeInterval / followPauseMin {
				f.pass(followPauseMin)
				writes[f.manager.copies()[0].CompleteUntil] = true
				if age := storedAge(f); age > completeInterval+10*time.Second {
					f.Fatalf("the stored time is %v old", age)
				}
			}
			if len(writes) > 4 {
				f.Errorf("the time had %d stored values in three intervals, want at most 4", len(writes))
			}
		})
	})
	t.Run("after an outage", func(t *testing.T) {
		run(t, func(f *fixture) {
			f.startStandby("mail")
			f.pass(time.Minute)
			f.setOutage("refused")
			f.pass(4 * storeInterval)
			f.setOutage("")
			f.pass(2 * time.Minute)
			if age := storedAge(f); age > completeInterval {
				f.Fatalf("the stored time is %v old", age)
			}
		})
	})
}
