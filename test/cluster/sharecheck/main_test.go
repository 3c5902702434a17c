package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla/test/harness/faults"
	"ottla/test/harness/patched"
)

func TestMistakesApply(t *testing.T) {
	if _, err := patched.Sources("../../..", mistakes); err != nil {
		t.Error(err)
	}
}

func TestExitCodes(t *testing.T) {
	judge := func(text string) []string {
		file := filepath.Join(t.TempDir(), "history.json")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return []string{"-judge", file}
	}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{nil, faults.CodeInconclusive, "exactly one of"},
		{[]string{"-ottla", "x", "-consumers", "4"}, faults.CodeInconclusive, "must exceed -partitions"},
		{[]string{"-mistakes", "-once", "1"}, faults.CodeInconclusive, "-once needs"},
		{judge("{"), faults.CodeInconclusive, "JSON"},
		{judge("{}"), faults.CodeInconclusive, "no lock expired"},
		{judge(`{"Writes": {"1": {"Acknowledged": true}}}`), faults.CodeAnomalies, "wrong log: "},
	} {
		var b bytes.Buffer
		if code := run(t.Context(), c.args, &b, &b); code != c.code || !strings.Contains(b.String(), c.want) {
			t.Errorf("%v: code %d and %q, want %d and %q", c.args, code, b.String(), c.code, c.want)
		}
	}
}
