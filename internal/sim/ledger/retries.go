package ledger

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/world"
)

// repeatTimeMax bounds the time from the choice of batches at a rest to their retries.
const repeatTimeMax = 15 * time.Second

// lastBatches has the last batch of each idempotent producer in each partition. Guarded by Ledger.Mu.
type lastBatches struct {
	all   []Batch
	index map[batchSender]int // in all; nil disables the list
	// expiration is producer.id.expiration.ms, or 0 for the default: a day of running time, which no history reaches.
	expiration time.Duration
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

// ExpireProducersAfter enters the brokers' producer.id.expiration.ms.
func (l *Ledger) ExpireProducersAfter(expiration time.Duration) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.last.expiration = expiration
}

func (l *Ledger) keepBatch(k *Client, b Batch) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if l.last.index == nil || k.Pid < 0 {
		return
	}
	sender := batchSender{client: k, producer: k.Pid, place: b.Record.Place}
	if i, known := l.last.index[sender]; known {
		l.last.all[i] = b
		return
	}
	l.last.index[sender] = len(l.last.all)
	l.last.all = append(l.last.all, b)
}

// RecognizedBatches returns the last batches whose retry the manual promises to recognize. It must follow an audit at
// rest. copied is when the primary's data last came from a copy, which knows only the producers whose records it has.
// A broker also knows the others until their expiration.
func (l *Ledger) RecognizedBatches(copied time.Time) (all []Batch) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, b := range l.last.all {
		r := b.Record
		stored := r.Offset >= 0 && !r.Hasty && !r.Refused && !r.MayHaveMoved()
		known := r.Gone.IsZero() || r.Stored.After(copied)
		// The record of a torn transaction has no Txn, but its producer has moved on to a later epoch.
		current := b.Request.TransactionID == nil || r.State() == FateOpen
		if !stored || !known || !current {
			continue
		}
		if l.mayBeForgotten(b) {
			excuseExpiredProducer.Use()
			continue
		}
		all = append(all, b)
	}
	return all
}

var excuseExpiredProducer = NewExcuse("an expired producer does not repeat its last batch",
	"The producer was idle for producer.id.expiration.ms, and the partition may no longer retain that batch.")

// mayBeForgotten reports whether the brokers may forget the producer of its last batch before a retry arrives.
func (l *Ledger) mayBeForgotten(b Batch) bool {
	by := time.Now().Add(repeatTimeMax)
	if l.last.expiration == 0 || by.Sub(b.Record.Created) < l.last.expiration {
		return false
	}
	retained := func(r *Record) bool { return r.Gone.IsZero() && r.removable(by) == "" }
	return !retained(b.Record) && !slices.ContainsFunc(b.others, retained)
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
