package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestAffected(t *testing.T) {
	tree := fstest.MapFS{}
	for name, text := range map[string]string{
		"go.mod":               "module ottla",
		"internal/lint/doc.go": "package lint",
		"a/a.go":               "package a",
		"b/b.go":               `package b; import _ "ottla/a"`,
		"c/c.go":               `package c; import _ "ottla/b"`,
		"d/d_test.go":          `package d_test; import _ "ottla/c"`,
		"e/e.go":               `package e; import _ "ottla/a/deleted"`,
	} {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", tree); err != nil {
		t.Fatal(err)
	}
	packages, err := listPackages("./...")
	if err != nil {
		t.Fatal(err)
	}
	unowned := packages.unowned([]string{"nested/main.go", "a/a.go", "README.md", "a/pages/page.html", "README.md"})
	if got := strings.Join(unowned, " "); got != "README.md nested/main.go" {
		t.Errorf("the files without a package are %q", got)
	}
	for files, want := range map[string]string{
		"":                   "internal/lint",
		"README.md":          "internal/lint",
		"a/a.go":             "a b internal/lint",
		"a/pages/page.html":  "a b internal/lint",
		"a/a_test.go":        "a internal/lint",
		"a/testdata/x/x.go":  "a internal/lint",
		"a/a_test.go c/c.go": "a c d internal/lint",
		"a/deleted/x.go":     "e internal/lint",
		"go.mod":             "a b c d e internal/lint",
	} {
		got := strings.Join(affected(packages, strings.Fields(files)), " ")
		if strings.ReplaceAll(got, "ottla/", "") != want {
			t.Errorf("a change of %q selects %q, want %q", files, got, want)
		}
	}
}

func TestSimulationCountsAsOnePackage(t *testing.T) {
	packages := importGraph{
		"ottla/node":          nil,
		simulation:            nil,
		simulation + "/world": {"ottla/node"},
		simulation + "/cases": {simulation + "/world"},
	}
	for file, want := range map[string]string{
		"node/node.go":                 "internal/lint internal/sim internal/sim/cases internal/sim/world node",
		"internal/sim/cases/a_test.go": "internal/lint internal/sim/cases",
	} {
		got := strings.Join(affected(packages, []string{file}), " ")
		if strings.ReplaceAll(got, "ottla/", "") != want {
			t.Errorf("a change of %q selects %q, want %q", file, got, want)
		}
	}
}
