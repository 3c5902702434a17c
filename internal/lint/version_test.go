package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla/internal/base/versions"
)

// releaseTag matches a tag of Ottla in the name of a release's file or image, in the address of its module, in a Git
// command, and alone in a code span. It skips ottla@v0.0.0, the placeholder that a replace directive needs.
var releaseTag = regexp.MustCompile(
	`(?:\bottla[-:]|\bottla\.git@|\bgit (?:tag|checkout) )(v?\d+(?:\.\d+)+)|` + "`" + `(v\d+(?:\.\d+)+)` + "`")

// TestExamplesInstallTheCurrentVersion checks the tags in the manual. CI does not run these examples, because they need
// the files of a release.
func TestExamplesInstallTheCurrentVersion(t *testing.T) {
	// Go takes a tag as the version of a module only if it has the v and all three numbers.
	want := "v" + string(versions.Current) + ".0"
	found := 0
	for _, name := range documents(t) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range releaseTag.FindAllStringSubmatch(string(text), -1) {
			found++
			if m[1]+m[2] != want {
				t.Errorf("%s has %q, want the tag of the current version, %s", name, m[0], want)
			}
		}
	}
	if found == 0 {
		t.Error("no example has the tag of a release")
	}
}

// versionRemark matches the usual ways in which prose names a version of Ottla. A bare number is more often a
// measurement, and a number with a suffix, such as 0.8-devel, names the build that a generated page reports.
var versionRemark = regexp.MustCompile(
	`(?i)\b(?:ottla|versions?|releases?|before|since|runs?|brokers? of|older than|back to)\s+0\.\d+(?:[\s,;:)*]|\.\s)`)

// pagesOnVersions are the pages and folders below docs that describe the differences between versions.
var pagesOnVersions = []string{
	"operate/upgrade.md",
	"reference/upgrade-notes.md",
	"reference/store-levels.md",
	"internals/formats",
}

// TestManualDescribesOneVersion keeps remarks on versions in the pages that an operator reads for an upgrade.
func TestManualDescribesOneVersion(t *testing.T) {
	allowed := 0
	for _, name := range documents(t) {
		page := strings.TrimPrefix(filepath.ToSlash(name), "../../docs/")
		for _, m := range versionRemark.FindAllStringSubmatch(document(t, name), -1) {
			if within(page, pagesOnVersions...) {
				allowed++
				continue
			}
			t.Errorf("%s has %q: move the remark to one of %v, and link to it", name, m[0], pagesOnVersions)
		}
	}
	if allowed == 0 {
		t.Error("no page names a version: the pattern is broken")
	}
}
