package main

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/test/harness/patched"
)

const moduleRoot = "../../.."

func TestPatchesApply(t *testing.T) {
	sources, err := patched.Sources(moduleRoot, patchesFor(rules, faults))
	if err != nil {
		t.Fatal(err)
	}
	for name, source := range sources {
		if _, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution); err != nil {
			t.Error(err)
		}
	}
	for _, old := range []string{"text that is not there", "func "} {
		if _, err := patched.Sources(moduleRoot, []patched.Patch{{File: rules[0].file, Old: old}}); err == nil {
			t.Errorf("a patch of %q applies", old)
		}
	}
}

func TestTestsExist(t *testing.T) {
	for _, r := range rules {
		files, err := filepath.Glob(filepath.Join(moduleRoot, "internal", r.pkg, "*_test.go"))
		if err != nil || !slices.ContainsFunc(files, func(name string) bool {
			source, err := os.ReadFile(name)
			return err == nil && strings.Contains(string(source), "\nfunc "+r.test+"(")
		}) {
			t.Errorf("rule %q: internal/%s has no %s", r.name, r.pkg, r.test)
		}
	}
}

func TestFaultsAreComplete(t *testing.T) {
	names := map[string]bool{}
	for _, r := range rules {
		names[r.name] = true
	}
	for _, f := range faults {
		hasRules := len(f.rules) > 0 && slices.Min(f.rules) >= 1 && slices.Max(f.rules) <= 10
		if names[f.name] || len(f.patches) == 0 || !hasRules {
			t.Errorf("the fault %q needs a unique name, patches, and rules from 1 to 10", f.name)
		}
		own := patchesFor(nil, []fault{f})
		if !slices.ContainsFunc(own, func(p patched.Patch) bool { return strings.Contains(p.New, "OFF") }) {
			t.Errorf("no patch of the fault %q depends on its switch", f.name)
		}
		names[f.name] = true
	}
}

func TestOnlyRestrictsHistoriesAndSaysSo(t *testing.T) {
	f := fault{name: "x", having: []string{"standby", "acls"}}
	if f.title() != "x" || !slices.Contains(f.environment(), "ONLY=") || !slices.Contains(f.environment(), "WITH=") {
		t.Errorf("an unrestricted fault is %q, with %q", f.title(), f.environment())
	}
	f.only = true
	f.steps = 4
	if want := "x (with only standby,acls and about 4 steps)"; f.title() != want {
		t.Errorf("got %q, want %q", f.title(), want)
	}
	for _, want := range []string{"WITH=standby,acls", "ONLY=1", "STEPS=4"} {
		if !slices.Contains(f.environment(), want) {
			t.Errorf("%q lacks %s", f.environment(), want)
		}
	}
}

func TestFaultSharesPatchOfRule(t *testing.T) {
	if err := checkReferences(faults); err != nil {
		t.Error(err)
	}
	if checkReferences([]fault{{patches: patchOf("no such rule")}}) == nil {
		t.Error("a reference to an unknown rule passes")
	}
	shared := rules[0]
	sharing := []fault{{name: "x", patches: patchOf(shared.name)}}
	for _, someRules := range [][]rule{nil, rules} {
		sources, err := patched.Sources(moduleRoot, patchesFor(someRules, sharing))
		want := fmt.Sprintf(`(ruleOff == %q || ruleOff == "x")`, shared.name)
		if err != nil || strings.Count(sources[shared.file], want) != 1 {
			t.Errorf("with %d rules, %s lacks %s: %v", len(someRules), shared.file, want, err)
		}
	}
}

func TestFaultCheck(t *testing.T) {
	type failures map[int]int // the rule by the seed; 0 is a crash
	for _, c := range []struct {
		with, without failures
		want          string
	}{
		{failures{3: 0, 4: 6, 70: 2, 80: 2}, nil, "seed 70 breaks rule 2, text"},
		{failures{299: 1}, nil, "seed 299 breaks rule 1, text"},
		{failures{3: 0, 4: 6, 300: 1}, nil, "no seed below 300"},
		{failures{7: 1}, failures{7: 6}, "seed 7 also fails without the fault"},
		{failures{3: 0, 7: 1}, failures{3: 0}, "seed 3 also fails without the fault"},
	} {
		failure, err := fault{name: "x", rules: []int{1, 2}}.check(func(off string, first, count int) (string, error) {
			failing, output := map[string]failures{"x": c.with, "": c.without}[off], ""
			for seed := first; seed < first+count; seed++ {
				output += fmt.Sprintf("=== RUN   TestHistories/seed%d\n", seed)
				rule, fails := failing[seed]
				if rule > 0 {
					output += fmt.Sprintf("        seed %d breaks rule %d, text\n", seed, rule)
				}
				if fails {
					return output, errors.New("exit status 1")
				}
			}
			return output, nil
		})
		got := failure.verdict
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("with the failures %v and %v: %q, want %q", c.with, c.without, got, c.want)
		}
	}
}
