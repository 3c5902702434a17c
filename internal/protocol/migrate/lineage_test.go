package migrate

import (
	"strings"
	"testing"
	"time"
)

func TestRestoredEpoch(t *testing.T) {
	const clock, day = 31_000_000, 24 * time.Hour
	started := time.Unix(1_800_000_000, 0)
	for _, c := range []struct {
		first, want int32
		age         time.Duration // of the copy at Unrestored; 0 if that is not set
		due         bool          // after an hour
	}{
		{3, 3 + EpochMargin, time.Minute, false},
		{EpochMargin + 3, 2*EpochMargin + 3, time.Minute, false},
		{clock, clock + EpochMargin, 0, true},
		{clock, clock + restartsMin, time.Second, true},
		{clock, clock + 60, time.Minute, true},
		{clock, clock + 2400, 40 * time.Minute, false},
		{clock, clock + EpochMargin, 100 * day, false},
	} {
		r, base := Record{Started: started}, c.first+EpochMargin
		if c.age > 0 {
			r.Unrestored = started.Add(c.age)
		}
		if got, due := r.RestoredEpoch(base), r.IsUnrestoredDue(base, started.Add(time.Hour)); got != c.want || due != c.due {
			t.Errorf("%+v: got %d, %v", c, got, due)
		}
	}
}

func TestRestoreAfterResumeIsNoticed(t *testing.T) {
	const first = 30 * EpochMargin
	now := time.Now()
	r := Record{Started: now.Add(-24 * time.Hour), Resumed: now, Unrestored: now.Add(time.Minute)}
	if got := r.RestoredEpoch(first+EpochMargin) - first; got != 60 {
		t.Errorf("a restore must add %d to the epochs", got)
	}
}

func TestAdviceNamesResume(t *testing.T) {
	if got := string(CorrectAdvice([]byte(SourceRestored))); !strings.Contains(got, "`ottla migrate resume ") {
		t.Errorf("the advice lacks the command: %s", got)
	}
}
