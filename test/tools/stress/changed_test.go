package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"

	"ottla/test/kit/worktree"
)

func TestChangedTests(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip(err)
	}
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	must := func(_ string, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, code string) {
		must("", os.MkdirAll(filepath.Dir(name), 0o755))
		must("", os.WriteFile(name, []byte("package p\n"+code), 0o644))
	}
	const indirect = "func TestIndirect() { helper() }; func helper() { f(limit) }; "
	write("a/a_test.go", indirect+"const limit = 1; func TestSame() { f(1) }; func TestEdited() { f(1) }")
	write("a/old_test.go", "func TestMoved() {}")
	write("internal/sim/s.go", "func step() { f(1) }")
	write("internal/sim/s_test.go", "func TestStep() { step() }; func TestOther() {}")
	must(worktree.Git("init", "-q"))
	must(worktree.Git("add", "."))
	must(worktree.Git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-qm", "Start"))

	write("a/a_test.go", indirect+"const limit = 2; func TestSame() {\nf(1) // why\n}; func TestEdited() { f(2) }")
	must("", os.Remove("a/old_test.go"))
	write("b/new_test.go", "func TestMoved() {}; func FuzzNew() {}; func TestMain() {}")
	write("b/testdata/x_test.go", "func TestData() {}")
	for tag, test := range map[string]string{"gc": "TestCheck", "e2e": "TestSlow"} {
		must("", os.WriteFile("b/z_"+tag+"_test.go", []byte("//go:build "+tag+"\n\npackage p\nfunc "+test+"() {}"), 0o644))
	}
	got, omitted, err := changedTests("HEAD")
	if want := (map[string][]string{"b": {"TestSlow"}}); !reflect.DeepEqual(omitted, want) {
		t.Errorf("got the omitted tests %v, want %v", omitted, want)
	}
	want := map[string][]string{"a": {"TestIndirect", "TestEdited"}, "b": {"FuzzNew", "TestCheck"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	delete(want, "a")
	if got, _, err := changedTests("HEAD", "./b/"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("below b: got %v, %v; want %v", got, err, want)
	}
	write("internal/sim/s.go", "func step() { f(2) }")
	want = map[string][]string{"internal/sim": {"TestStep"}}
	if got, _, err := changedTests("HEAD", "internal"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("after a change of a step: got %v, %v; want %v", got, err, want)
	}
	if _, _, err := changedTests("HEAD", "c"); err == nil {
		t.Error("a directory that does not exist was accepted")
	}
	if _, _, err := changedTests("missing"); err == nil {
		t.Error("a commit that does not exist was accepted")
	}
}
