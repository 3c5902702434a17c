package acl

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topic   = kmsg.ACLResourceTypeTopic
	group   = kmsg.ACLResourceTypeGroup
	read    = kmsg.ACLOperationRead
	write   = kmsg.ACLOperationWrite
	see     = kmsg.ACLOperationDescribe
	literal = kmsg.ACLResourcePatternTypeLiteral
	prefix  = kmsg.ACLResourcePatternTypePrefixed
	allow   = kmsg.ACLPermissionTypeAllow
	deny    = kmsg.ACLPermissionTypeDeny
)

var here = netip.MustParseAddr("10.0.0.1")

// allowedByScan is a reference implementation of Kafka's StandardAuthorizer that scans all rules.
func allowedByScan(o Options, rules []Rule, who Requester, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	if slices.Contains(o.SuperUsers, who.Principal) {
		return true
	}
	found, allowed := false, false
	for _, r := range rules {
		if r.Resource != t || !r.appliesTo(name) {
			continue
		}
		found = true
		if r.Principal != who.Principal && r.Principal != AnyPrincipal || r.Host != AnyHost && r.Host != who.Host.String() {
			continue
		}
		same := r.Operation == op || r.Operation == kmsg.ACLOperationAll
		if r.Permission == deny && same {
			return false
		}
		allowed = allowed || r.Permission == allow && (same || slices.Contains(implied[op], r.Operation))
	}
	return allowed || !found && o.AllowIfNoRule
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func randomRule(r *rand.Rand) Rule {
	return Rule{
		Resource: pick(r, topic, group), Pattern: pick(r, literal, prefix), Name: pick(r, "a", "ab", "abc", "b", "ba", "abd", "*"),
		Principal: pick(r, "User:alice", "User:bob", AnyPrincipal), Host: pick(r, AnyHost, AnyHost, "10.0.0.1", "10.0.0.2"),
		Operation: pick(r, read, read, write, see, kmsg.ACLOperationAll), Permission: pick(r, allow, allow, deny),
	}
}

// TestIndexMatchesScan compares the index with a scan of all rules, while rules are added and removed.
func TestIndexMatchesScan(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		o := Options{SuperUsers: []string{"User:root"}, AllowIfNoRule: seed%2 == 0}
		var rules []Rule
		b := NewAuthorizer(o, nil)
		for range 12 {
			var add, remove []Rule
			if x := randomRule(r); slices.Contains(rules, x) {
				remove = append(remove, x)
				rules = slices.DeleteFunc(rules, func(y Rule) bool { return x == y })
			} else {
				add, rules = append(add, x), append(rules, x)
			}
			b.Change(add, remove)
			for range 40 {
				who := Requester{pick(r, "User:alice", "User:bob", "User:carol", "User:root"), here}
				op, name := pick(r, read, write, see), pick(r, "a", "ab", "abc", "abcd", "b", "bab", "c", "")
				if got, want := b.Allowed(who, op, topic, name), allowedByScan(o, rules, who, op, topic, name); got != want {
					t.Fatalf("seed %d: %s %v %q: got %v, want %v; rules %v", seed, who.Principal, op, name, got, want, rules)
				}
			}
		}
		if got := b.Find(&Filter{}); len(got) != len(rules) {
			t.Fatalf("seed %d: %d rules, want %d", seed, len(got), len(rules))
		}
	}
}

// TestAllowedSome follows the examples of KIP-679.
func TestAllowedSome(t *testing.T) {
	rule := func(p kmsg.ACLResourcePatternType, name string, permission kmsg.ACLPermissionType) Rule {
		return Rule{topic, p, name, "User:alice", AnyHost, write, permission}
	}
	for _, c := range []struct {
		rules []Rule
		want  bool
	}{
		{nil, false},
		{[]Rule{rule(literal, "a", allow)}, true},
		{[]Rule{rule(literal, "a", allow), rule(literal, "a", deny)}, false},
		{[]Rule{rule(literal, "a", allow), rule(literal, "b", deny)}, true},
		{[]Rule{rule(literal, "ab", allow), rule(prefix, "a", deny)}, false},
		{[]Rule{rule(prefix, "ab", allow), rule(prefix, "a", deny)}, false},
		{[]Rule{rule(prefix, "a", allow), rule(prefix, "ab", deny)}, true},
		{[]Rule{rule(prefix, "a", allow), rule(literal, "a", deny)}, true},
		{[]Rule{rule(prefix, "a", allow), rule(literal, "*", deny)}, false},
		{[]Rule{rule(literal, "*", allow), rule(literal, "a", deny)}, true},
		{[]Rule{{group, literal, "a", "User:alice", AnyHost, write, allow}}, false},
		{[]Rule{{topic, literal, "a", AnyPrincipal, "10.0.0.1", kmsg.ACLOperationAll, allow}}, true},
		{[]Rule{{topic, literal, "a", AnyPrincipal, "10.0.0.2", kmsg.ACLOperationAll, allow}}, false},
	} {
		if got := NewAuthorizer(Options{}, c.rules).AllowedSome(Requester{"User:alice", here}, write, topic); got != c.want {
			t.Errorf("%v: got %v", c.rules, got)
		}
	}
	b := NewAuthorizer(Options{SuperUsers: []string{"User:root"}}, nil)
	for _, super := range []bool{true, false} {
		b.SetSuperUser("User:alice", super)
		b.SetSuperUser("User:root", super)
		if b.AllowedSome(Requester{"User:alice", here}, write, topic) != super || !b.AllowedSome(Requester{"User:root", here}, write, topic) {
			t.Errorf("after SetSuperUser(%v), alice has the wrong access or root is denied", super)
		}
	}
}

func TestKeys(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		want := randomRule(r)
		want.Resource = topic
		want.Name += pick(r, "", " ", "\"", "\n", "ä\xff")
		if got, err := ParseKey(want.Key()); err != nil || got != want {
			t.Fatalf("%s: got %v, %v", want.Key(), got, err)
		}
		if strings.ContainsFunc(want.Key(), func(r rune) bool { return r > unicode.MaxASCII }) {
			t.Fatalf("%s can be written in another way by another version of Go", want.Key())
		}
	}
	for _, bad := range []string{"", "2 3", `2 3 3 3 "" "User:a" "*"`, `2 3 3 3 "a" "a" "*"`, `2 1 3 3 "a" "User:a" "*"`, `4 3 3 3 "x" "User:a" "*"`, `3 3 1 3 "x" "User:a" "*"`, `3 3 16 3 "x" "User:a" "*"`} {
		if _, err := ParseKey(bad); !errors.Is(err, ErrRule) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestFilter(t *testing.T) {
	name := func(s string) *string { return &s }
	rules := []Rule{
		{topic, literal, "ab", "User:alice", AnyHost, read, allow},
		{topic, literal, "*", "User:alice", AnyHost, read, deny},
		{topic, prefix, "a", "User:bob", "10.0.0.1", write, allow},
		{group, literal, "ab", "User:alice", AnyHost, read, allow},
	}
	b := NewAuthorizer(Options{}, rules)
	for _, c := range []struct {
		f    Filter
		want int
	}{
		{Filter{}, 4},
		{Filter{Resource: topic}, 3},
		{Filter{Resource: topic, Pattern: kmsg.ACLResourcePatternTypeMatch, Name: name("ab")}, 3},
		{Filter{Pattern: kmsg.ACLResourcePatternTypeMatch, Name: name("ac")}, 2},
		{Filter{Pattern: kmsg.ACLResourcePatternTypeAny, Name: name("ab")}, 2},
		{Filter{Pattern: literal, Name: name("a")}, 0},
		{Filter{Pattern: prefix, Name: name("a")}, 1},
		{Filter{Principal: name("User:bob")}, 1},
		{Filter{Host: name("10.0.0.1")}, 1},
		{Filter{Operation: read, Permission: deny}, 1},
	} {
		if got := b.Find(&c.f); len(got) != c.want {
			t.Errorf("%+v: %v", c.f, got)
		}
	}
}

// TestDenying removes the deny rules that Denying returns, one at a time. Access must be denied until Denying finds no
// more, and allowed from then on.
func TestDenying(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 2))
		b := NewAuthorizer(Options{AllowIfNoRule: true}, nil)
		for range 12 {
			b.Change([]Rule{randomRule(r)}, nil)
		}
		b.Change([]Rule{{topic, literal, AnyName, "User:alice", AnyHost, read, allow}}, nil)
		who, name := Requester{"User:alice", here}, pick(r, "a", "ab", "abc", "c")
		for {
			rule, found := b.Denying(who, read, topic, name)
			if allowed := b.Allowed(who, read, topic, name); allowed == found {
				t.Fatalf("seed %d: allowed %v, denied by %s, %v", seed, allowed, rule.String(), found)
			}
			if !found {
				break
			}
			b.Change(nil, []Rule{rule})
		}
	}
}

// exactly returns a filter that matches only r.
func exactly(r Rule) Filter {
	return Filter{Resource: r.Resource, Pattern: r.Pattern, Name: &r.Name, Principal: &r.Principal, Host: &r.Host, Operation: r.Operation, Permission: r.Permission}
}

// TestExactFilter checks that a filter which specifies every field of a rule finds only that rule.
func TestExactFilter(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 3))
	b := NewAuthorizer(Options{}, nil)
	for range 30 {
		b.Change([]Rule{randomRule(r)}, nil)
	}
	for range 200 {
		rule := randomRule(r)
		f := exactly(rule)
		if only, exact := f.Rule(); !exact || only != rule {
			t.Fatalf("%s: got %s, %v", rule.String(), only.String(), exact)
		}
		if found := b.Find(&f); len(found) > 1 || b.Has(rule) != slices.Contains(found, rule) {
			t.Fatalf("%s: found %v", rule.String(), found)
		}
		f.Host = nil
		if _, exact := f.Rule(); exact {
			t.Fatal("a filter for any host was treated as exact")
		}
	}
}

// TestSmallChanges checks that an incrementally updated index gives the same results as one built from scratch.
func TestSmallChanges(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 4))
		steps := NewAuthorizer(Options{}, nil)
		for range 100 {
			rule := randomRule(r)
			rule.Host = pick(r, AnyHost, "10.0.0.1", "::ffff:10.0.0.1", "no address")
			if r.IntN(3) > 0 {
				steps.Change([]Rule{rule}, nil)
			} else {
				steps.Change(nil, []Rule{rule})
			}
		}
		atOnce := NewAuthorizer(Options{}, steps.Find(&Filter{}))
		for range 100 {
			who, op, name := Requester{pick(r, "User:alice", "User:bob", "User:carol"), here}, pick(r, read, write, see), pick(r, "a", "ab", "abc", "abcd", "b", "c")
			if steps.Allowed(who, op, topic, name) != atOnce.Allowed(who, op, topic, name) || steps.AllowedSome(who, op, group) != atOnce.AllowedSome(who, op, group) {
				t.Fatalf("seed %d: %s %v %s", seed, who.Principal, op, name)
			}
		}
		if steps.Change(nil, steps.Find(&Filter{})); len(steps.Find(&Filter{})) != 0 {
			t.Fatal("rules are left")
		}
		for _, rule := range atOnce.Find(&Filter{}) {
			atOnce.Change(nil, []Rule{rule})
		}
		x := atOnce.index.Load()
		for i := range shards {
			if len(x.literal[i])+len(x.allowing[i])+len(x.prefixed[topic])+len(x.prefixed[group]) > 0 {
				t.Fatal("the index is not empty after all rules were removed")
			}
		}
	}
}

// BenchmarkChange adds a rule to 10,000 others, and removes it.
func BenchmarkChange(b *testing.B) {
	authorizer, one := NewAuthorizer(Options{}, manyRules()), []Rule{{topic, prefix, "one", "User:one", AnyHost, read, allow}}
	for b.Loop() {
		authorizer.Change(one, nil)
		authorizer.Change(nil, one)
	}
}

// manyRules returns 10,000 rules for 1,000 principals.
func manyRules() (rules []Rule) {
	for i := range 10_000 {
		p := literal
		if i%3 == 0 {
			p = prefix
		}
		rules = append(rules, Rule{topic, p, fmt.Sprintf("team-%d-%0*d", i%100, i%50+1, i), fmt.Sprintf("User:app-%d", i%1000), AnyHost, read, allow})
	}
	return rules
}

// BenchmarkAllowed measures one check against 10,000 rules.
func BenchmarkAllowed(b *testing.B) {
	authorizer, who := NewAuthorizer(Options{}, manyRules()), Requester{"User:app-1", here}
	for b.Loop() {
		if !authorizer.Allowed(who, read, topic, "team-1-01") {
			b.Fatal("not allowed")
		}
	}
}
