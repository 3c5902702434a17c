package bed

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// TestRemoveLeft: what a run has left that was killed goes, what runs stays.
func TestRemoveLeft(t *testing.T) {
	runs := t.TempDir()
	ended := exec.Command("true")
	if err := ended.Run(); err != nil {
		t.Fatal(err)
	}
	dead, mine, other := filepath.Join(runs, fmt.Sprintf(runDir, ended.Process.Pid)), filepath.Join(runs, fmt.Sprintf(runDir, os.Getpid())), filepath.Join(runs, "libs")
	for _, dir := range []string{dead, mine, other} {
		if err := os.MkdirAll(filepath.Join(dir, "data"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	removeLeft(runs)
	for dir, stays := range map[string]bool{dead: false, mine: true, other: true} {
		if _, err := os.Stat(dir); (err == nil) != stays {
			t.Errorf("%s: %v", dir, err)
		}
	}
}

func TestFollow(t *testing.T) {
	b := &Bed{work: t.TempDir()}
	began, lines := time.Now(), 0
	err := b.Follow(t.Context(), []string{"sh", "-c", "echo one; echo two; sleep 600"}, func(string) bool {
		lines++
		return lines < 2
	})
	if err != nil || lines != 2 || time.Since(began) > time.Minute {
		t.Errorf("%d lines in %v, %v", lines, time.Since(began), err)
	}
	if err := b.Follow(t.Context(), []string{"sh", "-c", "echo why >&2; exit 3"}, func(string) bool { return true }); err == nil {
		t.Error("a failure is no error")
	}
}

func TestParseStat(t *testing.T) {
	cpu, err := parseStat("71 (a) b) S 70 71 71 0 -1 4194560 9 9 9 9 1 20 300 4000 20 0 1 0 5\n")
	if cpu != 43210*time.Millisecond || err != nil {
		t.Errorf("got %v, %v", cpu, err)
	}
}

func TestParseStatus(t *testing.T) {
	const status = "VmHWM:\t 8192 kB\nVmRSS:\t 6144 kB\nRssAnon:\t 2048 kB\nRssFile:\t 4096 kB\nVmSwap:\t 1024 kB\n"
	want := Memory{Resident: 6, Peak: 8, Private: 3}
	if got, err := parseStatus(status); got != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if got, err := parseStatus("State:\tZ (zombie)\n"); err == nil {
		t.Errorf("got %+v for a process that has exited, want an error", got)
	}
}
