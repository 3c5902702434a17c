package history

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// codeBlock is a line of a coverage profile, without its count: statements that always run together.
type codeBlock struct {
	file                 string // from the module's root
	line, column         int
	lastLine, lastColumn int
	statements           int
}

// searchCoverage merges the statement coverage of the workers.
type searchCoverage struct {
	scratch string // has a directory for each running worker
	// counters is the directory from which go test computes its own summary and -coverprofile. It may be empty. Without
	// the workers' counters, those would describe only the parent, which runs no history.
	counters string

	mu      sync.Mutex
	reached map[codeBlock]bool // has all blocks
	missing []uint64           // the seeds whose workers have died before they wrote their coverage
}

func newSearchCoverage(scratch, counters string) *searchCoverage {
	return &searchCoverage{scratch: scratch, counters: counters, reached: map[codeBlock]bool{}}
}

const profileName = "profile"

func (c *searchCoverage) dirOf(seed uint64) string { return filepath.Join(c.scratch, fmt.Sprint(seed)) }

// prepare returns the flags with which the worker of a seed writes its coverage.
func (c *searchCoverage) prepare(seed uint64) ([]string, error) {
	dir := c.dirOf(seed)
	flags := []string{"-test.gocoverdir=" + dir, "-test.coverprofile=" + filepath.Join(dir, profileName)}
	return flags, os.Mkdir(dir, 0o755)
}

// collect adds the coverage of a worker that has exited. Only one that has failed may lack it.
func (c *searchCoverage) collect(seed uint64, passed bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	dir := c.dirOf(seed)
	profile, err := os.ReadFile(filepath.Join(dir, profileName))
	if errors.Is(err, fs.ErrNotExist) && !passed {
		c.missing = append(c.missing, seed)
		return os.RemoveAll(dir)
	}
	if err == nil {
		err = c.mergeLocked(string(profile))
	}
	if err == nil && c.counters != "" {
		err = copyCounters(dir, c.counters)
	}
	if err != nil {
		return fmt.Errorf("failed to collect the coverage of seed %d: %w", seed, err)
	}
	return os.RemoveAll(dir)
}

func (c *searchCoverage) mergeLocked(profile string) error {
	lines := slices.Collect(strings.Lines(profile))
	if len(lines) < 2 || !strings.HasPrefix(lines[0], "mode: ") {
		return errors.New("the profile has no blocks")
	}
	for _, line := range lines[1:] {
		file, numbers, _ := strings.Cut(line, ":")
		b := codeBlock{file: strings.TrimPrefix(file, "ottla/")}
		var count int
		_, err := fmt.Sscanf(numbers, "%d.%d,%d.%d %d %d\n",
			&b.line, &b.column, &b.lastLine, &b.lastColumn, &b.statements, &count)
		if err != nil {
			return fmt.Errorf("the profile has the line %q: %w", line, err)
		}
		c.reached[b] = c.reached[b] || count > 0
	}
	return nil
}

// copyCounters copies the files of counters, whose names are unique.
func copyCounters(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "covcounters.") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(from, entry.Name()))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, entry.Name()), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
