package harness

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func startScript(t *testing.T, script string) (*Broker, error) {
	t.Helper()
	dir := t.TempDir()
	o := Options{Binary: filepath.Join(dir, "ottla"), Log: filepath.Join(dir, "log")}
	if err := os.WriteFile(o.Binary, []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	return Start(t.Context(), o)
}

func TestEarlyExit(t *testing.T) {
	if _, err := startScript(t, "echo bad setting >&2; exit 2"); err == nil || !strings.Contains(err.Error(), "exit status 2") {
		t.Errorf("got %v, want the exit code", err)
	}
}

func TestStopReportsTheExitCode(t *testing.T) {
	for code, clean := range map[string]bool{"0": true, "1": false} {
		b, err := startScript(t, "trap 'exit "+code+"' TERM; echo msg=ready; while :; do sleep 0.01; done")
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Stop(t.Context()); (err == nil) != clean {
			t.Errorf("exit code %s: got %v", code, err)
		}
	}
}

func TestFreeAddressesDiffer(t *testing.T) {
	seen := map[int]bool{}
	for range 100 {
		address, err := FreeAddress()
		if err != nil || seen[address.Port] {
			t.Fatalf("got %v again, %v", address, err)
		}
		seen[address.Port] = true
	}
}

// TestChildDiesWithParent checks that a process from StartProcess dies when its parent is killed. The parent is a
// second instance of this test binary. The test detects the child's exit by the EOF on its standard output.
func TestChildDiesWithParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux kills a child with its parent")
	}
	if log := os.Getenv("HARNESS_CHILD_LOG"); log != "" {
		child := exec.Command("sh", "-c", "echo started; for i in $(seq 100); do sleep 0.05; done; echo survived")
		child.Stdout = os.Stdout
		p, err := StartProcess(child, log)
		if err != nil {
			t.Fatal(err)
		}
		t.Fatal("the child has exited:", p.Wait())
	}
	parent := exec.Command(os.Args[0], "-test.run=^TestChildDiesWithParent$")
	parent.Env = append(os.Environ(), "HARNESS_CHILD_LOG="+filepath.Join(t.TempDir(), "log"))
	output, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	defer parent.Wait()
	_, err = io.ReadFull(output, make([]byte, len("started\n")))
	if err := errors.Join(err, parent.Process.Kill()); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(output); err != nil || len(rest) > 0 {
		t.Errorf("after the kill, the child printed %q, %v", rest, err)
	}
}
