package survey

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

// rule parses "PERMISSION USER OPERATION RESOURCE NAME [HOST]". A name that ends with + is a prefix.
func rule(text string) acl.Rule {
	f := append(strings.Fields(text), acl.AnyHost)
	r := acl.Rule{Principal: acl.UserType + f[1], Name: strings.TrimSuffix(f[4], "+"), Pattern: kmsg.ACLResourcePatternTypeLiteral, Host: f[5]}
	r.Permission, _ = kmsg.ParseACLPermissionType(f[0])
	r.Operation, _ = kmsg.ParseACLOperation(f[2])
	r.Resource, _ = kmsg.ParseACLResourceType(f[3])
	if r.Name != f[4] {
		r.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	return r
}

func TestChoiceOfRules(t *testing.T) {
	const copied, skipped, ignored = "copied", "skipped", "ignored"
	cases := map[string]string{
		"allow a read topic mail":                copied,
		"allow b write topic m+":                 copied,
		"allow c describe topic *":               copied,
		"allow d read group mail+":               copied,
		"allow a read group other":               copied,
		"allow b write transactional_id t+":      copied,
		"deny b write topic money":               copied,
		"deny * write topic mail 10.0.0.1":       copied,
		"deny * write topic mail":                skipped,
		"deny * write topic moved-earlier":       skipped,
		"allow a alter cluster kafka-cluster":    skipped,
		"allow e all topic mail":                 skipped,
		"deny e unknown topic mail":              skipped,
		"allow a read topic mailbox":             ignored,
		"deny b write topic other":               ignored,
		"allow stranger read group other":        ignored,
		"allow stranger all transactional_id t+": ignored,
	}
	var all []acl.Rule
	for text := range cases {
		all = append(all, rule(text))
	}
	selected := selectRules(all, []string{"mail"}, []string{"mailer"})
	rules := new(accessCopy).copyable(selected)
	for text, want := range cases {
		if r := rule(text); slices.Contains(rules, r) != (want == copied) || slices.Contains(selected, r) == (want == ignored) {
			t.Errorf("%s is not %s", text, want)
		}
	}
}

// TestCopyGrantsNoMore checks with the authorizer that random rules give the same access to the selected resources
// after a copy, and that no copy, complete or interrupted, gives more access to any resource.
func TestCopyGrantsNoMore(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	for range 300 {
		var all []acl.Rule
		for range 10 {
			all = append(all, rule(strings.Join([]string{pick("allow", "allow", "deny"), pick("a", "b", "*"),
				pick("read", "delete", "describe", "all"), pick("topic", "group"), pick("*", "x", "xy", "xz", "x+", "xz+", "y")}, " ")))
		}
		rules := new(accessCopy).copyable(selectRules(all, []string{"xy"}, []string{"xy"}))
		source, whole := acl.NewAuthorizer(acl.Options{}, all), acl.NewAuthorizer(acl.Options{}, rules)
		part := acl.NewAuthorizer(acl.Options{}, rules[:len(rules)/2])
		for range 50 {
			r := rule(strings.Join([]string{"allow", pick("a", "b", "c"), pick("read", "describe"), pick("topic", "group"), pick("x", "xy", "xz", "xzz", "y")}, " "))
			may := func(a *acl.Authorizer) bool {
				return a.Allowed(acl.Requester{Principal: r.Principal}, r.Operation, r.Resource, r.Name)
			}
			if (may(whole) || may(part)) && !may(source) || r.Name == "xy" && may(source) != may(whole) {
				t.Fatalf("%s: source %v, copy %v, half of it %v, with %v", &r, may(source), may(whole), may(part), all)
			}
		}
	}
}

func TestChangelogsMoveWithTheirGroup(t *testing.T) {
	all := []string{"in", "app-sums-changelog", "app-out", "app.x-sums-changelog", "apple-sums-changelog", "ap-x-changelog"}
	got := Together(WithChangelogs([]Group{{Name: "app", Topics: []string{"in"}}}, all), []string{"in"})
	if want := "[{[app] [app-sums-changelog in] [app-sums-changelog]}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestTogether(t *testing.T) {
	got := Together([]Group{
		{Name: "g", Topics: []string{"a", "x"}}, {Name: "h", Topics: []string{"b", "x"}}, {Name: "alone", Topics: []string{"c"}},
		{Name: "i", Topics: []string{"d", "e"}}, {Name: "other", Topics: []string{"y", "z"}},
	}, []string{"e", "d", "c", "b", "a"})
	if want := "[{[g h] [a b x] [x]} {[i] [d e] []}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
