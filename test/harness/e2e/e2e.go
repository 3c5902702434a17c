//go:build e2e

// Package e2e has what the end-to-end tests share. Those have the build tag e2e, and test the binary of make build, or
// the one that the flag -ottla specifies.
package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

var binary = flag.String("ottla", "bin/ottla", "the `binary` under test; a relative path starts at the repository's root")

// Limits are the times of a test. They allow for a busy machine.
type Limits struct {
	Total time.Duration // the timeout of the test, including downloads
	Wait  time.Duration // the timeout of a command or a condition
	Poll  time.Duration // the interval at which Await tries
}

// Test is a test that any goroutine may fail, with Fatalf, Must, Require or Await. A failure exits that goroutine and
// cancels Ctx, so that the others exit too. Cleanups must use Errorf instead.
type Test struct {
	*testing.T
	Limits
	Ctx    context.Context
	Binary string // an absolute path
	Dir    string // for logs and data; it is kept after a failure

	cancel  context.CancelFunc
	started time.Time
	mu      sync.Mutex // keeps the test from completing while another goroutine reports to it
}

// New prepares the test of a package in test/e2e. The test runs in the root of the repository, and thus not in
// parallel with others.
func New(t *testing.T, limits Limits) *Test {
	t.Chdir("../../..")
	path, err := filepath.Abs(*binary)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "e2e-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("kept:", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return (&Test{Limits: limits, Ctx: context.Background(), Binary: path, Dir: dir, started: time.Now()}).Sub(t)
}

// Sub returns the Test of a subtest, which shares the directory of t, and ends if t fails.
func (t *Test) Sub(sub *testing.T) *Test {
	s := &Test{T: sub, Limits: t.Limits, Binary: t.Binary, Dir: t.Dir, started: t.started}
	s.Ctx, s.cancel = context.WithTimeout(sub.Context(), t.Total)
	stop := context.AfterFunc(t.Ctx, s.cancel)
	sub.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		stop()
		s.cancel()
	})
	return s
}

// Logf logs with the time since the start. It does nothing once the test function has returned.
func (t *Test) Logf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Context().Err() == nil {
		t.Helper()
		t.T.Logf("%5.1f s  %s", time.Since(t.started).Seconds(), fmt.Sprintf(format, args...))
	}
}

// Fatalf reports only the first failure, which causes the later ones. Once the test function has returned, it only
// exits the goroutine, because the cleanups take the servers away from the goroutines that remain.
func (t *Test) Fatalf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Context().Err() != nil {
		runtime.Goexit()
	}
	t.Helper()
	if !t.Failed() {
		t.Errorf(format, args...)
	}
	t.cancel()
	t.FailNow()
}

// Must fails if there is an error, or if the test has already failed or timed out.
func (t *Test) Must(errs ...error) {
	for _, err := range append(errs, t.Ctx.Err()) {
		if err != nil {
			t.Helper()
			t.Fatalf("%v", err)
		}
	}
}

// Require fails unless ok is true.
func (t *Test) Require(ok bool, format string, args ...any) {
	if !ok {
		t.Helper()
		t.Fatalf(format, args...)
	}
}

// Await calls try until it succeeds.
func (t *Test) Await(event string, try func() error) {
	t.Helper()
	ctx, cancel := t.Step()
	defer cancel()
	for err := try(); err != nil; err = try() {
		if !timing.Sleep(ctx, t.Poll) {
			t.Fatalf("gave up waiting for %s: %v", event, err)
		}
	}
}

// Unless returns an error unless ok is true.
func Unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// Step returns the context of one command or condition.
func (t *Test) Step() (context.Context, context.CancelFunc) {
	return context.WithTimeout(t.Ctx, t.Wait)
}

// File returns the path of a file in Dir.
func (t *Test) File(name string) string { return filepath.Join(t.Dir, name) }

// CombinedOutput runs a command that must succeed, and returns all that it has printed.
func (t *Test) CombinedOutput(command ...string) string {
	t.Helper()
	ctx, cancel := t.Step()
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	out, err := cmd.CombinedOutput()
	t.Require(err == nil, "%s: %v\n%s", cmd, err, out)
	return string(out)
}

// StartProcess runs a program until the end of the test. Its output goes to the file log in Dir.
func (t *Test) StartProcess(log string, cmd *exec.Cmd) *harness.Process {
	t.Helper()
	p, err := harness.StartProcess(cmd, t.File(log))
	if err == nil {
		t.Cleanup(p.Kill)
	}
	t.Must(err)
	return p
}
