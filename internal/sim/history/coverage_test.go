package history

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

const coveredSource = `package log

func (l *Log) Cut() {
	first()
	second()
	third()
	fourth()
}

func Open() {
	first()
}
`

// coveredProfile needs the counts of its blocks.
const coveredProfile = `mode: set
ottla/internal/storage/log.go:4.2,4.9 1 %d
ottla/internal/storage/log.go:5.2,5.10 2 %d
ottla/internal/storage/log.go:6.2,6.9 3 0
ottla/internal/storage/log.go:7.2,7.10 4 0
ottla/internal/storage/log.go:11.2,11.9 10 0
`

func writeTestFile(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestCoverageOfWorkersIsMerged(t *testing.T) {
	root := t.TempDir()
	writeTestFile(t, filepath.Join(root, "internal", "storage"), "log.go", coveredSource)
	c := newSearchCoverage(t.TempDir(), t.TempDir())
	writeTestFile(t, c.dirOf(1), profileName, fmt.Sprintf(coveredProfile, 1, 0))
	writeTestFile(t, c.dirOf(1), "covcounters.1", "")
	writeTestFile(t, c.dirOf(2), profileName, fmt.Sprintf(coveredProfile, 0, 1))
	for seed := uint64(1); seed <= 3; seed++ {
		if err := c.collect(seed, seed == 1); err != nil {
			t.Fatal(err)
		}
	}
	report, err := c.report(root, filepath.Join(root, "gaps"))
	if err != nil {
		t.Fatal(err)
	}
	requireTexts(t, report, "storage         15.0 %  3 of 20\n", "The counts lack the seeds [3]",
		":\n  10  internal/storage/log.go:11-11  Open\n   7  internal/storage/log.go:6-7  Log.Cut\n")
	if _, err := os.Stat(filepath.Join(c.counters, "covcounters.1")); err != nil {
		t.Error(err)
	}
}

func TestLostCoverageIsAnError(t *testing.T) {
	c := newSearchCoverage(t.TempDir(), "")
	writeTestFile(t, c.dirOf(1), profileName, "mode: set\n")
	writeTestFile(t, c.dirOf(2), profileName, "mode: set\nottla/internal/storage/log.go:4.2,4")
	for seed := uint64(1); seed <= 3; seed++ { // The third has no profile.
		if c.collect(seed, true) == nil {
			t.Errorf("the profile of seed %d was accepted", seed)
		}
	}
}
