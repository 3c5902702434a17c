package advice

import (
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/evidence"
)

// Kafka 4.3.1 ran out of memory again when it was restarted with its usual expiration soon after a recovery, because
// the snapshots of idle partitions still held the entries.
func TestUndoKeepsTheShortExpiration(t *testing.T) {
	const warning = "# Restore the expiration no sooner than "
	for version, key := range map[string]string{"4.3": "producer", "3.3": "transactional"} {
		s, v := ill(version)
		s.Brokers[0].Answered = false
		all := advise(s, v)
		before, after, _ := strings.Cut(find(all, "R1-crash-loop").Undo, warning)
		if !strings.Contains(before, "RESTART") || strings.Contains(before, key) || !strings.Contains(after, key) {
			t.Errorf("%s: want the restart, the warning, and then the setting; got:\n%s%s", version, before, after)
		}
		id := map[string]string{"4.3": "R1-expiration", "3.3": "R1-transactional"}[version]
		if undo := find(all, id).Undo; !strings.HasPrefix(undo, warning) {
			t.Errorf("%s: the undo of %s has no warning:\n%s", version, id, undo)
		}
	}
}

func TestExpirationPromisesNothingForFutureDates(t *testing.T) {
	for future, dated := range map[int64]bool{1: false, 100: true} {
		s, v := ill("4.3")
		v.Horsemen[2].Status = judge.Found
		s.Tails = []evidence.Tail{{Topic: "payments.audit", Batches: 100, Idempotent: 100, Future: future}}
		all := advise(s, v)
		r := find(all, "R1-expiration")
		if (r.Frees == nil) != dated || strings.Contains(r.Effect, "does not free the entries of payments.audit") != dated {
			t.Errorf("%d of 100 batches are dated in the future: frees %+v: %s", future, r.Frees, r.Effect)
		}
		if r := find(all, "R4-future"); (r.Priority != "") != dated {
			t.Errorf("%d of 100 batches are dated in the future: rejecting them has priority %q", future, r.Priority)
		}
	}
}
