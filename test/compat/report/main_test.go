package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const lines = `{"group":"clients","client":"one (classic)","version":"1.2","what":"one: a","area":"reads in a group, with kills","ok":true,"why":""}
{"group":"clients","client":"one (consumer)","version":"1.3","what":"one: b","area":"reads in a group, with kills","ok":false,"why":"lost | 3\nrecords"}
{"group":"clients","client":"two","version":"2","what":"two: reads in a group","ok":false,"skip":true,"why":"a new reason"}
{"group":"suites","client":"lib","version":"3","what":"t1","ok":true,"skip":true,"why":"needs several brokers"}
{"group":"suites","client":"lib","version":"3","what":"t2","ok":true,"skip":true,"why":"needs several brokers, in racks"}
{"group":"suites","client":"lib","version":"3","what":"t3","ok":false,"why":"skipped: needs several brokers"}
{"group":"extra","client":"three","version":"","what":"runs","ok":false,"why":""}
`

func contentOf(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestCardHidesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("results", []byte(lines), 0o644); err != nil {
		t.Fatal(err)
	}
	if failed, err := run("results", "card.md", "ottla 1"); failed != 2 || err != nil {
		t.Fatalf("%d failed, %v", failed, err)
	}
	page, data := contentOf(t, "card.md"), contentOf(t, "card.json")
	for _, want := range []string{"1 checks passed, 2 failed, 4 were left out", "Broker: ottla 1\n", "(card.json)",
		"| one |  | 1.2 and 1.3 | group, KIP-848 | 1 | 1 | 0 |", `- one (consumer): b: lost \| 3 records`,
		"| two |  | 2 |  | 0 | 0 | 1 |", "## extra", "- three: runs: no reason given"} {
		if !strings.Contains(page, want) {
			t.Errorf("%q is missing in\n%s", want, page)
		}
	}
	for _, want := range []string{`"t1"`, `"t2"`, `"t3"`, "needs several brokers, in racks", "a new reason"} {
		if !strings.Contains(data, want) {
			t.Errorf("%s is missing in\n%s", want, data)
		}
	}
	if failed, err := run("", "card.md", ""); failed != 2 || err != nil || contentOf(t, "card.md") != page || contentOf(t, "card.json") != data {
		t.Errorf("rendering from the data alone changes the card: %d failed, %v", failed, err)
	}
}

func TestBadLinesAreErrors(t *testing.T) {
	for _, bad := range []string{"", "{\n", `{"group":"clients","client":"one"}`, `{"client":"one","what":"x"}`} {
		if _, err := read(strings.NewReader(bad)); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}

func TestCommittedPageIsFresh(t *testing.T) {
	docs := filepath.Join("..", "..", "..", "docs", "reference")
	data := filepath.Join(docs, "compatibility.json")
	c, err := load(data)
	if err != nil {
		t.Fatal(err)
	}
	if contentOf(t, filepath.Join(docs, "compatibility.md")) != c.page(filepath.Base(data)) {
		t.Error("docs/reference/compatibility.md is not what its data say: go run ./test/compat/report")
	}
	if text, err := c.encode(); err != nil || !bytes.Equal(text, []byte(contentOf(t, data))) {
		t.Errorf("docs/reference/compatibility.json is not as the generator writes it: %v", err)
	}
	// A check that was renamed in the suite would drop out of the table without a word.
	found := scenariosOf(c.Subjects)
	for _, s := range scenarios {
		if !slices.Contains(found, s.name) {
			t.Errorf("scenario %s: no check begins with %q", s.name, s.begins)
		}
	}
}
