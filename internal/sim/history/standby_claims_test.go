package history

import (
	"testing"
	"time"

	"ottla/internal/protocol/migrate"
)

// The time of a standby can be older than a copy. It covers that copy unless its topic is a successor.
func TestClaimOmitsOnlyTopicsDeletedOnBothSites(t *testing.T) {
	claimed := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
	earlier, later := claimed.Add(-time.Second), claimed.Add(time.Second)
	for _, c := range []struct {
		name    string
		dropped droppedCopy
		covered bool
	}{
		{"never deleted", droppedCopy{}, true},
		{"copied again", droppedCopy{at: later}, true},
		{"recreated before the time", droppedCopy{at: later, originalDeleted: earlier}, true},
		{"recreated after the time", droppedCopy{at: later, originalDeleted: later}, false},
	} {
		claims := standbyClaims{
			Standby: migrate.Standby{CompleteUntil: claimed},
			rows:    []migrate.Topic{{Name: "orders", State: migrate.Copying, CompleteUntil: claimed}},
			dropped: map[string]droppedCopy{"orders": c.dropped},
		}
		if until := claims.recordsUntil("orders"); until.IsZero() == c.covered {
			t.Errorf("%s: the copy is claimed until %v, want covered=%v", c.name, until, c.covered)
		}
	}
}
