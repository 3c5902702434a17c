package access

import (
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

type resource struct {
	kind kmsg.ACLResourceType
	name string
}

// ruleSet is the rules of one side, by their patterns.
type ruleSet struct {
	has               map[acl.Rule]bool
	literal, prefixed map[resource][]acl.Rule
}

func newRuleSet(rules []acl.Rule) ruleSet {
	s := ruleSet{map[acl.Rule]bool{}, map[resource][]acl.Rule{}, map[resource][]acl.Rule{}}
	for _, r := range rules {
		to := s.literal
		key := resource{r.Resource, r.Name}
		if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			to = s.prefixed
		}
		s.has[r] = true
		to[key] = append(to[key], r)
	}
	return s
}

// on returns the rules that apply to a resource, in a new slice.
func (s ruleSet) on(kind kmsg.ACLResourceType, name string) []acl.Rule {
	rules := slices.Concat(s.literal[resource{kind, name}], s.literal[resource{kind, acl.AnyName}])
	for n := range len(name) {
		rules = append(rules, s.prefixed[resource{kind, name[:n+1]}]...)
	}
	return rules
}

// request is an operation of a client on some resource.
type request struct {
	who acl.Requester
	op  kmsg.ACLOperation
}

// allowedBy evaluates all rules of the resource. open is the result if there are none.
func (q request) allowedBy(rules []acl.Rule, open bool) bool {
	allowed := open && len(rules) == 0
	for _, r := range rules {
		if r.Decides(q.who, q.op) {
			if !allows(r) {
				return false
			}
			allowed = true
		}
	}
	return allowed
}

// anyRequest reports whether test holds for some request on a resource. It tries one client of each class that the
// rules can distinguish, except for super users, on which no rule has an effect.
func anyRequest(kind kmsg.ACLResourceType, rules []acl.Rule, superUsers []string, test func(request) bool) bool {
	// AnyPrincipal and the zero address stand for the users and addresses that no rule specifies.
	hosts := map[string]map[netip.Addr]bool{acl.AnyPrincipal: {{}: true}}
	for _, r := range rules {
		if hosts[r.Principal] == nil {
			hosts[r.Principal] = map[netip.Addr]bool{}
		}
		host, _ := netip.ParseAddr(r.Host)
		hosts[r.Principal][host.Unmap()] = true
	}
	for principal, own := range hosts {
		if slices.Contains(superUsers, principal) {
			continue
		}
		for host := range hosts[acl.AnyPrincipal] {
			own[host] = true
		}
		for host := range own {
			for _, op := range acl.Operations(kind) {
				if test(request{acl.Requester{Principal: principal, Host: host}, op}) {
					return true
				}
			}
		}
	}
	return false
}
