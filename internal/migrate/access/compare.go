package access

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// compare lists the ways in which the rules in result give more access to the moving topics and groups than the source
// does. It also lists the rules that only this cluster has. The rules that it lacks are listed already.
func (p *planner) compare(result ruleSet) {
	widens := map[acl.Rule]bool{} // for each rule that only one side has
	for _, name := range p.Topics {
		p.compareResource(result, ofTopic, name, widens)
	}
	for _, name := range p.Groups {
		p.compareResource(result, ofGroup, name, widens)
	}
	for _, r := range slices.SortedFunc(maps.Keys(widens), func(a, b acl.Rule) int { return a.Compare(&b) }) {
		if p.spared[r] { // It is listed already.
			continue
		}
		switch {
		case widens[r] && denies(r):
			p.differ(kindACL, migrate.Blocking, r.String(),
				"this cluster lacks the rule, and allows what it denies on the source")
		case widens[r]:
			p.differ(kindACL, migrate.Blocking, r.String(), revokedButKept)
		case result.has[r]:
			p.keep(kindACL, r.String())
		}
	}
}

func (p *planner) compareResource(result ruleSet, kind kmsg.ACLResourceType, name string, widens map[acl.Rule]bool) {
	there := p.source.on(kind, name)
	here := result.on(kind, name)
	open := p.Authorizer.AllowIfNoRule
	both := slices.Concat(there, here)
	name = display(name)
	wider := func(through func(request) bool) bool {
		return anyRequest(kind, both, p.Authorizer.SuperUsers, func(q request) bool {
			return through(q) && q.allowedBy(here, open) && !q.allowedBy(there, false)
		})
	}
	switch {
	case len(both) == 0 && open && p.SourceClosed:
		p.differ(kindACL, migrate.Blocking, name,
			"the "+acl.ResourceFlag(kind)+" has no ACL, so only super users have access on the source, but allow.everyone.if.no.acl.found opens it to all users here; add a rule with `ottla acl add`")
		return
	case len(there) == 0 && kind == ofTopic:
		p.skip(kindACL, migrate.Warning, name, "the source has no ACL for the topic; super.users and allow.everyone.if.no.acl.found are not copied")
	case len(there) > 0 && len(here) == 0 && wider(func(request) bool { return true }):
		p.differ(kindACL, migrate.Blocking, name,
			"the "+acl.ResourceFlag(kind)+" has ACLs on the source and none here, so allow.everyone.if.no.acl.found opens it to all users; add its rules with `ottla acl add`")
		return
	}
	for _, r := range both {
		if widens[r] || p.source.has[r] == result.has[r] {
			continue
		}
		// A rule that the operator has added here is a decision, and not a fault of the copy.
		missingDeny := denies(r) && p.source.has[r]
		revokedAllow := allows(r) && result.has[r] && p.Ledger[r] == Copied
		suspect := missingDeny || revokedAllow
		widens[r] = suspect && wider(func(q request) bool { return r.Decides(q.who, q.op) })
	}
}
