package main

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/files"
)

func TestPackageVersion(t *testing.T) {
	date := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	// The cases are ordered from old to new. In dpkg and rpm, a suffix with "~" sorts before the plain version, and one
	// with "+" after it.
	for described, want := range map[string]string{
		"5432b57":                 "0~20260102030405.5432b57",
		"1234567-dirty":           "0~20260102030405.1234567.dirty",
		"v1.2.0-rc1":              "1.2.0~rc1",
		"v1.2.0-rc1-3-gabcdef0":   "1.2.0~rc1+3.gabcdef0",
		"v1.2.0":                  "1.2.0",
		"v1.2.0-12-gabcdef0":      "1.2.0+12.gabcdef0",
		"v1.2.0-12-gabcdef-dirty": "1.2.0+12.gabcdef+dirty",
	} {
		if got := packageVersion(described, date); got != want {
			t.Errorf("%s: got %s, want %s", described, got, want)
		}
	}
}

// TestDocuments checks that the packages contain every page of docs/, because the packaged README and configuration
// file refer to them.
func TestDocuments(t *testing.T) {
	t.Chdir("..")
	config, err := nfpm.ParseFileWithEnvMapping("release/nfpm.yaml", func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	var documents files.Contents
	for _, c := range config.Contents {
		if strings.HasPrefix(c.Source, "docs/") {
			documents = append(documents, c)
		}
	}
	packed, err := files.PrepareForPackager(documents, 0o022, "deb", false, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{} // maps each installed path to its source file
	for _, c := range packed {
		sources[c.Destination] = c.Source
	}
	err = fs.WalkDir(os.DirFS("."), "docs", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".md" && sources["/usr/share/doc/ottla/"+name] != name {
			t.Errorf("%s is missing", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
