// Command rules checks that the tests notice when a rule that protects data is switched off.
//
// The product has no such switches. This command patches them into copies of the sources, and builds the tests once
// from these copies (go test -overlay). An environment variable then selects the rule. The test of each rule must pass
// with all rules in effect, and without that rule it must report the expected damage.
//
//	go run ./test/rules              all rules
//	go run ./test/rules -v -run ^15  some, with the output of their tests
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

	"ottla/test/patched"
)

func main() {
	pattern := flag.String("run", "", "check only the rules whose names match this regular expression")
	verbose := flag.Bool("v", false, "print the output of each test that fails as required")
	only := flag.Bool("build", false, "only build the histories, with the selected faults and no other patch")
	flag.Parse()
	if *only {
		if err := buildHistories(".", *pattern); err != nil {
			fmt.Fprintln(os.Stderr, "rules:", err)
			os.Exit(1)
		}
		return
	}
	if err := run(*pattern, *verbose); err != nil {
		fmt.Fprintln(os.Stderr, "rules:", err)
		os.Exit(1)
	}
}

func run(pattern string, verbose bool) error {
	names, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return !names.MatchString(r.name) })
	if len(selected) == 0 {
		return fmt.Errorf("no rule matches %q", pattern)
	}
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return fmt.Errorf("go env GOMOD: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(module)))
	if err := build(root, selected); err != nil {
		return err
	}
	missed, passed := 0, map[[2]string]bool{}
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
	if missed > 0 {
		return fmt.Errorf("%d of %d checks failed", missed, len(selected))
	}
	fmt.Printf("all %d switches were caught\n", len(selected))
	return nil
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
	damage = regexp.MustCompile(`\w+_test\.go:\d+: .*(` + r.damage + `).*`).FindString(output)
	if damage == "" {
		return "", output, fmt.Errorf("the test fails without reporting %q: %w", r.damage, err)
	}
	return damage, output, nil
}

func (r rule) runTest(root, off string) (string, error) {
	cmd := exec.Command(filepath.Join(buildDir(root), path.Base(r.pkg)+".test"), "-test.v", "-test.timeout=3m", "-test.run=^"+r.test+"$")
	cmd.Dir, cmd.Env = filepath.Join(root, "internal", r.pkg), append(os.Environ(), "LONG_TESTS=", "OTTLA_TEST_POSTGRES=1", patched.Variable+"="+off)
	output, err := cmd.CombinedOutput()
	return string(output), err
}
