package survey

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

// rules returns all ACLs of the source in order. It fails with kerr.SecurityDisabled if there is no authorizer.
func (s *Source) rules(ctx context.Context) (out []acl.Rule, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out = append(out, acl.Rule{Resource: r.ResourceType, Pattern: r.ResourcePatternType, Name: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType})
		}
	}
	slices.SortFunc(out, compareRules)
	return slices.Compact(out), kerr.ErrorForCode(resp.ErrorCode)
}

func compareRules(a, b acl.Rule) int { return a.Compare(&b) }

func (c *accessCopy) copyACLs(ctx context.Context) error {
	all, err := c.rules(ctx)
	switch disabled := errors.Is(err, kerr.SecurityDisabled); {
	case disabled && c.to.ACLs == nil:
		c.skipped.add(kindACL, everything, "neither cluster has an authorizer")
		return nil
	case disabled:
		c.skipped.add(kindACL, everything, "the source has no authorizer, but this cluster has; grant access with `ottla acl add`")
		c.listLocalRules(nil)
		return nil
	case err != nil:
		return err
	case c.to.ACLs == nil:
		c.skipped.add(kindACL, everything, "the source has an authorizer, but this cluster has none, so every client can read the copies; "+
			"set authorizer.class.name")
		return nil
	}
	rules := c.copyable(selectRules(all, c.topics, c.groups))
	c.listLocalRules(all)
	if _, bare := splitByRules(c.topics, slices.DeleteFunc(all, closes)); len(bare) > 0 {
		c.skipped.add(kindACL, some(bare), "the source has no ACL for the topic; super.users and allow.everyone.if.no.acl.found are not copied")
	}
	if missing := slices.DeleteFunc(slices.Clone(rules), c.to.ACLs.Has); len(missing) > 0 && !c.dryRun {
		if err := c.to.AddACLs(missing); err != nil {
			return err
		}
	}
	c.listCopiedRules(rules)
	return nil
}

// copyable returns the rules that may be added, and lists the others. The DENY rules come first, so that an interrupted
// copy grants no more than a complete one.
func (c *accessCopy) copyable(rules []acl.Rule) []acl.Rule {
	rejected := slices.DeleteFunc(slices.Clone(rules), func(r acl.Rule) bool { return allows(r) || r.Check() == nil })
	var denying, allowing []acl.Rule
	for _, r := range rules {
		switch err := r.Check(); {
		case r.Resource != ofTopic && r.Resource != ofGroup && r.Resource != ofTransaction:
			c.skipped.add(kindACL, r.String(), "ACLs on the cluster, tokens and users are not copied")
		case closes(r):
			c.skipped.add(kindACL, r.String(), "the rule closes the source for writes, and would close the topic here too")
		case err != nil:
			c.skipped.add(kindACL, r.String(), err.Error())
		case !allows(r):
			denying = append(denying, r)
		case slices.ContainsFunc(rejected, func(deny acl.Rule) bool { return narrows(deny, r) }):
			c.skipped.add(kindACL, r.String(), "a DENY rule that narrows this rule cannot be copied")
		default:
			allowing = append(allowing, r)
		}
	}
	return append(denying, allowing...)
}

func (c *accessCopy) listCopiedRules(rules []acl.Rule) {
	var others []string
	if c.to.Topics != nil {
		others = slices.DeleteFunc(sorted(c.to.Topics()), func(t string) bool { return contains(c.topics, t) })
	}
	for _, r := range rules {
		var notes []string
		if also := covered(r, ofTopic, others); len(also) > 0 {
			notes = append(notes, "also covers "+some(also)+" on this cluster")
		}
		if why, never := r.Lint(); never {
			notes = append(notes, "has no effect here: "+why)
		}
		c.copied.add(kindACL, r.String(), strings.Join(notes, "; "))
	}
}

// listLocalRules lists the target's rules for the topics that the source lacks, perhaps because it has revoked them.
func (c *accessCopy) listLocalRules(source []acl.Rule) {
	for _, r := range c.to.ACLs.Find(&acl.Filter{Resource: ofTopic}) {
		if _, found := slices.BinarySearchFunc(source, r, compareRules); !found && len(covered(r, ofTopic, c.topics)) > 0 {
			c.skipped.add(kindACL, r.String(), "exists only on this cluster, and is kept")
		}
	}
}
