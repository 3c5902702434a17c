// Command rules checks that the tests notice when a rule that protects data is switched off.
//
// The product has no such switches. This command patches them into copies of the sources, and builds the tests once
// from these copies (go test -overlay). An environment variable then selects the rule. The test of each rule must pass
// with all rules in effect, and without that rule it must report the expected damage.
//
// A fault is a switch without a test of its own: the random histories must catch it within 300 seeds, and the seed
// that does must pass without the switch.
//
//	go run ./test/tools/rules                      all rules and faults
//	go run ./test/tools/rules -v -run ^15          some, with the output of their tests
//	go run ./test/tools/rules -lean -run ^15       some, without compiling the other patches
//	go run ./test/tools/rules -build -run standby  only build bin/.cache/rules/history.test; RULE_OFF selects a fault
//
// The rules of the log's database need Debian's package postgresql.
//
// The exit code is 1 if a patch no longer applies, or a test does not behave as required.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/test/harness/patched"
)

func main() {
	pattern := flag.String("run", "", "check only the rules and faults whose names match this regular expression")
	verbose := flag.Bool("v", false, "print the output of each test that fails as required")
	only := flag.Bool("build", false, "only build the histories, with the selected faults and no other patch")
	lean := flag.Bool("lean", false, "compile only the selected patches, which is faster unless Go has cached all")
	flag.Parse()
	if err := run(*pattern, *verbose, *only, *lean); err != nil {
		fmt.Fprintln(os.Stderr, "rules:", err)
		os.Exit(1)
	}
}

func run(pattern string, verbose, onlyBuild, lean bool) error {
	names, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return !names.MatchString(r.name) })
	selectedFaults := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !names.MatchString(f.name) })
	total := len(selected) + len(selectedFaults)
	if total == 0 && !onlyBuild {
		return fmt.Errorf("no rule or fault matches %q", pattern)
	}
	if err := checkReferences(faults); err != nil {
		return err
	}
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return fmt.Errorf("go env GOMOD: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(module)))
	if onlyBuild {
		return build(root, patchesFor(nil, selectedFaults), []string{historyPackage})
	}
	var packages []string
	for _, r := range selected {
		packages = append(packages, r.pkg)
	}
	if len(selectedFaults) > 0 {
		packages = append(packages, historyPackage)
	}
	patches := patchesFor(rules, faults) // With all of them, Go's cache serves any selection.
	if lean {
		patches = patchesFor(selected, selectedFaults)
	}
	if err := build(root, patches, packages); err != nil {
		return err
	}
	missed := checkRules(root, selected, verbose) + checkFaults(root, selectedFaults, verbose)
	if missed > 0 {
		return fmt.Errorf("%d of %d checks failed", missed, total)
	}
	fmt.Printf("all %d switches were caught\n", total)
	return nil
}

// checkRules returns how many rules were missed.
func checkRules(root string, selected []rule, verbose bool) (missed int) {
	passed := map[[2]string]bool{}
	for _, r := range selected {
		damage, output, err := r.check(root, passed)
		if err != nil {
			missed++
			fmt.Printf("FAILED  %s: %s: %v\n", r.name, r.test, err)
		} else {
			fmt.Printf("caught  %s: %s: %s\n", r.name, r.test, damage)
		}
		if err != nil || verbose {
			fmt.Println(output)
		}
	}
	return missed
}

// check runs the test with and without the rule. It returns the line that reports the damage, and the last output.
// passed has the packages and tests that have passed with all rules, which need not run that way again.
func (r rule) check(root string, passed map[[2]string]bool) (damage, output string, err error) {
	if key := [2]string{r.pkg, r.test}; !passed[key] {
		output, err = r.runTest(root, "")
		if err != nil || !strings.Contains(output, "--- PASS: "+r.test+" ") {
			return "", output, errors.Join(errors.New("the test does not pass with all rules in effect"), err)
		}
		passed[key] = true
	}
	if output, err = r.runTest(root, r.name); err == nil {
		return "", output, errors.New("the test passes without the rule")
	}
	damage = regexp.MustCompile(`\w+\.go:\d+: .*(` + r.damage + `).*`).FindString(output)
	if damage == "" {
		return "", output, fmt.Errorf("the test fails without reporting %q: %w", r.damage, err)
	}
	return damage, output, nil
}

func (r rule) runTest(root, off string) (string, error) {
	cmd := exec.Command(filepath.Join(buildDir(root), path.Base(r.pkg)+".test"), "-test.v", "-test.timeout=3m",
		"-test.run=^"+r.test+"$")
	cmd.Dir = filepath.Join(root, "internal", r.pkg)
	cmd.Env = append(os.Environ(), "LONG_TESTS=", "OTTLA_TEST_POSTGRES=1", patched.Variable+"="+off)
	output, err := cmd.CombinedOutput()
	return string(output), err
}
