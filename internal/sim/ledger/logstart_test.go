package ledger

import (
	"testing"
	"time"

	"ottla/internal/sim/world"
)

// An audit enters a raised offset as a write of its own time. A standby may have copied it before that time.
func TestRaisedOffsetResultsFromEarlierCommit(t *testing.T) {
	for _, c := range []struct {
		name     string
		restored bool
		offset   string
		want     bool
	}{
		{"unchanged", false, "1", true},
		{"raised after a restore", true, "5", true},
		{"at the log's start without a restore", false, "5", false},
		{"after the log's start", true, "6", false},
	} {
		j := &judgedLedger{Ledger: &Ledger{C: new(world.Cluster)}, p: Place{&Topic{Name: "t", Partitions: 1}, 0}}
		v := j.committedBefore("g", time.Hour)
		v.atStart["5"] = true
		if c.restored {
			j.FollowLogStarts(nil)
		}
		if got := v.MayResultFrom(c.offset, v.Writes[0]); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
