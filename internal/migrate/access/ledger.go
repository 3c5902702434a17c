package access

import (
	"fmt"
	"strings"

	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
)

// Ledger is the stored ledger of one source.
type Ledger struct {
	Rules  map[acl.Rule]Origin
	Quotas map[Quota]Origin

	prefix string
}

// ReadLedger decodes the entries of a source from the table of all ledgers. It ignores kinds that it does not know.
func ReadLedger(clusterID string, table map[string]string) (Ledger, error) {
	l := Ledger{map[acl.Rule]Origin{}, map[Quota]Origin{}, fmt.Sprintf("%+q ", clusterID)}
	for key, origin := range table {
		rest, own := strings.CutPrefix(key, l.prefix)
		var err error
		switch kind, rest, _ := strings.Cut(rest, " "); {
		case own && kind == kindACL:
			var r acl.Rule
			r, err = acl.ParseKey(rest)
			l.Rules[r] = Origin(origin)
		case own && kind == kindQuota:
			var q Quota
			q.Key, rest, _ = strings.Cut(rest, " ")
			q.Entity, err = quota.ParseKey(rest)
			l.Quotas[q] = Origin(origin)
		}
		if err != nil {
			return Ledger{}, fmt.Errorf("failed to read the list of copied ACLs and quotas: %w", err)
		}
	}
	return l, nil
}

// RuleKey returns the key of a rule's entry.
func (l Ledger) RuleKey(r acl.Rule) string { return l.prefix + kindACL + " " + r.Key() }

// QuotaKey returns the key of a quota's entry.
func (l Ledger) QuotaKey(q Quota) string {
	return l.prefix + kindQuota + " " + q.Key + " " + q.Entity.Key()
}
