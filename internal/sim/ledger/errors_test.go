package ledger

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/sim/world"
)

// TestDeletionExcusesOnlyItsErrors checks which errors of a running client a deletion or a loss excuses.
func TestDeletionExcusesOnlyItsErrors(t *testing.T) {
	recreate := func(j *judgedLedger) {
		j.Conclude(j.DeleteTopic(j.p.Topic), nil)
		j.Conclude(j.CreateTopic(j.p.Topic), nil)
	}
	truncate := func(j *judgedLedger) { j.Conclude(j.DeleteRecords(j.p, 1), nil) }
	refuse := func(j *judgedLedger) { j.Decide(j.DeleteTopic(j.p.Topic), FateRefused) }
	gap := kerr.OutOfOrderSequenceNumber
	for _, c := range []struct {
		name, used, failed string // the topics of the requests before and after the event
		event              func(*judgedLedger)
		err                error
		excused            bool
	}{
		{"a gap in the successor", "t", "t", recreate, gap, true},
		{"a missing topic", "t", "t", recreate, kerr.UnknownTopicOrPartition, true},
		{"another error", "t", "t", recreate, kerr.ProducerFenced, false},
		{"another topic", "u", "u", recreate, gap, false},
		{"a request without a topic", "t", "", recreate, kerr.InvalidTxnState, false},
		{"a client that knows only the successor", "u", "t", recreate, gap, false},
		{"a deletion of records", "t", "t", truncate, gap, false},
		{"a refused deletion", "t", "t", refuse, gap, false},
		{"a violation", "t", "t", recreate, RuleVanishes.Broken("wrong"), false},
		{"a loss", "t", "t", (*judgedLedger).Disrupt, kerr.ProducerFenced, true},
		{"a corrupt record after a loss", "t", "t", (*judgedLedger).Disrupt, kerr.InvalidRecord, false},
		{"a broker's failure after a loss", "t", "t", (*judgedLedger).Disrupt, kerr.UnknownServerError, false},
		{"a violation after a loss", "t", "t", (*judgedLedger).Disrupt, RuleVanishes.Broken("wrong"), false},
	} {
		j := &judgedLedger{Ledger: &Ledger{C: new(world.Cluster)}, p: Place{&Topic{Name: "t", Partitions: 1}, 0}}
		k, since := j.client(), j.Now()
		k.use(c.used)
		c.event(j)
		got := j.JudgeError(k.use(c.failed)(c.err), since, false)
		if (got == nil) != c.excused {
			t.Errorf("%s: got %v, want excused=%v", c.name, got, c.excused)
		}
	}
}
