package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

	"ottla/test/harness/patched"
)

// buildDir holds the copies and the test binaries. The go command and internal/lint skip directories named .cache.
func buildDir(root string) string { return filepath.Join(root, "bin", ".cache", "rules") }

// patchesFor returns the patches of some rules and faults. A patch that several of them share occurs once.
func patchesFor(someRules []rule, someFaults []fault) (all []patched.Patch) {
	aliases := map[string][]string{} // the names of the faults that refer to a rule
	var own []patched.Patch
	for _, f := range someFaults {
		for _, p := range f.patches {
			if p.Name != "" {
				aliases[p.Name] = append(aliases[p.Name], f.name)
				continue
			}
			p.Name = f.name
			own = append(own, p)
		}
	}
	for _, r := range rules {
		if slices.Contains(someRules, r) || aliases[r.name] != nil {
			all = append(all, patched.Patch{
				Name:    r.name,
				Aliases: aliases[r.name],
				File:    r.file,
				Old:     r.old,
				New:     r.patched,
			})
		}
	}
	return append(all, own...)
}

// checkReferences returns an error if a fault refers to a rule that does not exist.
func checkReferences(someFaults []fault) error {
	for _, f := range someFaults {
		for _, p := range f.patches {
			if p.Name != "" && !slices.ContainsFunc(rules, func(r rule) bool { return r.name == p.Name }) {
				return fmt.Errorf("the fault %q uses the patch of the rule %q, which does not exist", f.name, p.Name)
			}
		}
	}
	return nil
}

// build builds the tests of some packages below internal.
func build(root string, patches []patched.Patch, packages []string) error {
	dir := buildDir(root)
	overlay, err := patched.Overlay(root, dir, patches)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w",
		"-overlay", overlay, "-o", dir+string(filepath.Separator))
	cmd.Dir = root
	for _, pkg := range packages {
		cmd.Args = append(cmd.Args, "./internal/"+pkg) // the go command ignores repetitions
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("failed to build the patched tests: %w\n%s", err, out)
	}
	return nil
}
