package acl

import (
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"
	"sort"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shards is the number of shards in each map of an index. A change copies only one shard of each map.
const shards = 256

var shardSeed = maphash.MakeSeed()

func shardOf(name string) uint64 { return maphash.String(shardSeed, name) % shards }

// index finds the rules that apply to a resource. It is immutable. A change creates a new index, which shares the
// unchanged parts with the old one.
type index struct {
	literal  [shards]map[resource]*resourceRules    // sharded by resource name
	prefixed map[kmsg.ACLResourceType][]prefixRules // sorted by prefix
	// allowing holds, for each principal, one example resource per allow rule. AllowedSome tests these examples to find
	// out whether the principal may access any resource.
	allowing [shards]map[string][]resource
}

type resource struct {
	resource kmsg.ACLResourceType
	name     string
}

// resourceRules holds the rules for one resource pattern.
type resourceRules struct {
	count int
	by    map[string][]entry // by principal; omits rules with an invalid host
}

// prefixRules holds the rules for one prefix. parent is the index of the longest other prefix that this one starts
// with, or -1. A name that matches a prefix also matches all its ancestors.
type prefixRules struct {
	*resourceRules
	prefix string
	parent int
}

type entry struct {
	host      netip.Addr // the zero value matches any host
	operation kmsg.ACLOperation
	deny      bool
}

// entryOf converts a rule to an index entry. It returns false if the host is neither AnyHost nor an IP address. As in
// Kafka, such a rule is accepted but matches no client.
func entryOf(r *Rule) (e entry, ok bool) {
	e = entry{operation: r.Operation, deny: r.Permission == kmsg.ACLPermissionTypeDeny}
	if r.Host != AnyHost {
		host, err := netip.ParseAddr(r.Host)
		if err != nil {
			return entry{}, false
		}
		e.host = host.Unmap()
	}
	return e, true
}

// example returns a resource that the rule applies to. For a prefixed rule, the resource name is the prefix plus a NUL
// byte, because the bare prefix could also match a literal rule.
func example(r *Rule) resource {
	if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return resource{r.Resource, r.Name + "\x00"}
	}
	return resource{r.Resource, r.Name}
}

func newIndex(rules map[Rule]struct{}) *index {
	x := &index{prefixed: map[kmsg.ACLResourceType][]prefixRules{}}
	for i := range shards {
		x.literal[i] = map[resource]*resourceRules{}
		x.allowing[i] = map[string][]resource{}
	}
	prefixed := map[resource]*resourceRules{}
	for r := range rules {
		to := x.literal[shardOf(r.Name)]
		key := resource{r.Resource, r.Name}
		if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			to = prefixed
		}
		of := to[key]
		if of == nil {
			of = &resourceRules{by: map[string][]entry{}}
			to[key] = of
		}
		// A rule with an invalid host matches no client, but still counts as a rule for Options.AllowIfNoRule.
		of.count++
		if e, ok := entryOf(&r); ok {
			of.by[r.Principal] = append(of.by[r.Principal], e)
			if !e.deny {
				allowing := x.allowing[shardOf(r.Principal)]
				allowing[r.Principal] = append(allowing[r.Principal], example(&r))
			}
		}
	}
	for key, of := range prefixed {
		x.prefixed[key.resource] = append(x.prefixed[key.resource], prefixRules{of, key.name, -1})
	}
	for _, all := range x.prefixed {
		slices.SortFunc(all, func(a, b prefixRules) int { return strings.Compare(a.prefix, b.prefix) })
		link(all)
	}
	return x
}

// link sets the parent of each prefix. The prefixes must be sorted.
func link(all []prefixRules) {
	for i := range all {
		p := i - 1
		for p >= 0 && !strings.HasPrefix(all[i].prefix, all[p].prefix) {
			p = all[p].parent
		}
		all[i].parent = p
	}
}

// changed returns a copy of the index with r added or removed. A rule to remove must be present.
func (x *index) changed(r *Rule, add bool) *index {
	// Checks may still read x, so each map that changes is cloned first.
	out := *x
	if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		out.prefixed = maps.Clone(x.prefixed)
		out.prefixed[r.Resource] = changedPrefixes(x.prefixed[r.Resource], r, add)
	} else {
		shard := shardOf(r.Name)
		key := resource{r.Resource, r.Name}
		part := maps.Clone(x.literal[shard])
		part[key] = part[key].changed(r, add)
		if part[key] == nil {
			delete(part, key)
		}
		out.literal[shard] = part
	}
	if e, ok := entryOf(r); ok && !e.deny {
		shard := shardOf(r.Principal)
		part := maps.Clone(x.allowing[shard])
		change(part, r.Principal, example(r), add)
		out.allowing[shard] = part
	}
	return &out
}

func changedPrefixes(all []prefixRules, r *Rule, add bool) []prefixRules {
	i, found := slices.BinarySearchFunc(all, r.Name, func(p prefixRules, name string) int {
		return strings.Compare(p.prefix, name)
	})
	all = slices.Clone(all)
	if !found {
		all = slices.Insert(all, i, prefixRules{prefix: r.Name})
	}
	all[i].resourceRules = all[i].changed(r, add)
	if all[i].resourceRules == nil {
		all = slices.Delete(all, i, i+1)
	}
	link(all)
	return all
}

// changed returns a copy of r with the rule added or removed, or nil if no rule remains. A nil receiver counts as
// empty.
func (r *resourceRules) changed(rule *Rule, add bool) *resourceRules {
	out := &resourceRules{by: map[string][]entry{}}
	if r != nil {
		out.count = r.count
		out.by = maps.Clone(r.by)
	}
	if add {
		out.count++
	} else {
		out.count--
	}
	if out.count == 0 {
		return nil
	}
	if e, ok := entryOf(rule); ok {
		change(out.by, rule.Principal, e, add)
	}
	return out
}

// change adds an element to the list stored under key, or removes one occurrence. It copies the list, because an older
// index may share it.
func change[T comparable](of map[string][]T, key string, element T, add bool) {
	list := of[key]
	if add {
		of[key] = append(slices.Clip(list), element)
		return
	}
	i := slices.Index(list, element)
	of[key] = slices.Concat(list[:i], list[i+1:])
	if len(of[key]) == 0 {
		delete(of, key)
	}
}

// matching yields the rules of each pattern that matches a resource name.
func (x *index) matching(t kmsg.ACLResourceType, name string) func(yield func(*resourceRules) bool) {
	return func(yield func(*resourceRules) bool) {
		if of := x.literal[shardOf(name)][resource{t, name}]; of != nil && !yield(of) {
			return
		}
		if of := x.literal[shardOf(AnyName)][resource{t, AnyName}]; of != nil && !yield(of) {
			return
		}
		all := x.prefixed[t]
		// Find the last prefix that sorts at or before name. Every matching prefix is that one or one of its ancestors.
		i := sort.Search(len(all), func(i int) bool { return all[i].prefix > name }) - 1
		for ; i >= 0; i = all[i].parent {
			if strings.HasPrefix(name, all[i].prefix) && !yield(all[i].resourceRules) {
				return
			}
		}
	}
}

// evaluate returns whether these rules deny or allow op to the requester, or ACLPermissionTypeUnknown if none matches.
func (r *resourceRules) evaluate(who Requester, op kmsg.ACLOperation) kmsg.ACLPermissionType {
	out := kmsg.ACLPermissionTypeUnknown
	for _, principal := range [2]string{who.Principal, AnyPrincipal} {
		for _, e := range r.by[principal] {
			if e.host.IsValid() && e.host != who.Host {
				continue
			}
			same := e.operation == op || e.operation == kmsg.ACLOperationAll
			switch {
			case e.deny && same:
				return kmsg.ACLPermissionTypeDeny
			case !e.deny && (same || slices.Contains(implied[op], e.operation)):
				out = kmsg.ACLPermissionTypeAllow
			}
		}
	}
	return out
}
