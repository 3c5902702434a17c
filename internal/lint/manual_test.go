package lint

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// guideWordsMax leaves some room above the 1,500 words that docs/internals/writing.md asks for.
const guideWordsMax = 1700

// manualWordsMax limits all pages together, so that details cannot move from the guides to a growing reference.
const manualWordsMax = 130_000

var (
	// movedPages only link to their successors. Files that earlier versions have installed name them.
	movedPages   = []string{"cluster.md", "configuration.md", "kubernetes.md", "security.md"}
	guideFolders = []string{"start", "use", "operate", "cluster", "migrate", "leaks"}
	// indexedFolders may list their pages in their own README.md, which the index then links.
	indexedFolders = []string{"runbooks", "internals/formats"}
	pagePath       = regexp.MustCompile(`\bdocs/[\w./-]+\.md\b`)
)

// manualPages returns the paths of all pages below docs, relative to that folder.
func manualPages(t *testing.T) (pages []string) {
	t.Helper()
	for _, name := range documents(t) {
		if page, found := strings.CutPrefix(filepath.ToSlash(name), "../../docs/"); found {
			pages = append(pages, page)
		}
	}
	if len(pages) == 0 {
		t.Fatal("docs has no pages")
	}
	return pages
}

// linkedFrom returns the files that a page links to. All paths are relative to docs.
func linkedFrom(t *testing.T, page string) (targets []string) {
	t.Helper()
	for _, m := range mdLink.FindAllStringSubmatch(document(t, filepath.Join(root, "docs", page)), -1) {
		file, _, _ := strings.Cut(m[1], "#")
		targets = append(targets, path.Join(path.Dir(page), file))
	}
	return targets
}

func TestIndexLinksEveryPage(t *testing.T) {
	linked := linkedFrom(t, "README.md")
	for _, folder := range indexedFolders {
		if index := folder + "/README.md"; slices.Contains(linked, index) {
			outside := func(page string) bool { return !within(page, folder) }
			linked = append(linked, slices.DeleteFunc(linkedFrom(t, index), outside)...)
		}
	}
	for _, page := range manualPages(t) {
		if page != "README.md" && !slices.Contains(movedPages, page) && !slices.Contains(linked, page) {
			t.Errorf("docs/README.md does not link %s", page)
		}
	}
}

func TestGuidesAreShort(t *testing.T) {
	guides := slices.DeleteFunc(manualPages(t), func(page string) bool { return !within(page, guideFolders...) })
	if len(guides) == 0 {
		t.Fatalf("no guide was found in %v", guideFolders)
	}
	for _, page := range guides {
		if words := wordsOf(t, page); words > guideWordsMax {
			t.Errorf("docs/%s has %d words, want at most %d: cut the details", page, words, guideWordsMax)
		}
	}
}

func TestManualIsShort(t *testing.T) {
	words := 0
	for _, page := range manualPages(t) {
		words += wordsOf(t, page)
	}
	if words > manualWordsMax {
		t.Errorf("the manual has %d words, want at most %d: cut as much as you add", words, manualWordsMax)
	}
}

// wordsOf counts as wc -w does.
func wordsOf(t *testing.T, page string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	return len(bytes.Fields(text))
}

// TestReleasedLinksWork checks the pages and anchors that the alerts, messages and files of releases name.
func TestReleasedLinksWork(t *testing.T) {
	for link := range strings.Lines(document(t, filepath.Join("testdata", "released-links.txt"))) {
		if strings.HasPrefix(link, "#") {
			continue
		}
		page, anchor, _ := strings.Cut(strings.TrimSpace(link), "#")
		headings := anchors(document(t, filepath.Join(root, page)))
		if anchor != "" && !slices.Contains(headings, anchor) {
			t.Errorf("%s lacks the heading %s, which a release names", page, anchor)
		}
	}
}

// TestNamedPagesExist checks the pages that messages, alert rules, scripts and comments name.
func TestNamedPagesExist(t *testing.T) {
	named := 0
	for _, name := range projectFiles(t) {
		if path.Ext(name) == ".md" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(text, []byte("docs/")) || bytes.IndexByte(text, 0) >= 0 {
			continue // binary files, such as a build's output, are not sources
		}
		for _, page := range pagePath.FindAllString(string(text), -1) {
			named++
			if _, err := os.Stat(filepath.Join(root, page)); err != nil {
				t.Errorf("%s names %s, which does not exist", name, page)
			}
		}
	}
	if named == 0 {
		t.Error("no file names a page: the pattern is broken")
	}
}

// projectFiles lists the regular files of the repository, without downloads and the output of builds. It does not ask
// Git, because the tests need only Go.
func projectFiles(t *testing.T) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || name == "dist" ||
			slices.Contains([]string{".git", ".cache", "node_modules", "ottla-data"}, d.Name())):
			return fs.SkipDir
		case d.Type().IsRegular():
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}
