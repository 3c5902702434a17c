package ledger

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file judges the errors and the records of a producer whose transaction has outlasted its timeout.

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

var excuseUnnoticedAbort = NewExcuse("compaction removes a record of a transaction that its producer has left open",
	"The broker aborts a transaction when its timeout expires, which an idle producer does not notice: docs/use/transactions.md.")

// hasTimedOutLocked reports whether the broker has ended the transaction of a record, which its producer has left open
// for longer than the timeout. The ledger keeps it open, so that the record is missed if a commit succeeds after all.
func (l *Ledger) hasTimedOutLocked(r *Record, x *Consumed) bool {
	return r.State() == FateOpen && r.Offset < x.Stable && l.Now().Sub(l.firstWriteLocked(r.Txn)) >= r.Txn.timeout
}

// FirstWriteIn returns when the first record of a transaction was sent. It is zero if there is none, or txn is nil.
func (l *Ledger) FirstWriteIn(txn *Change) time.Time {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.firstWriteLocked(txn)
}

func (l *Ledger) firstWriteLocked(txn *Change) time.Time {
	for _, r := range l.Records {
		if txn != nil && r.Txn == txn {
			return r.Created
		}
	}
	return time.Time{}
}
