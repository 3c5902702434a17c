package pidstore

import "ottla/internal/storage/producer"

// ChangedSince reports whether a transaction of the pinned producer may have begun or ended at or after offset. The
// offset must not be below the end that the log had when the partition was loaded. Like Check, it must be called under
// the lock that serializes the partition's appends.
func (p *Partition) ChangedSince(pin *Pin, offset int64) bool {
	n := p.s.slab.node(pin.node)
	sh := p.s.shard(n.hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if n.state == known && n.ahead.Txn.End > 0 {
		return n.ahead.Txn.ChangedSince(offset)
	}
	return p.forgottenEnd.Load() > offset // one of the forgotten markers may have been this producer's
}

// noteForgotten must be called before an entry is deleted. Only the applier calls it.
func (p *Partition) noteForgotten(e *producer.Entry) {
	p.forgottenEnd.Store(max(p.forgottenEnd.Load(), e.Txn.End))
}
