package transactor

import (
	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/coldstate"
)

// pending is a record that is in the log and not yet in the cold store.
type pending struct {
	statelog.Record
	live        *live
	state       *txn.Txn
	value       []byte // the value for the cold store; nil deletes the id
	before, due int64  // the id's previous and new deadline
}

func (c *Coordinator) queueOptions() statelog.QueueOptions[*pending] {
	fail := func(err error) {
		if c.opts.OnOffline != nil {
			c.opts.OnOffline(err)
		} else {
			c.log.Error("transactions are offline until a restart", "error", err)
		}
		c.SetOffline(err)
	}
	return statelog.QueueOptions[*pending]{Store: c.opts.Store, Put: c.apply, Done: (*pending).applied, Fail: fail}
}

// apply adds a record to a batch of the cold store.
func (c *Coordinator) apply(b *coldstate.Batch, p *pending) error {
	put(b, p.P.Num(), p.live.id, p.value, p.before, p.due)
	return nil
}

// applied removes a record from its id's pending list after it was applied to the cold store or discarded. Records are
// applied in order, so it is always the first in the list.
func (p *pending) applied(bool) {
	p.live.pending = p.live.pending[1:]
	p.live.forgetLocked()
}
