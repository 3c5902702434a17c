package access

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// Ledger is the stored ledger of one source.
type Ledger struct {
	Rules  map[acl.Rule]Origin
	Quotas map[Quota]Origin
	// Settings has the values that a standby follows, by group and key.
	Settings map[string]map[string]string

	prefix string
	marks  map[string]bool // by the key of the marked entry, whether that exists; see spared.go
}

// ReadLedger decodes the entries of a source from the table of all ledgers. It ignores kinds that it does not know.
func ReadLedger(clusterID string, table map[string]string) (Ledger, error) {
	l := Ledger{
		Rules:    map[acl.Rule]Origin{},
		Quotas:   map[Quota]Origin{},
		Settings: map[string]map[string]string{},
		prefix:   prefixOf(clusterID),
		marks:    map[string]bool{},
	}
	for key, origin := range table {
		rest, own := strings.CutPrefix(key, l.prefix)
		if !own { // The entry belongs to another source.
			continue
		}
		var err error
		kind, rest, _ := strings.Cut(rest, " ")
		switch kind {
		case kindACL:
			var r acl.Rule
			r, err = acl.ParseKey(rest)
			l.Rules[r] = Origin(origin)
		case kindQuota:
			var q Quota
			q.Key, rest, _ = strings.Cut(rest, " ")
			q.Entity, err = quota.ParseKey(rest)
			l.Quotas[q] = Origin(origin)
		case kindSpared:
			l.marks[l.prefix+rest] = table[l.prefix+rest] != ""
		case kindSetting:
			name, quoted, _ := strings.Cut(rest, " ")
			var group string
			group, err = strconv.Unquote(quoted)
			if l.Settings[group] == nil {
				l.Settings[group] = map[string]string{}
			}
			l.Settings[group][name] = origin
		}
		if err != nil {
			return Ledger{}, fmt.Errorf("failed to read the list of copied ACLs and quotas: %w", err)
		}
	}
	return l, nil
}

// RuleKey returns the key of a rule's entry.
func (l Ledger) RuleKey(r acl.Rule) string { return l.prefix + kindACL + " " + r.Key() }

// SettingKey returns the key of the entry for a group's setting.
func (l Ledger) SettingKey(group, key string) string {
	return l.prefix + kindSetting + " " + key + " " + strconv.QuoteToASCII(group)
}

// QuotaKey returns the key of a quota's entry.
func (l Ledger) QuotaKey(q Quota) string {
	return l.prefix + kindQuota + " " + q.Key + " " + q.Entity.Key()
}

func prefixOf(clusterID string) string { return fmt.Sprintf("%+q ", clusterID) }

// kindAgreed is the entry with a time at which the source of a standby had all that its ledger lists.
const kindAgreed = "agreed"

// Agreed returns that time from the table of all ledgers, and whether there is an entry. An invalid one gives the zero
// time, for which no topic vouches.
func Agreed(clusterID string, table map[string]string) (time.Time, bool) {
	value, found := table[prefixOf(clusterID)+kindAgreed]
	at, _ := time.Parse(time.RFC3339Nano, value)
	return at, found
}

// SetAgreed returns the edit that sets the time of Agreed.
func SetAgreed(clusterID string, at time.Time) catalog.Entry {
	return catalog.Entry{Key: prefixOf(clusterID) + kindAgreed, Value: at.UTC().Format(time.RFC3339Nano)}
}

// RemoveAgreed returns the edit that removes the time of Agreed.
func RemoveAgreed(clusterID string) catalog.Entry {
	return catalog.Entry{Key: prefixOf(clusterID) + kindAgreed, Removed: true}
}
