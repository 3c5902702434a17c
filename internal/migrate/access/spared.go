package access

import (
	"maps"
	"slices"
	"strings"

	"ottla/internal/storage/catalog"
)

// A rule or quota that the operator removes here is never added again. That must not apply if the operator only repeats
// a removal that a plan has withheld, so the ledger marks those. A mark is a separate entry, which earlier versions
// ignore.

const kindSpared = "spared"

// Edits has new values for entries of the ledger, by key. An empty value removes the entry. They must be stored before
// the changes of their plan.
type Edits map[string]string

// Entries returns the edits in the order of their keys, in which an entry is removed before its mark.
func (e Edits) Entries() (entries []catalog.Entry) {
	for _, key := range slices.Sorted(maps.Keys(e)) {
		entries = append(entries, catalog.Entry{Key: key, Value: e[key], Removed: e[key] == ""})
	}
	return entries
}

// PlanRules is in.Plan with this ledger.
func (l Ledger) PlanRules(in Rules) (RulePlan, Edits) {
	edits := l.unusedMarks()
	here := newRuleSet(in.Here)
	source := newRuleSet(in.Source)
	in.Ledger = maps.Clone(l.Rules)
	for r := range l.Rules {
		if l.settle(edits, l.RuleKey(r), here.has[r], source.has[r]) {
			delete(in.Ledger, r)
		}
	}
	p := in.Plan()
	for r := range p.spared {
		l.mark(edits, l.RuleKey(r))
	}
	return p, edits
}

// PlanQuotas is in.Plan with this ledger.
func (l Ledger) PlanQuotas(in Quotas) (QuotaPlan, Edits) {
	edits := l.unusedMarks()
	source := in.sourceValues(&Report{})
	in.Ledger = maps.Clone(l.Quotas)
	for q := range l.Quotas {
		if l.settle(edits, l.QuotaKey(q), in.Here[q.Entity][q.Key] > 0, source[q] > 0) {
			delete(in.Ledger, q)
		}
	}
	p := in.Plan()
	for _, q := range p.spared {
		l.mark(edits, l.QuotaKey(q))
	}
	return p, edits
}

// settle ends a withheld removal that the source has undone, or that the operator has repeated. It reports the latter.
func (l Ledger) settle(edits Edits, key string, isHere, isThere bool) (repeated bool) {
	switch {
	case l.marks[key] && !isHere:
		edits[key] = ""
		edits[l.markKey(key)] = ""
		return true
	case l.marks[key] && isThere:
		edits[l.markKey(key)] = ""
	}
	return false
}

func (l Ledger) mark(edits Edits, key string) {
	if !l.marks[key] {
		edits[l.markKey(key)] = "true"
	}
}

// unusedMarks removes the marks whose entries are gone.
func (l Ledger) unusedMarks() Edits {
	edits := Edits{}
	for key, hasEntry := range l.marks {
		if !hasEntry {
			edits[l.markKey(key)] = ""
		}
	}
	return edits
}

func (l Ledger) markKey(key string) string {
	return l.prefix + kindSpared + " " + strings.TrimPrefix(key, l.prefix)
}
