package acl

import (
	"slices"
	"sort"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file serves callers that compare sets of rules, and need to know which rule causes a decision.

// Covered returns the part of the sorted names, which are resources of the given type, that the rule applies to.
func (r *Rule) Covered(resource kmsg.ACLResourceType, names []string) []string {
	if r.Resource != resource {
		return nil
	}
	i, found := slices.BinarySearch(names, r.Name)
	rest := names[i:]
	switch {
	case r.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return rest[:sort.Search(len(rest), func(k int) bool { return !strings.HasPrefix(rest[k], r.Name) })]
	case r.Name == AnyName:
		return names
	case found:
		return rest[:1]
	}
	return nil
}

// Example returns the name of a resource that the rule applies to, and that no rule with a narrower pattern applies to.
func (r *Rule) Example() string { return example(r).name }

// Decides reports whether the rule allows or denies op to the requester, on the resources that it applies to.
func (r *Rule) Decides(who Requester, op kmsg.ACLOperation) bool {
	if r.Principal != who.Principal && r.Principal != AnyPrincipal {
		return false
	}
	return r.coversOperation(op) && (r.Host == AnyHost || isHost(r.Host, who.Host))
}

// coversOperation reports whether the rule is about op. Only a rule that allows also covers implied operations.
func (r *Rule) coversOperation(op kmsg.ACLOperation) bool {
	if r.Operation == op || r.Operation == kmsg.ACLOperationAll {
		return true
	}
	return r.Permission == kmsg.ACLPermissionTypeAllow && slices.Contains(implied[op], r.Operation)
}

// Options returns the current options. SuperUsers includes those of SetSuperUser.
func (a *Authorizer) Options() Options {
	o := Options{AllowIfNoRule: a.options.AllowIfNoRule}
	for principal := range *a.supers.Load() {
		o.SuperUsers = append(o.SuperUsers, principal)
	}
	return o
}
