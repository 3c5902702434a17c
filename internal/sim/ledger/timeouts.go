package ledger

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file judges the errors of a producer whose transaction has outlasted its timeout.

var excuseTimedOut = NewExcuse("a producer is fenced after its transaction's timeout",
	"The coordinator has aborted the transaction, as Kafka does.")

// ExcuseTimeout returns nil instead of an error which reports that the coordinator has aborted the transaction, if its
// timeout has passed. started is when the transaction began, or zero if it has not.
func (k *Client) ExcuseTimeout(err error, started time.Time) error {
	if started.IsZero() || time.Since(started) < k.TxnTimeout {
		return err
	}
	fenced := errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
	// In version 2, the epoch before the abort is that of a retry, so a commit conflicts with the state instead.
	lateCommit := k.Bumps && errors.Is(err, kerr.InvalidTxnState) && k.L.FateOf(k.Txn) == FateUnknown
	if !fenced && !lateCommit {
		return err
	}
	excuseTimedOut.Use()
	return nil
}

// FirstWriteIn returns when the first record of a transaction was sent. It is zero if there is none, or txn is nil.
func (l *Ledger) FirstWriteIn(txn *Change) time.Time {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range l.Records {
		if txn != nil && r.Txn == txn {
			return r.Created
		}
	}
	return time.Time{}
}
