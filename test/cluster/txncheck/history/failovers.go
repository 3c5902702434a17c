package history

import "slices"

// This file decides which anomalies a Failover explains. A lossy one may take all or a part of the commits in its
// window, and the rules below follow the direct effects of that. No rule excuses an aborted read, a duplicate, a moved
// or skipped record, disorder, a fenced commit or a transaction that stays open.

// span is a range of offsets, without its end.
type span struct{ from, to int64 }

func (ck *checker) anyFailover(match func(f *Operation) bool) bool {
	return slices.ContainsFunc(ck.failovers, match)
}

// inWindow reports whether transaction o was in progress while f lost commits.
func (f *Operation) inWindow(o *Operation) bool {
	return f.Lossy && o.End >= f.Begin && o.Begin <= f.Died
}

// mayBeLost reports whether a failover may have lost all or a part of a transaction.
func (ck *checker) mayBeLost(o *Operation) bool {
	return ck.anyFailover(func(f *Operation) bool { return f.inWindow(o) })
}

// outlivesLoss reports whether the client of a transaction may remember sequence numbers, epochs or offsets that a
// failover has lost.
func (ck *checker) outlivesLoss(o *Operation) bool {
	return ck.anyFailover(func(f *Operation) bool { return f.Lossy && o.Connected <= f.End && o.End >= f.Begin })
}

// mayBeRefused reports whether a failover justifies the rejection of a transaction. Before version 2, a coordinator
// that may have lost commits cannot tell an open transaction from its predecessor, even if nothing is lost.
func (ck *checker) mayBeRefused(o *Operation) bool {
	interrupts := func(f *Operation) bool { return o.Version1 && o.Begin <= f.End && o.End >= f.Died }
	return ck.outlivesLoss(o) || ck.anyFailover(interrupts)
}

// findLostCopies fills ck.lostCopies. A transaction that copies is affected if it is in the window of a failover, or if
// it has read records that were then lost.
func (ck *checker) findLostCopies() {
	ck.lostCopies = map[string][]span{}
	for _, f := range ck.failovers {
		isLost := func(r Record) bool {
			s, sent := ck.sent[r.Value]
			return sent && f.inWindow(s.by) && ck.committed.places[r.Value] != r.Place
		}
		spans := map[string]span{}
		for i := range ck.operations {
			o := &ck.operations[i]
			if o.Kind != Transaction || len(o.Offsets) == 0 || o.Outcome == Failed {
				continue
			}
			if !f.inWindow(o) && !slices.ContainsFunc(o.Read, isLost) {
				continue
			}
			for _, r := range o.Read {
				s, found := spans[r.Key]
				if !found {
					s.from = r.Offset
				}
				spans[r.Key] = span{min(s.from, r.Offset), max(s.to, r.Offset+1)}
			}
		}
		for key, s := range spans {
			ck.lostCopies[key] = append(ck.lostCopies[key], s)
		}
	}
}

// mayBeMiscopied reports whether a failover may have lost the input at p, its copy, or the group's offset after it.
func (ck *checker) mayBeMiscopied(p Place) bool {
	return slices.ContainsFunc(ck.lostCopies[p.Key], func(s span) bool { return s.from <= p.Offset && p.Offset < s.to })
}
