package ci

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// fakeMake records its target in $HOME/made. It fails if that is $FAIL, changes the work tree if it is $EDIT, and
// computes for a while if it is $BUSY. If it is $WAIT, it writes to the pipe $HOME/waits, and fails after a signal.
const fakeMake = `#!/usr/bin/env bash
echo "$1" >>"$HOME/made"
[ "$1" != "${EDIT:-}" ] || touch edited
[ "$1" != "${BUSY:-}" ] || (ulimit -S -t 2 && trap exit XCPU && while :; do :; done)
[ "$1" != "${WAIT:-}" ] || { trap 'exit 1' TERM; timeout --foreground 60 tail -f /dev/null & echo >~/waits; wait; }
[ "$1" != "${FAIL:-}" ] || { echo "the output of the failure"; exit 1; }
`

// repository has one commit, with the real .ci and Makefile.
type repository struct {
	t         *testing.T
	home, dir string
}

func newRepository(t *testing.T) *repository {
	t.Parallel()
	home := t.TempDir()
	r := &repository{t: t, home: home, dir: filepath.Join(home, "clone")}
	r.must(os.CopyFS(filepath.Join(r.dir, ".ci"), os.DirFS("../../../.ci")))
	for _, name := range []string{"Makefile", ".gitignore"} {
		text, err := os.ReadFile("../../../" + name)
		r.must(err)
		r.must(os.WriteFile(filepath.Join(r.dir, name), text, 0o644))
	}
	r.must(os.WriteFile(filepath.Join(home, "make"), []byte(fakeMake), 0o755))
	r.run(0, `for tool in apt-get unshare; do ln -s "$(type -P true)" ~/$tool; done
		for tool in javac mvn node python3 cargo gcc; do echo 'echo 999' >~/$tool && chmod +x ~/$tool; done
		mkdir -p deploy test/compat && touch deploy/file test/compat/file
		git init -q && git config user.name test && git config user.email test@example.com
		git add . && git commit -qm first`)
	return r
}

func (r *repository) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// run runs a shell script, and checks its exit code and that its output matches each pattern.
func (r *repository) run(code int, script string, patterns ...string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "bash", "-ec", script)
	cmd.Dir = r.dir
	cmd.Env = []string{"HOME=" + r.home, "PATH=" + r.home + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		r.t.Fatalf("%s: got %v, want exit code %d\n%s", script, err, code, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).Match(out) {
			r.t.Fatalf("%s: the output does not match %q:\n%s", script, pattern, out)
		}
	}
	return string(out)
}

// wantMade checks the targets since its last call, in any order.
func (r *repository) wantMade(want ...string) {
	r.t.Helper()
	got := strings.Fields(r.run(0, "touch ~/made && cat ~/made && rm ~/made"))
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		r.t.Fatalf("got the targets %v, want %v", got, want)
	}
}

// commit commits the changes of a script, in which edit FILE creates or changes a file.
func (r *repository) commit(script string) {
	r.t.Helper()
	r.run(0, `edit() { mkdir -p "$(dirname "$1")" && echo '# changed' >>"$1"; }
		`+script+" && git add . && git commit -qm next")
}

func (r *repository) list(options string) []string {
	return strings.Fields(r.run(0, ".ci/run --list "+options))
}

func TestResumeRunsWhatHasNotPassed(t *testing.T) {
	r := newRepository(t)
	short, long := r.list(""), r.list("--long")
	if both := slices.Concat(r.list("--nightly"), r.list("--weekly")); !slices.Equal(both, long) {
		t.Fatalf("the nightly and the weekly steps are %v, but the long ones are %v", both, long)
	}
	r.run(0, ".ci/run")
	r.wantMade(short...)
	r.run(1, ".ci/run --long --results", `^test +ok`, `^fuzz +not run`)
	r.run(1, "FAIL=fuzz .ci/run --long --resume", `^test +ok`, `^fuzz +FAILED`, `^rules +ok`)
	r.wantMade(long...)

	r.run(1, ".ci/run --long --resume", `^fuzz +ok.*\n  failed at .*\n  it needs an explanation`)
	r.wantMade("fuzz")
	r.run(0, `cat "$(.ci/run fuzz --results | sed -n 's/.*, log //p')"`, "the output of the failure")
	r.run(0, ".ci/run --explain fuzz 'The disk was full.'")
	r.run(0, "git clone -q . ../other && ../other/.ci/run --long --resume", `failed at .*\n  explanation: The disk was full`)
	r.wantMade()

	r.run(0, "git commit -q --allow-empty -m second && .ci/run --long --resume")
	r.wantMade()
}

func TestPassHoldsUntilItsFilesChange(t *testing.T) {
	const all = "test migrate registry rules cluster-long postgres"
	for name, changes := range map[string][]struct{ script, repeated string }{
		"own files": {
			{"edit test/e2e/migrate/main_test.go", "test migrate"},
			{"chmod +x test/e2e/migrate/main_test.go", "test migrate"},
			{"git mv test/e2e/migrate/main_test.go test/e2e/migrate/other_test.go", "test migrate"},
			{"git rm -rq test/e2e/migrate", ""}, // These are the files of the first pass.
			{"edit test/e2e/console/requirements.txt", "test registry"},
			{"edit test/tools/stress/main.go", "test"},
			{"edit internal/node/node_test.go", "test rules postgres"},
			{"edit internal/broker/broker_test.go", "test rules"},
			{"edit docs/cluster/postgres.md", "test postgres"},
			{"edit README.md && edit test/README.md && edit .ci/costs.sh", "test"},
			{"edit test/cluster/txncheck/main.go", "test cluster-long postgres"},
		},
		"product": {
			{"edit internal/node/node.go", all},
			{"edit internal/investigate/explain/pages/code.md", all},
			{"edit go.mod", all},
			{"git mv internal/node/node.go internal/node/node_test.go", all},
		},
		"shared and unknown files": {
			{"edit Makefile", all},
			{"edit .ci/files.sh", all},
			{"edit test/harness/broker.go", all},
			{"edit internal/security/certs/testdata/key.pem", all},
			{"edit test/e2e/lagging/main.go", all},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t)
			r.run(0, ".ci/run "+all)
			r.wantMade(strings.Fields(all)...)
			for _, c := range changes {
				t.Log(c.script)
				r.commit(c.script)
				r.run(0, ".ci/run --resume "+all)
				r.wantMade(strings.Fields(c.repeated)...)
			}
		})
	}
}

func TestFailureOutlivesAMendOfItsStep(t *testing.T) {
	r := newRepository(t)
	r.run(1, "FAIL=migrate .ci/run migrate queues")
	r.commit("edit test/e2e/migrate/main_test.go")
	r.run(1, ".ci/run --results migrate queues", `^migrate +FAILED`, `^queues +ok`)
	r.run(1, ".ci/run --resume migrate queues", `^migrate +ok.*\n  failed at .*\n  it needs an explanation`)
	r.commit("edit test/e2e/migrate/main_test.go")
	r.run(0, ".ci/run --explain migrate 'The test did not wait.'")
	r.run(1, ".ci/run --results migrate", `^migrate +not run`)
	r.run(0, ".ci/run --resume migrate queues", "explanation: The test did not wait")
	r.wantMade("migrate", "queues", "migrate", "migrate")
}

// A package that the product or the shared harness imports is a part of them.
func TestSharedFilesImportNoSeparateOnes(t *testing.T) {
	r := newRepository(t)
	root, err := filepath.Abs("../../..")
	r.must(err)
	r.dir = root
	r.run(0, `source .ci/files.sh && set -f
		imports=$(printf '"ottla/%s[/"]\n' $separate)
		git -c safe.directory='*' grep -e "$imports" -- $(shared_files) || [ $? = 1 ]`, `\A\z`)
}

func TestExplanationCoversNoLaterFailure(t *testing.T) {
	r := newRepository(t)
	r.run(2, ".ci/run --explain test 'in advance'", "no failure")
	r.run(1, "FAIL=test .ci/run test")
	r.run(2, ".ci/run --explain test ' '", "usage")
	r.run(0, ".ci/run --explain test first")
	r.run(1, ".ci/run --results test", `^test +FAILED`)
	r.run(0, ".ci/run test")
	r.run(1, "FAIL=test .ci/run test")
	r.run(1, ".ci/run --resume test", `explanation: first\n  failed at .*\n  it needs an explanation`)
	r.wantMade("test", "test", "test", "test")
	// Without --resume, only this run counts.
	r.run(0, ".ci/run test")
}

func TestResultsMustHoldForTheCommit(t *testing.T) {
	r := newRepository(t)
	r.run(0, "EDIT=test .ci/run test", "not kept, because the work tree has uncommitted changes")
	r.run(2, ".ci/run --resume", "uncommitted changes")
	r.run(2, ".ci/run --results", "uncommitted changes")
	r.run(0, "rm edited && MIGRATE=kafka .ci/run migrate-long", "not kept, because the variable MIGRATE is set")
	r.run(0, "MAKEFLAGS=-i .ci/run test && GOFLAGS=-run=None .ci/run test", "MAKEFLAGS is set", "GOFLAGS has -run")
	r.run(1, ".ci/run --results test migrate-long", `^test +not run`, `^migrate-long +not run`)
	r.wantMade("test", "migrate-long", "test", "test")

	r.run(0, "for soak in 1 2 1 2; do SOAK=$soak .ci/run --resume fuzz; done")
	r.wantMade("fuzz", "fuzz")
}

// The fuzzer saves a failing input in the work tree.
func TestFailureThatChangesTheTreeIsKept(t *testing.T) {
	r := newRepository(t)
	r.run(1, "EDIT=fuzz FAIL=fuzz .ci/run --resume fuzz rules", `^fuzz +FAILED`, `^rules +not run`)
	r.run(1, "rm edited && .ci/run --resume fuzz", "it needs an explanation")
	r.wantMade("fuzz", "fuzz")
}

func TestInterruptedStepHasNoResult(t *testing.T) {
	r := newRepository(t)
	r.run(130, "mkfifo ~/waits; WAIT=checks .ci/run test checks rules & read <~/waits; kill $!; wait $!")
	r.wantMade("test", "checks")
	r.run(1, ".ci/run --results test checks", `^test +ok`, `^checks +not run`)
}

func TestRunNeedsNoStateDirectory(t *testing.T) {
	newRepository(t).run(0, "XDG_STATE_HOME=/dev/null .ci/run test checks", "not kept", `^checks +ok`)
}

func TestBudgetOnlyWarns(t *testing.T) {
	r := newRepository(t)
	r.run(0, "BUSY=checks .ci/run test checks", `^checks +ok .* % .* %$`, `exceed their budgets: checks$`)
}

func TestArguments(t *testing.T) {
	r := newRepository(t)
	r.run(2, ".ci/run --resum", "there is no step --resum")
	r.run(2, ".ci/run --results ,", "no step is selected")
	r.run(2, ".ci/run --list --resume", "exclude each other")
	r.run(0, ".ci/run manual, test", `^docs-test +ok`)
	r.wantMade("docs-test", "test")
}
