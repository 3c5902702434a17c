package access

import (
	"slices"
	"strings"

	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// The source of a standby may die between the creation of a topic or group and the next comparison, and an application
// may first run after the switch. So a standby treats the names that rules mention as if they moved already.

// withExpected adds the topics that a standby would copy if they existed, and the groups of their applications. A
// prefix is represented by its example.
func (in Rules) withExpected() Rules {
	var topics, groups []string
	known := sorted(slices.Concat(in.Topics, in.Later))
	for _, r := range in.Source {
		isNew := r.Resource == ofTopic && len(r.Covered(ofTopic, known)) == 0
		if isNew && !contains(in.OtherTopics, r.Example()) && in.Expects(r) {
			topics = append(topics, r.Example())
		}
	}
	in.Topics = sorted(append(topics, in.Topics...))
	for _, r := range in.selected() {
		if r.Resource == ofGroup && len(r.Covered(ofGroup, in.Groups)) == 0 && !contains(in.OtherGroups, r.Example()) {
			groups = append(groups, r.Example())
		}
	}
	in.Groups = sorted(append(groups, in.Groups...))
	return in
}

// selected returns the rules of the source that concern the topics and groups.
func (in Rules) selected() []acl.Rule {
	selected := selectRules(in.Source, in.Topics, in.Groups)
	if in.Expects == nil || in.SourceClosed || in.Authorizer == nil || !in.Authorizer.AllowIfNoRule {
		return selected
	}
	// An application needs no rule for its topics. Without their rules, its groups and ids would be open to all.
	has := newRuleSet(selected).has
	for _, r := range in.Source {
		if (r.Resource == ofGroup || r.Resource == ofTransaction) && !has[r] {
			selected = append(selected, r)
		}
	}
	return selected
}

// reportKept lists a revoked rule that a standby keeps for its other topics. compare sees only resources with a name.
func (p *planner) reportKept(r acl.Rule) {
	if p.Expects == nil || denies(r) { // Only a standby reports it, and only if it grants access.
		return
	}
	if p.moves(r) { // compare sees it.
		return
	}
	if r.Resource == ofTopic && (isExact(r) || !p.Expects(r)) { // It is no pattern for the expected topics.
		return
	}
	if r.Resource == ofGroup && isExact(r) && contains(p.OtherGroups, r.Name) { // It names one of the other groups.
		return
	}
	p.differ(kindACL, migrate.Blocking, r.String(), revokedButKept)
}

// display returns a name for a message. The example of a prefix ends with a zero byte.
func display(name string) string {
	if prefix, found := strings.CutSuffix(name, "\x00"); found {
		return prefix + "*"
	}
	return name
}

func sorted(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
