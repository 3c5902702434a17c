package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// formerNamesMark starts the list of aliases in the Makefile and in .ci/run. The list ends with an empty line.
const formerNamesMark = "# Former names"

var (
	targetWithHelp = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):.*## \S`)
	stageLists     = regexp.MustCompile(`(?ms)^(?:short|nightly|weekly)=\((.*?)^\)`)
	costList       = regexp.MustCompile(`(?ms)^declare -A cost=\((.*?)^\)`)
	stepFunction   = regexp.MustCompile(`(?ms)^step_([a-z0-9-]+)\(\) \{(.*?)^\}`)
	makeCall       = regexp.MustCompile(`\bmake ([a-z][a-z0-9-]*)`)
	checkName      = regexp.MustCompile(`[a-z][a-z0-9-]*`)
	formerTarget   = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):`)
	formerVariable = regexp.MustCompile(`\$\(([A-Z_]+)\)`)
	formerStep     = regexp.MustCompile(`\[([a-z0-9-]+)\]=`)
	// makeOnlyNames matches targets in parentheses, which is how tests.md marks those that are no steps.
	makeOnlyNames = regexp.MustCompile("\\(`[^)]*`\\)")
)

func projectFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// captures returns the first group of each match. There must be at least one.
func captures(t *testing.T, pattern *regexp.Regexp, text string) (found []string) {
	t.Helper()
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	if len(found) == 0 {
		t.Fatalf("nothing matches %s: the pattern is broken", pattern)
	}
	return found
}

// formerNames returns the names that a pattern captures in a file's list of aliases.
func formerNames(t *testing.T, file string, pattern *regexp.Regexp) []string {
	t.Helper()
	_, list, _ := strings.Cut(projectFile(t, file), formerNamesMark)
	list, _, _ = strings.Cut(list, "\n\n")
	return captures(t, pattern, list)
}

// TestStepsAreTargets checks that each step of CI has a cost, that it calls the target of its name and no other, and
// that make help lists that target.
func TestStepsAreTargets(t *testing.T) {
	script := projectFile(t, ".ci/run")
	targets := captures(t, targetWithHelp, projectFile(t, "Makefile"))
	bodies := map[string]string{}
	for _, m := range stepFunction.FindAllStringSubmatch(script, -1) {
		bodies[m[1]] = m[2]
	}
	stages := strings.Join(captures(t, stageLists, script), " ")
	costs := captures(t, costList, projectFile(t, ".ci/costs.sh"))[0]
	for _, step := range checkName.FindAllString(stages, -1) {
		if !slices.Contains(targets, step) {
			t.Errorf("the step %s is not a target of the Makefile with a line of help after ##", step)
		}
		if !strings.Contains(costs, "["+step+"]=") {
			t.Errorf("the step %s has no cost in .ci/costs.sh", step)
		}
		calls := makeCall.FindAllStringSubmatch(bodies[step], -1)
		if len(calls) == 0 {
			t.Errorf(".ci/run has no function step_%s that calls make", step)
		}
		for _, call := range calls {
			if call[1] != step {
				t.Errorf("the step %s calls %s: move that to the target %[1]s", step, call[0])
			}
		}
	}
}

// TestTestsPageUsesNoFormerNames checks the names in docs/reference/tests.md and test/README.md. Some former steps,
// such as lint, are still targets, and may appear as such.
func TestTestsPageUsesNoFormerNames(t *testing.T) {
	page := projectFile(t, "docs/reference/tests.md") + projectFile(t, "test/README.md")
	reject := func(text, pattern string, names []string) {
		t.Helper()
		anyName := "(" + strings.Join(names, "|") + ")"
		for _, use := range regexp.MustCompile(strings.ReplaceAll(pattern, "NAME", anyName)).FindAllString(text, -1) {
			t.Errorf("docs/reference/tests.md or test/README.md uses a former name in %q", use)
		}
	}
	reject(page, "`(make ([^`\n]* )?)?NAME[` ]", formerNames(t, "Makefile", formerTarget))
	reject(page, `\bNAME\b`, formerNames(t, "Makefile", formerVariable))
	withoutTargets := makeOnlyNames.ReplaceAllString(page, "")
	reject(withoutTargets, "`(\\.ci/run ([^`\n]* )?)?NAME[` ]", formerNames(t, ".ci/run", formerStep))
}
