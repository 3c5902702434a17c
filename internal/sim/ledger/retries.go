package ledger

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/world"
)

// lastBatches has the last batch of each idempotent producer in each partition. Guarded by Ledger.Mu.
type lastBatches struct {
	all   []Batch
	index map[batchSender]int // in all; nil disables the list
}

type batchSender struct {
	client   *Client
	producer int64
	place    Place
}

// KeepLastBatches enables RecognizedBatches for the batches that are built from now on.
func (l *Ledger) KeepLastBatches() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.last.index = map[batchSender]int{}
}

func (l *Ledger) keepBatch(k *Client, b Batch) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if l.last.index == nil || k.Pid < 0 {
		return
	}
	sender := batchSender{k, k.Pid, b.Record.Place}
	if i, known := l.last.index[sender]; known {
		l.last.all[i] = b
		return
	}
	l.last.index[sender] = len(l.last.all)
	l.last.all = append(l.last.all, b)
}

// RecognizedBatches returns the last batches whose retry the manual promises to recognize. It must follow an audit at
// rest. copied is when the primary's data last came from a copy, which knows only the producers whose records it has.
// A broker also knows the others for a day of its own running time, which no history reaches.
func (l *Ledger) RecognizedBatches(copied time.Time) (all []Batch) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, b := range l.last.all {
		r := b.Record
		stored := r.Offset >= 0 && !r.Hasty && !r.Refused && !r.MayHaveMoved()
		known := r.Gone.IsZero() || r.Stored.After(copied)
		// The record of a torn transaction has no Txn, but its producer has moved on to a later epoch.
		current := b.Request.TransactionID == nil || r.State() == FateOpen
		if stored && known && current {
			all = append(all, b)
		}
	}
	return all
}

var repeatedBatchIsFenced = NewExcuse("a retry in an open transaction is refused",
	"The transaction may have timed out, or ended in a reported loss. A refusal stores nothing twice.")

// Repeat sends an acknowledged batch again, as if its response had been lost. It must get the same offset.
func (k *Client) Repeat(b Batch) error {
	r := b.Record
	resp, err := k.Request(r.Place.Route(), b.Request)
	k.L.Mu.Lock()
	defer k.L.Mu.Unlock()
	switch {
	case err != nil && !world.MayRetry(err) && r.Txn != nil:
		repeatedBatchIsFenced.Use()
		return nil
	case err != nil && !world.MayRetry(err):
		return RuleResume.Broken("a retry of %v ends its producer: %v", r, err)
	case err != nil:
		return fmt.Errorf("a retry of %v: %w", r, err)
	}
	if got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset; got != r.Offset {
		return RuleResume.Broken("a retry of %v is stored again, at offset %d", r, got)
	}
	return nil
}
