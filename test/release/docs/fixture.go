package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A fixture is a series of blocks that the test runs and readers do not see, such as a practice broker or the commands
// that stage an incident. A page calls it with a line <!-- fixture NAME -->. It is defined after the line "# NAME" in
// the page's file below fixturesDir.

const fixturesDir = "test/release/docs/fixtures"

var fixtureCall = regexp.MustCompile(`^ *<!-- fixture (\S+) -->$`)

// fixtureFile returns the file with the fixtures of a page.
func fixtureFile(page string) string {
	return filepath.Join(fixturesDir, strings.TrimSuffix(strings.TrimPrefix(page, "docs/"), ".md")+".txt")
}

// readFixtures returns the text of a page's file, which is empty if there is none.
func readFixtures(root, page string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, fixtureFile(page)))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// splitFixtures returns the text of each fixture in a file, by its name.
func splitFixtures(file string) map[string]string {
	fixtures := map[string]string{}
	name := ""
	fenced := false
	for line := range strings.Lines(file) {
		if strings.HasPrefix(line, "```") {
			fenced = !fenced
		}
		if title, found := strings.CutPrefix(line, "# "); found && !fenced {
			name = strings.TrimSpace(title)
		} else if name != "" {
			fixtures[name] += line
		}
	}
	return fixtures
}

// withFixtures returns the lines of a page with each call replaced by its fixture, and the number that each line has in
// the page. The lines of a fixture have that of its call.
func withFixtures(page, file string) (lines []string, numbers []int, err error) {
	fixtures := splitFixtures(file)
	unused := maps.Clone(fixtures)
	for i, line := range strings.Split(page, "\n") {
		if call := fixtureCall.FindStringSubmatch(line); call != nil {
			line = fixtures[call[1]]
			if line == "" {
				return nil, nil, fmt.Errorf("line %d: the fixture %s is not defined", i+1, call[1])
			}
			delete(unused, call[1])
		}
		for part := range strings.SplitSeq(line, "\n") {
			lines = append(lines, part)
			numbers = append(numbers, i+1)
		}
	}
	if len(unused) > 0 {
		return nil, nil, fmt.Errorf("the page does not call the fixtures %v", slices.Sorted(maps.Keys(unused)))
	}
	return lines, numbers, nil
}
