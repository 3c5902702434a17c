package acl

import (
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/iolock"
)

// Options configures an Authorizer.
type Options struct {
	SuperUsers []string // principals that may do everything, regardless of the rules
	// AllowIfNoRule allows access to resources that no rule applies to (allow.everyone.if.no.acl.found).
	AllowIfNoRule bool
}

// Authorizer checks requests against the current rules. It is safe for concurrent use, and changes never block checks.
type Authorizer struct {
	options Options
	supers  atomic.Pointer[map[string]bool]
	index   atomic.Pointer[index]
	change  iolock.Mutex
	rules   map[Rule]struct{} // guarded by the mutex above
}

// NewAuthorizer returns an Authorizer with the given rules.
func NewAuthorizer(o Options, rules []Rule) *Authorizer {
	a := &Authorizer{options: o, rules: map[Rule]struct{}{}}
	supers := map[string]bool{}
	for _, s := range o.SuperUsers {
		supers[s] = true
	}
	a.supers.Store(&supers)
	a.Change(rules, nil)
	return a
}

// SetSuperUser grants or revokes super user status. It cannot revoke that of a principal in Options.SuperUsers.
func (a *Authorizer) SetSuperUser(principal string, super bool) {
	a.change.Lock()
	defer a.change.Unlock()
	super = super || slices.Contains(a.options.SuperUsers, principal)
	if (*a.supers.Load())[principal] == super {
		return
	}
	supers := maps.Clone(*a.supers.Load())
	if super {
		supers[principal] = true
	} else {
		delete(supers, principal)
	}
	a.supers.Store(&supers)
}

// smallChange is the largest number of rules for which Change updates the index incrementally instead of rebuilding it.
const smallChange = 32

// Change adds and removes rules atomically.
func (a *Authorizer) Change(add, remove []Rule) {
	a.change.Lock()
	defer a.change.Unlock()
	x := a.index.Load()
	small := x != nil && len(add)+len(remove) <= smallChange
	for i, r := range slices.Concat(add, remove) {
		adds := i < len(add)
		// A change without an effect is skipped, because index.changed can remove only a rule that is present.
		if _, exists := a.rules[r]; exists == adds {
			continue
		}
		if adds {
			a.rules[r] = struct{}{}
		} else {
			delete(a.rules, r)
		}
		if small {
			x = x.changed(&r, adds)
		}
	}
	if !small {
		x = newIndex(a.rules)
	}
	// The index is published once, so a check sees all of the change or none.
	a.index.Store(x)
}

// Has reports whether the rule exists.
func (a *Authorizer) Has(r Rule) bool {
	a.change.Lock()
	defer a.change.Unlock()
	_, exists := a.rules[r]
	return exists
}

// Find returns the rules that match a filter, sorted by resource.
func (a *Authorizer) Find(f *Filter) []Rule {
	if r, only := f.Rule(); only {
		if a.Has(r) {
			return []Rule{r}
		}
		return nil
	}
	out := a.find(f.Matches)
	slices.SortFunc(out, func(x, y Rule) int { return x.Compare(&y) })
	return out
}

func (a *Authorizer) find(wanted func(*Rule) bool) (out []Rule) {
	a.change.Lock()
	defer a.change.Unlock()
	for r := range a.rules {
		if wanted(&r) {
			out = append(out, r)
		}
	}
	return out
}

// Denying returns a deny rule that matches the requester, operation and resource, if there is one.
func (a *Authorizer) Denying(
	who Requester, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string,
) (r Rule, found bool) {
	denying := a.find(func(r *Rule) bool {
		return r.Permission == kmsg.ACLPermissionTypeDeny && r.Resource == t && r.appliesTo(name) && r.Decides(who, op)
	})
	if len(denying) == 0 {
		return Rule{}, false
	}
	return slices.MinFunc(denying, func(x, y Rule) int { return x.Compare(&y) }), true
}

// isHost reports whether text, the host of a rule, denotes the given address.
func isHost(text string, address netip.Addr) bool {
	host, err := netip.ParseAddr(text)
	return err == nil && host.Unmap() == address
}

// Allowed reports whether the requester may perform op on the named resource.
func (a *Authorizer) Allowed(who Requester, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	return a.allowed(a.index.Load(), who, op, t, name)
}

func (a *Authorizer) allowed(by *index, who Requester, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	if (*a.supers.Load())[who.Principal] {
		return true
	}
	found := false
	allowed := false
	for of := range by.matching(t, name) {
		found = true
		switch of.evaluate(who, op) {
		case kmsg.ACLPermissionTypeDeny:
			return false
		case kmsg.ACLPermissionTypeAllow:
			allowed = true
		}
	}
	return allowed || (!found && a.options.AllowIfNoRule)
}

// AllowedSome reports whether the requester may perform op on at least one resource of type t, like Kafka's
// Authorizer.authorizeByResourceType. It uses a single snapshot of the rules, so replacing one allow rule with another
// never causes a spurious denial.
func (a *Authorizer) AllowedSome(who Requester, op kmsg.ACLOperation, t kmsg.ACLResourceType) bool {
	x := a.index.Load()
	if a.allowed(x, who, op, t, "") {
		return true
	}
	for _, principal := range [2]string{who.Principal, AnyPrincipal} {
		for _, r := range x.allowing[shardOf(principal)][principal] {
			if r.resource == t && a.allowed(x, who, op, t, r.name) {
				return true
			}
		}
	}
	return false
}
