package coordinator

import "fmt"

// playedTxn is a transaction in the crash scenario. Each offset that it commits is unique in the scenario, and no other
// offset is committed for the same partition until the transaction completes.
type playedTxn struct {
	offsets []txnCommit // the acknowledged offset commits
	commit  bool        // true to commit, false to abort
}

func offsetName(m commit) string { return fmt.Sprintf("%s %s %d", m.group, m.topic, m.partition) }

// txnCommit commits an offset in a transaction.
func (p *played) txnCommit(w *world, m txnCommit) error {
	exists := of(p.gone, m.group).attempt("exists")
	// Track the partition, so that the test checks that its committed offset is unchanged while the transaction is
	// open.
	of(p.offsets, offsetName(m.commit))
	if p.txns[m.producer] == nil {
		p.txns[m.producer] = &playedTxn{}
	}
	if w.txnCommit(m) != 0 {
		return errOver
	}
	exists()
	p.txns[m.producer].offsets = append(p.txns[m.producer].offsets, m)
	return nil
}

// end commits or aborts a transaction. After an abort, a group that has no other offsets may disappear.
func (p *played) end(w *world, producer int64, commit bool) error {
	txn := p.txns[producer]
	txn.commit = commit
	var acks []func()
	for _, m := range txn.offsets {
		if commit {
			acks = append(acks, of(p.offsets, offsetName(m.commit)).attempt(fmt.Sprint(m.offset)))
		} else {
			of(p.gone, m.group).attempt("")
		}
	}
	if w.end(producer, 0, txn.offsets[0].group, commit) != nil {
		return errOver
	}
	for _, ack := range acks {
		ack()
	}
	delete(p.txns, producer)
	return nil
}

// firstTxns runs plain commits and the first transactions of the scenario. It leaves the transaction of producer 3
// open.
func (p *played) firstTxns(w *world) error {
	if err := p.commits(w, simple("a", "t0", 0, 3), simple("b", "t0", 0, 2), simple("a", "t0", 0, 4)); err != nil {
		return err
	}
	for _, m := range []txnCommit{
		by(1, simple("a", "t1", 0, 101)), by(1, simple("a", "t1", 1, 102)), by(2, simple("x", "t1", 0, 201)), by(3, simple("a", "t2", 0, 301)),
	} {
		if err := p.txnCommit(w, m); err != nil {
			return err
		}
	}
	if err := p.end(w, 1, true); err != nil {
		return err
	}
	return p.end(w, 2, false)
}

// lastTxns runs plain commits and the last transactions of the scenario. It leaves those of producers 4 and 5 open.
func (p *played) lastTxns(w *world) error {
	if err := p.commits(w, simple("a", "t0", 0, 6), simple("f", "t0", 0, 1)); err != nil {
		return err
	}
	if err := p.txnCommit(w, by(1, simple("f", "t1", 0, 111))); err != nil {
		return err
	}
	if err := p.end(w, 1, true); err != nil {
		return err
	}
	for _, m := range []txnCommit{by(4, simple("f", "t1", 0, 401)), by(4, simple("y", "t1", 0, 402)), by(5, simple("f", "t2", 0, 501))} {
		if err := p.txnCommit(w, m); err != nil {
			return err
		}
	}
	p.txns[4].commit = true
	return nil
}

// endAll writes markers for all transactions whose completion was not acknowledged, as the transaction coordinator does
// after a crash. Some markers may be duplicates.
func (p *played) endAll(w *world) error {
	for producer, txn := range p.txns {
		for _, m := range txn.offsets {
			if err := w.end(producer, 0, m.group, txn.commit); err != nil {
				return fmt.Errorf("end of the transaction of producer %d: %w", producer, err)
			}
			offset, code := w.fetch(m.group, m.topic, m.partition)
			if code != 0 || (offset == m.offset) != txn.commit {
				return fmt.Errorf("producer %d, committed %t: offset of %s is %d (code %d), the transaction's is %d", producer, txn.commit,
					offsetName(m.commit), offset, code, m.offset)
			}
		}
	}
	return nil
}
