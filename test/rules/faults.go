package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"

	"ottla/test/patched"
)

// fault brings back a bug that Ottla once had. No test is written for it: the random histories of internal/sim must
// find it by themselves.
type fault struct {
	name    string
	patches []patched.Patch // without names
	// having lists the features without which a history cannot run the patched code. Other seeds are skipped.
	having []string
	rules  []int // of the ledger; the history must report one of them, so that a crash does not count
}

// faults is filled by the init functions of the files faults_*.go.
var faults []fault

func buildHistories(root, pattern string) error {
	names, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	var all []patched.Patch
	for _, f := range faults {
		for _, p := range f.patches {
			if names.MatchString(f.name) {
				p.Name = f.name
				all = append(all, p)
			}
		}
	}
	root, err = filepath.Abs(root)
	if err != nil {
		return err
	}
	overlay, err := patched.Overlay(root, buildDir(root), all)
	if err != nil {
		return err
	}
	binary := filepath.Join(buildDir(root), "sim.test")
	out, err := exec.Command("go", "test", "-c", "-overlay", overlay, "-o", binary, "./internal/sim").CombinedOutput()
	if err != nil {
		return fmt.Errorf("failed to build the patched tests: %w\n%s", err, out)
	}
	return nil
}
