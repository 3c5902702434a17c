package acl

import (
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LocksOut reports whether replacing the rules before with after may take the permission to manage ACLs from a
// principal that is not a super user. A client does not know the address that brokers see, so every address in the
// rules is considered. An empty principal stands for any.
func LocksOut(principal string, before, after []Rule) bool {
	ofCluster := func(rules []Rule) []Rule {
		return slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool {
			return r.Resource != kmsg.ACLResourceTypeCluster
		})
	}
	before = ofCluster(before)
	after = ofCluster(after)
	if slices.Equal(before, after) {
		return false
	}
	// Assume the worse value of allow.everyone.if.no.acl.found on each side.
	oldRules := NewAuthorizer(Options{AllowIfNoRule: true}, before)
	newRules := NewAuthorizer(Options{}, after)
	manages := func(a *Authorizer, who Requester) bool {
		return a.Allowed(who, kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, ClusterName) &&
			a.Allowed(who, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, ClusterName)
	}
	principals := map[string]bool{principal: true}
	hosts := map[netip.Addr]bool{netip.IPv4Unspecified(): true}
	for _, r := range slices.Concat(before, after) {
		if principal == "" {
			principals[r.Principal] = true
		}
		if host, err := netip.ParseAddr(r.Host); err == nil {
			hosts[host.Unmap()] = true
		}
	}
	for name := range principals {
		for host := range hosts {
			who := Requester{Principal: name, Host: host}
			if manages(oldRules, who) && !manages(newRules, who) {
				return true
			}
		}
	}
	return false
}
