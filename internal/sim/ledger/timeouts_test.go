package ledger

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/sim/world"
)

// TestTimeoutExcusesOnlyItsErrors checks which errors are excused when a transaction has been open for long.
func TestTimeoutExcusesOnlyItsErrors(t *testing.T) {
	const timeout = time.Minute
	for _, c := range []struct {
		name       string
		version    int
		idle, open time.Duration // before and after the first record
		fate       TxnFate
		err        error
		excused    bool
	}{
		{"a late commit", 2, 0, timeout, FateUnknown, kerr.InvalidTxnState, true},
		{"a late commit in version 1", 1, 0, timeout, FateUnknown, kerr.ProducerFenced, true},
		{"a late write", 2, 0, timeout, FateOpen, kerr.InvalidProducerEpoch, true},
		{"a commit in time", 2, timeout, timeout / 2, FateUnknown, kerr.InvalidTxnState, false},
		{"a wrong state in version 1", 1, 0, timeout, FateUnknown, kerr.InvalidTxnState, false},
		{"a wrong state without a commit", 2, 0, timeout, FateOpen, kerr.InvalidTxnState, false},
		{"another error", 2, 0, timeout, FateUnknown, kerr.UnknownServerError, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := &judgedLedger{Ledger: &Ledger{C: new(world.Cluster)}, p: Place{&Topic{Name: "t", Partitions: 1}, 0}}
			k := j.client()
			k.Bumps = c.version == 2
			k.TxnTimeout = timeout
			k.Txn = j.openTransaction("id", timeout)
			world.Elapse(c.idle)
			j.stored(k.Txn)
			world.Elapse(c.open + time.Second)
			j.Decide(k.Txn, c.fate)
			got := k.ExcuseTimeout(c.err, j.FirstWriteIn(k.Txn))
			if (got == nil) != c.excused {
				t.Errorf("%s: got %v, want excused=%v", c.name, got, c.excused)
			}
		})
	}
}

// TestOnlyCompactionAfterTheTimeoutRemovesAnOpenRecord checks when a reader of uncommitted records may miss one.
func TestOnlyCompactionAfterTheTimeoutRemovesAnOpenRecord(t *testing.T) {
	const timeout = time.Minute
	for _, c := range []struct {
		name       string
		compacts   bool
		idle, open time.Duration // before and after the record
		stable     int64
		excused    bool
	}{
		{"compacted after the abort", true, 0, timeout, 1, true},
		{"before the timeout", true, timeout, timeout / 2, 1, false},
		{"still open on the broker", true, 0, timeout, 0, false},
		{"without compaction", false, 0, timeout, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			topic := &Topic{Name: "t", Partitions: 1, Compacts: c.compacts}
			j := &judgedLedger{Ledger: &Ledger{C: new(world.Cluster)}, p: Place{topic, 0}}
			txn := j.openTransaction("id", timeout)
			world.Elapse(c.idle)
			j.stored(txn)
			world.Elapse(c.open + time.Second)
			x := j.reads()
			x.Stable = c.stable
			if got := j.CompareUncommitted(j.p, x, time.Time{}); (got == nil) != c.excused {
				t.Errorf("%s: got %v, want excused=%v", c.name, got, c.excused)
			}
		})
	}
}
