package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// withheldRule is a rule of the source that is not added, because it would change the access to another resource.
type withheldRule struct {
	acl.Rule
	other string // describes that resource
}

// reportWithheld lists the withheld rules. One that an application of the moving topics needs is blocking, because the
// application would stop at a cut-over that cannot be undone. result has the rules of this cluster after the plan.
func (p *planner) reportWithheld(result ruleSet) {
	// Before the cut-over, OtherGroups includes moving groups. A rule that only they hold back is added by finish.
	atFinish := *p
	atFinish.OtherGroups = slices.DeleteFunc(slices.Clone(p.OtherGroups), func(name string) bool {
		return contains(p.Groups, name)
	})
	for _, w := range p.withheld {
		reason := "the rule would change the access to " + w.other + " on this cluster"
		if allows(w.Rule) && atFinish.affected(w.Rule) != "" && p.locksOut(w.Rule, result) {
			p.skip(kindACL, migrate.Blocking, w.String(),
				reason+", but without it an application of the moving topics loses its access; add the rule, or a narrower one, with `ottla acl add`")
		} else {
			p.lack(kindACL, w.String(), reason+addByHand)
		}
	}
}

// locksOut reports whether the lack of an ALLOW rule takes a READ or a WRITE from an application of the moving topics.
func (p *planner) locksOut(r acl.Rule, result ruleSet) bool {
	names := slices.Concat(r.Covered(ofTopic, p.Topics), r.Covered(ofGroup, p.Groups))
	if r.Resource != ofTopic && !isExact(r) {
		names = append(names, r.Example()) // The application may use a name for which the source has no offsets.
	}
	related := slices.DeleteFunc(slices.Concat(p.Source, p.Here), func(other acl.Rule) bool {
		return r.Principal != acl.AnyPrincipal && other.Principal != r.Principal && other.Principal != acl.AnyPrincipal
	})
	return anyRequest(r.Resource, related, p.Authorizer.SuperUsers, func(q request) bool {
		if !r.Decides(q.who, q.op) || !p.servesApplication(r.Resource, q) || p.isReplaced(r, q) {
			return false
		}
		return slices.ContainsFunc(names, func(name string) bool {
			return q.allowedBy(p.source.on(r.Resource, name), false) &&
				!q.allowedBy(result.on(r.Resource, name), p.Authorizer.AllowIfNoRule)
		})
	})
}

// servesApplication reports whether a request is one that producers or consumers of the moving topics depend on.
func (p *planner) servesApplication(kind kmsg.ACLResourceType, q request) bool {
	switch {
	case q.op != kmsg.ACLOperationRead && q.op != kmsg.ACLOperationWrite:
		return false
	case kind == ofTopic:
		return q.op == kmsg.ACLOperationWrite || !p.isTool(q.who)
	}
	// A reader of the topics needs READ on its groups, and a writer WRITE on its transactional ids.
	return slices.ContainsFunc(p.Topics, func(topic string) bool {
		return q.allowedBy(p.source.on(ofTopic, topic), !p.SourceClosed)
	})
}

// isTool reports whether a user has the permissions of the copy's own: it may describe the source's cluster, and may
// join no group. That user often reads all topics, and is not needed after the cut-over.
func (p *planner) isTool(who acl.Requester) bool {
	has := func(kind kmsg.ACLResourceType, op kmsg.ACLOperation) bool {
		return slices.ContainsFunc(p.Source, func(r acl.Rule) bool {
			return r.Resource == kind && allows(r) && r.Decides(who, op)
		})
	}
	return has(kmsg.ACLResourceTypeCluster, kmsg.ACLOperationDescribe) && !has(ofGroup, kmsg.ACLOperationRead)
}

// isReplaced reports whether the operator has added a narrower rule for a request. Only the operator knows which of the
// names the application uses. A rule that serves only the resources of an earlier wave is no replacement.
func (p *planner) isReplaced(r acl.Rule, q request) bool {
	return slices.ContainsFunc(p.Here, func(own acl.Rule) bool {
		narrower := allows(own) && own.Decides(q.who, q.op) && len(r.Covered(own.Resource, []string{own.Name})) > 0
		if !narrower || p.source.has[own] || p.Ledger[own] == Copied {
			return false
		}
		return p.moves(own) || (own.Resource != ofTopic && len(own.Covered(ofGroup, p.OtherGroups)) == 0)
	})
}
