package access

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/quota"
)

// Quota identifies one limit of an entity.
type Quota struct {
	Entity quota.Entity
	Key    string
}

// Quotas is the input of a decision about quotas. It covers all of them, because they belong to clients, not to topics.
type Quotas struct {
	// Source has one value in each entry.
	Source []kmsg.AlterClientQuotasRequestEntry
	// Check returns the entity of an entry, or the reason why this cluster rejects the entry.
	Check  func(*kmsg.AlterClientQuotasRequestEntry) (entity quota.Entity, reason string)
	Here   map[quota.Entity]quota.Limits
	Ledger map[Quota]Origin
	// Doubt, unless it is empty, is the reason why no quota is removed although the source lacks it.
	Doubt string

	// InUse means that this cluster serves other topics. A new default quota would limit their clients.
	InUse bool
	// Moved means that a cut-over has taken place, so that the source no longer knows all clients of a copied quota.
	Moved bool
	// Untracked means that a version without a ledger has started a copy from the source.
	Untracked bool
}

// QuotaChange changes the ledger's entry of a quota. If Set is true, it also sets the quota, or removes it for 0.
type QuotaChange struct {
	Quota
	Origin Origin
	Set    bool
	Value  float64
}

// QuotaPlan is a decision about quotas. Its differences describe the state after the changes.
type QuotaPlan struct {
	Report
	Changes []QuotaChange

	spared []Quota // kept because of Doubt
}

// sourceValues returns the quotas of the source, and lists in r those that this cluster rejects.
func (in Quotas) sourceValues(r *Report) map[Quota]float64 {
	source := map[Quota]float64{}
	for _, e := range in.Source {
		if entity, reason := in.Check(&e); reason != "" {
			r.lack(kindQuota, describe(e.Entity, e.Ops[0].Key, e.Ops[0].Value), reason)
		} else {
			source[Quota{entity, e.Ops[0].Key}] = e.Ops[0].Value
		}
	}
	return source
}

// Plan decides which quotas to set and to remove.
func (in Quotas) Plan() (p QuotaPlan) {
	source := in.sourceValues(&p.Report)
	all := maps.Clone(source)
	for q := range in.Ledger {
		all[q] = source[q]
	}
	for q, value := range all {
		in.plan(&p, q, value)
	}
	slices.SortFunc(p.Differences, func(a, b migrate.Difference) int { return cmp.Compare(a.Name, b.Name) })
	return p
}

// plan decides about one quota. A valid value is positive, so 0 means that a side lacks the quota.
func (in Quotas) plan(p *QuotaPlan, q Quota, there float64) {
	here := in.Here[q.Entity][q.Key]
	origin := in.Ledger[q]
	// The origin of a copied quota is its value. If that is still the value here, no operator has changed it.
	untouched := origin == Origin(number(here))
	name := q.describe(cmp.Or(there, here))
	reason := ""
	switch {
	case here == there:
		if here > 0 && !untouched && origin != Found {
			p.Changes = append(p.Changes, QuotaChange{Quota: q, Origin: Found})
		}
	case untouched && !in.Moved && there == 0 && in.Doubt != "":
		p.Spared = true
		p.spared = append(p.spared, q)
		p.differ(kindQuota, migrate.Blocking, name, in.Doubt)
	case untouched && !in.Moved && there == 0:
		p.Changes = append(p.Changes, QuotaChange{Quota: q, Set: true})
	case there == 0:
		p.keep(kindQuota, name)
	case here > 0 && (!untouched || in.Moved):
		reason = "this cluster keeps its value of " + number(here)
		if origin == "" {
			p.Changes = append(p.Changes, QuotaChange{Quota: q, Origin: Found})
		}
	case origin == "" && in.Untracked:
		p.Changes = append(p.Changes, QuotaChange{Quota: q, Origin: Doubted})
		reason = doubted
	case origin == Doubted:
		reason = doubted
	case origin != "" && !untouched:
		reason = removedHere
	case in.InUse && q.isDefault():
		reason = "a default would also limit the clients of this cluster's other topics; if you need it, use `ottla quota set`"
	default:
		p.Changes = append(p.Changes, QuotaChange{Quota: q, Origin: Origin(number(there)), Set: true, Value: there})
	}
	if reason != "" {
		p.lack(kindQuota, name, reason)
	} else if there > 0 {
		p.Copied = append(p.Copied, migrate.Item{Kind: kindQuota, Name: name})
	}
}

// Pending lists the Changes as differences, for a report that precedes them. The reasons name actor as the step
// that applies them.
func (p QuotaPlan) Pending(actor string) (r Report) {
	for _, c := range p.Changes {
		if c.Value > 0 {
			r.differ(kindQuota, migrate.Pending, c.describe(c.Value), actor+" sets the quota")
		} else if c.Set {
			r.differ(kindQuota, migrate.Pending, c.describe(0),
				"the source no longer has the quota, so "+actor+" removes it")
		}
	}
	slices.SortFunc(r.Differences, func(a, b migrate.Difference) int { return cmp.Compare(a.Name, b.Name) })
	return r
}

// isDefault reports whether the quota specifies no user, client id or address by name.
func (q Quota) isDefault() bool {
	return q.Entity.User.Text == "" && q.Entity.ClientID.Text == "" && q.Entity.IP.Text == ""
}

func (q Quota) describe(value float64) string {
	var entity []kmsg.AlterClientQuotasRequestEntryEntity
	for _, kind := range quota.Kinds {
		if n := q.Entity.Name(kind); n.Default {
			entity = append(entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind})
		} else if n.Given() {
			entity = append(entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: &n.Text})
		}
	}
	return describe(entity, q.Key, value)
}

// describe omits a value of 0.
func describe(entity []kmsg.AlterClientQuotasRequestEntryEntity, key string, value float64) string {
	var parts []string
	for _, e := range entity {
		if e.Name == nil {
			parts = append(parts, "default "+e.Type)
		} else {
			parts = append(parts, e.Type+" "+phrase.ShellWord(*e.Name))
		}
	}
	slices.Sort(parts)
	if value != 0 {
		key += "=" + number(value)
	}
	return strings.Join(parts, ", ") + ": " + key
}

func number(value float64) string { return strconv.FormatFloat(value, 'f', -1, 64) }
