// Package access decides how the ACLs and quotas of this cluster follow those of a copy's source, and lists the
// differences that remain. It does no I/O.
//
// A decision has three inputs: both sides, and a ledger of the rules and quotas that were copied. Without the ledger, a
// rule that an operator has removed here would look like a new rule of the source.
package access

import (
	"ottla/internal/protocol/migrate"
)

// The values of migrate.Item.Kind.
const (
	kindACL     = "acl"
	kindQuota   = "quota"
	kindSetting = "setting"
)

// everything is the name of a difference that concerns all of its kind.
const everything = "*"

// Origin is the ledger's value for a rule or a quota. The values are stored. An unknown one acts like Found.
type Origin string

// A rule or quota with any origin is never added again. The empty origin means that the ledger has no entry.
const (
	// Copied marks a rule that a copy has added. Only such a rule follows the source's removal. A copied quota has its
	// value as its origin.
	Copied Origin = "copied"
	// Found marks a rule or quota of the source that this cluster already had.
	Found Origin = "found"
	// Doubted marks one that was missing, although a version without a ledger may have copied it.
	Doubted Origin = "doubted"
)

const (
	revokedButKept = "the source has revoked this access, but the rule is kept, because other topics may need it; replace it with `ottla acl`"
	removedHere    = "was removed on this cluster, and is not restored"
	doubted        = "is not added, because an earlier version may have copied it, and it may have been removed here since"
)

// Report describes a plan to the user.
type Report struct {
	// Spared means that the plan has withheld a removal because of its Doubt.
	Spared bool
	// Copied includes the rules and quotas that this cluster already has.
	Copied, Skipped []migrate.Item
	Differences     []migrate.Difference
	// Lacking repeats the warnings about rules and quotas of the source that this cluster lacks. OnlyHere repeats those
	// about the opposite case.
	Lacking  []migrate.Difference
	OnlyHere []migrate.Item
}

func (r *Report) differ(kind string, severity migrate.Severity, name, reason string) {
	d := migrate.Difference{Kind: migrate.OfAccess, Severity: severity, Name: name, Reason: reason}
	if kind == kindQuota {
		d.Kind = migrate.OfQuotas
	}
	r.Differences = append(r.Differences, d)
}

// skip lists a rule or quota of the source that this cluster does not get.
func (r *Report) skip(kind string, severity migrate.Severity, name, reason string) {
	r.Skipped = append(r.Skipped, migrate.Item{Kind: kind, Name: name, Reason: reason})
	r.differ(kind, severity, name, reason)
}

// lack is skip for a warning about something that the source's clients would miss here.
func (r *Report) lack(kind, name, reason string) {
	r.skip(kind, migrate.Warning, name, reason)
	r.Lacking = append(r.Lacking, r.Differences[len(r.Differences)-1])
}

// keep lists a rule or quota that only this cluster has.
func (r *Report) keep(kind, name string) {
	r.skip(kind, migrate.Warning, name, "exists only on this cluster, and is kept")
	r.OnlyHere = append(r.OnlyHere, migrate.Item{Kind: kind, Name: name, Reason: "the source does not have it"})
}

// NoRules returns the report for a copy in which no ACL is compared.
func NoRules(severity migrate.Severity, reason string) (r Report) {
	r.skip(kindACL, severity, everything, reason)
	return r
}

// NoQuotas returns the report for a copy in which no quota is compared.
func NoQuotas(severity migrate.Severity, reason string) (r Report) {
	r.skip(kindQuota, severity, everything, reason)
	return r
}
