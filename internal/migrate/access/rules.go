package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// Rules is the input of a decision about ACLs. All lists of names are sorted.
type Rules struct {
	Source, Here []acl.Rule
	// Authorizer has the options of this cluster, or is nil if it has no authorizer.
	Authorizer *acl.Options
	// SourceClosed means that the source is known to deny access to a resource without rules.
	SourceClosed bool
	Ledger       map[acl.Rule]Origin
	// Doubt, unless it is empty, is the reason why no rule is removed although the source lacks it.
	Doubt string

	// Topics and Groups are the ones that move.
	Topics, Groups []string
	// Later has the other topics that are being copied from the source. Their own cut-over compares their rules.
	Later []string
	// OtherTopics and OtherGroups are in use on this cluster. No plan changes the access to them.
	OtherTopics, OtherGroups []string
	// GroupsUnknown means that the groups of this cluster could not be listed.
	GroupsUnknown bool
	// Untracked has the source's topics whose copies were started by a version without a ledger.
	Untracked []string
	// Expects is set for a standby. It reports whether a rule on topics applies to a name that the standby would copy.
	Expects func(acl.Rule) bool
}

// RuleChange changes the ledger's entry of a rule. With the origin Copied it also adds the rule, and with the empty
// origin it removes the rule.
type RuleChange struct {
	Rule   acl.Rule
	Origin Origin
}

// RulePlan is a decision about ACLs. Its differences describe the state after all changes.
type RulePlan struct {
	Report
	// Changes never give more access than the source does. Widening may, so it needs the user's consent, and follows
	// Changes. If only a prefix of either is applied, the next plan has the rest.
	Changes, Widening []RuleChange

	spared map[acl.Rule]bool // kept because of Doubt
}

// planner is the state of one call of Plan.
type planner struct {
	Rules
	RulePlan
	source, here ruleSet
	withheld     []withheldRule
}

// Plan decides which rules to add and to remove.
func (in Rules) Plan() RulePlan {
	if in.Expects != nil {
		in = in.withExpected()
	}
	selected := in.selected()
	p := &planner{
		Rules:    in,
		source:   newRuleSet(slices.DeleteFunc(slices.Clone(in.Source), survey.Closes)),
		here:     newRuleSet(in.Here),
		RulePlan: RulePlan{spared: map[acl.Rule]bool{}},
	}
	if in.Authorizer == nil {
		severity := migrate.Warning
		guardsCopy := func(r acl.Rule) bool { return p.moves(r) && !survey.Closes(r) }
		if in.SourceClosed || slices.ContainsFunc(selected, guardsCopy) {
			severity = migrate.Blocking
		}
		return RulePlan{Report: NoRules(severity, "the source has an authorizer, but this cluster has none, so every client has all permissions on the copies; set authorizer.class.name, or start with --no-acls")}
	}
	if len(p.OtherTopics) == 0 {
		// They can only belong to copies.
		p.OtherGroups = nil
		p.GroupsUnknown = false
	}
	p.planAdditions(selected)
	p.planRemovals()
	result := p.result(slices.Concat(p.Changes, p.Widening))
	p.reportWithheld(result)
	p.compare(result)
	return p.RulePlan
}

// Pending lists the Changes as differences, for a report that precedes them. The reasons name actor as the step
// that applies them.
func (p RulePlan) Pending(actor string) (r Report) {
	for _, c := range p.Changes {
		switch c.Origin {
		case Copied:
			r.differ(kindACL, migrate.Pending, c.Rule.String(), actor+" adds the rule")
		case "":
			r.differ(kindACL, migrate.Pending, c.Rule.String(),
				"the source no longer has the rule, so "+actor+" removes it")
		}
	}
	return r
}

// moves reports whether a rule applies to a topic or group that moves.
func (p *planner) moves(r acl.Rule) bool {
	return len(r.Covered(ofTopic, p.Topics))+len(r.Covered(ofGroup, p.Groups)) > 0
}

// result returns the rules of this cluster after the changes.
func (p *planner) result(changes []RuleChange) ruleSet {
	rules := slices.Clone(p.Here)
	removed := map[acl.Rule]bool{}
	for _, c := range changes {
		removed[c.Rule] = c.Origin == ""
		if c.Origin == Copied {
			rules = append(rules, c.Rule)
		}
	}
	return newRuleSet(slices.DeleteFunc(rules, func(r acl.Rule) bool { return removed[r] }))
}

// planAdditions puts the DENY rules first, so that an interrupted copy grants no more than a complete one.
func (p *planner) planAdditions(selected []acl.Rule) {
	var doubtful ruleSet
	if len(p.Untracked) > 0 {
		var groups []string
		if slices.ContainsFunc(p.Topics, func(t string) bool { return contains(p.Untracked, t) }) {
			groups = p.Groups
		}
		doubtful = newRuleSet(selectRules(p.Source, p.Untracked, groups))
	}
	var missing []acl.Rule // DENY rules
	denying := slices.DeleteFunc(slices.Clone(selected), allows)
	allowing := slices.DeleteFunc(selected, denies)
	for _, r := range slices.Concat(denying, allowing) {
		switch {
		case r.Resource != ofTopic && r.Resource != ofGroup && r.Resource != ofTransaction:
			p.Skipped = append(p.Skipped, migrate.Item{
				Kind:   kindACL,
				Name:   r.String(),
				Reason: "ACLs on the cluster, tokens and users are not copied",
			})
		case survey.Closes(r):
			if p.moves(r) {
				p.skip(kindACL, migrate.Warning, r.String(),
					"the rule closes the source for writes, and would close the topic here too")
			}
		case p.here.has[r]:
			p.listCopied(r)
			if p.Ledger[r] == "" || p.Ledger[r] == Doubted {
				p.Changes = append(p.Changes, RuleChange{r, Found})
			}
		case allows(r) && doubtful.has[r] && p.Ledger[r] == "" && r.Check() == nil:
			p.Changes = append(p.Changes, RuleChange{r, Doubted})
			p.lack(kindACL, r.String(), doubted+addByHand)
		default:
			added := p.add(r, missing)
			if !added && denies(r) {
				missing = append(missing, r)
			}
		}
	}
}

const addByHand = "; if you need it, use `ottla acl add`"

// add plans to add a rule that this cluster lacks, and reports whether that is possible.
func (p *planner) add(r acl.Rule, missing []acl.Rule) bool {
	if reason := p.obstacle(r); reason != "" {
		p.lack(kindACL, r.String(), reason)
		return false
	}
	if other := p.affected(r); other != "" {
		p.withheld = append(p.withheld, withheldRule{r, other})
		return false
	}
	if i := slices.IndexFunc(missing, func(deny acl.Rule) bool { return allows(r) && p.escapes(r, deny) }); i >= 0 {
		p.Widening = append(p.Widening, RuleChange{r, Copied})
		p.differ(kindACL, migrate.Blocking, r.String(),
			"adding the rule widens access, because this cluster lacks "+missing[i].String())
		return true
	}
	p.Changes = append(p.Changes, RuleChange{r, Copied})
	p.listCopied(r)
	return true
}

// escapes reports whether a new ALLOW rule would permit a request that a missing DENY rule forbids on the source. It
// does not if this cluster has another DENY rule for that request, such as a narrower one from the operator.
func (p *planner) escapes(allow, deny acl.Rule) bool {
	if overlap := narrows(deny, allow); !overlap || deny.Check() != nil {
		return overlap
	}
	// The patterns are nested. All names of the inner one have at least the DENY rules of its example.
	name := allow.Example()
	if len(deny.Covered(deny.Resource, []string{name})) == 0 {
		name = deny.Example()
	}
	rules := append(p.here.on(allow.Resource, name), allow)
	return anyRequest(allow.Resource, append(slices.Clip(rules), deny), p.Authorizer.SuperUsers, func(q request) bool {
		return deny.Decides(q.who, q.op) && allow.Decides(q.who, q.op) && q.allowedBy(rules, false)
	})
}

// obstacle returns the reason why a rule must not be added whatever its effect, or "".
func (p *planner) obstacle(r acl.Rule) string {
	switch err := r.Check(); {
	case err != nil:
		return err.Error()
	case p.Ledger[r] == Doubted:
		return doubted + addByHand
	case p.Ledger[r] != "":
		return removedHere + addByHand
	}
	return ""
}

func (p *planner) listCopied(r acl.Rule) {
	item := migrate.Item{Kind: kindACL, Name: r.String()}
	if why, never := r.Lint(acl.Flags()); never {
		item.Reason = "has no effect here: " + why
	}
	p.Copied = append(p.Copied, item)
}

// affected describes a resource of this cluster's other applications whose access a new rule would change, or returns
// "". Rules that each have no such effect have none together.
func (p *planner) affected(r acl.Rule) string {
	changes := func(name string, counts func(q request, was bool) bool) bool {
		before := p.here.on(r.Resource, name)
		open := p.Authorizer.AllowIfNoRule
		after := append(slices.Clip(before), r)
		return anyRequest(r.Resource, after, p.Authorizer.SuperUsers, func(q request) bool {
			was := q.allowedBy(before, open)
			return was != q.allowedBy(after, open) && counts(q, was)
		})
	}
	always := func(request, bool) bool { return true }
	for _, name := range slices.Concat(r.Covered(ofTopic, p.OtherTopics), r.Covered(ofGroup, p.OtherGroups)) {
		if changes(name, always) {
			return acl.ResourceFlag(r.Resource) + " " + name
		}
	}
	if len(p.OtherTopics) == 0 || isExact(r) { // The rest is for patterns, which may match names that are not listed.
		return ""
	}
	// There may be too many transactional ids to list. An id alone gives no access to records, so only a loss counts.
	otherLoses := func(q request, was bool) bool { return was && p.usesOtherTopics(q.who.Principal) }
	switch {
	case r.Resource == ofGroup && p.GroupsUnknown && changes(r.Example(), always):
		return "the groups, which could not be listed,"
	case r.Resource == ofTransaction && changes(r.Example(), otherLoses):
		return "the transactional ids of other applications"
	}
	return ""
}

// usesOtherTopics reports whether a principal may have access to one of OtherTopics.
func (p *planner) usesOtherTopics(principal string) bool {
	grants := func(r acl.Rule) bool { return allows(r) && principalsOverlap(r.Principal, principal) }
	return slices.ContainsFunc(p.OtherTopics, func(topic string) bool {
		rules := p.here.on(ofTopic, topic)
		if len(rules) == 0 {
			return p.Authorizer.AllowIfNoRule
		}
		return slices.ContainsFunc(rules, grants)
	})
}

// planRemovals follows the source's removals of copied rules.
func (p *planner) planRemovals() {
	var removals []RuleChange
	for _, r := range p.Here {
		if p.Ledger[r] != Copied || p.source.has[r] { // Only a copied rule that the source has lost is removed.
			continue
		}
		if !p.moves(r) && len(r.Covered(ofTopic, p.Later)) > 0 { // It is for the topics that move later.
			continue
		}
		switch {
		case p.inUse(r):
			p.reportKept(r)
		case p.Doubt != "":
			p.spared[r] = true
			p.Spared = true
			p.differ(kindACL, migrate.Blocking, r.String(), p.Doubt)
		default:
			removals = append(removals, RuleChange{Rule: r})
		}
	}
	if len(removals) == 0 {
		return
	}
	const removed = "the source no longer has the rule, and removing it here widens access"
	// Whether a removal leaves a resource without rules depends on the other changes, so all are applied first.
	after := p.result(slices.Concat(p.Changes, removals))
	for _, c := range removals {
		switch r := c.Rule; {
		case denies(r):
			p.differ(kindACL, migrate.Blocking, r.String(), removed)
			p.Widening = append(p.Widening, c)
		case p.Authorizer.AllowIfNoRule && len(after.on(r.Resource, r.Example())) == 0:
			p.differ(kindACL, migrate.Blocking, r.String(),
				removed+", because allow.everyone.if.no.acl.found then applies")
			p.Widening = append(p.Widening, c)
		default:
			p.Changes = append(p.Changes, c)
		}
	}
}

// inUse reports whether the applications of the other topics may depend on a rule. After their cut-over, their rules
// are often removed from the source, and must remain here.
func (p *planner) inUse(r acl.Rule) bool {
	switch {
	case r.Resource == ofTopic:
		return len(r.Covered(ofTopic, p.OtherTopics)) > 0
	case len(r.Covered(ofGroup, p.OtherGroups)) > 0:
		return true
	case isExact(r) && p.moves(r):
		return false
	}
	return (r.Resource == ofGroup && p.GroupsUnknown) || p.usesOtherTopics(r.Principal)
}

// isExact reports whether a rule applies to one name only.
func isExact(r acl.Rule) bool {
	return r.Pattern == kmsg.ACLResourcePatternTypeLiteral && r.Name != acl.AnyName
}

func denies(r acl.Rule) bool { return !allows(r) }

func contains(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}
