package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"ottla/test/harness/patched"
)

// fault brings back a bug that Ottla once had. No test is written for it: the random histories must
// find it by themselves.
type fault struct {
	name    string
	patches []patched.Patch // without names, or from patchOf
	// having lists the features without which a history cannot run the patched code. Other seeds are skipped.
	having []string
	taking []string // the same for the names of steps
	rules  []int    // of the ledger; the history must report one of them, so that a crash does not count
	// only runs histories that have no features but those of having, and what they need. They are cheaper, and meet the
	// patched code more often. But they do not show that an unrestricted search would find the bug.
	only  bool
	steps int // the mean number of steps of such a history; 0 selects it by the features
}

// environment selects the fault's histories. It clears the variables that would restrict them further.
func (f fault) environment() []string {
	features := strings.Join(f.having, ",")
	common := []string{"HAVING=" + features, "TAKING=" + strings.Join(f.taking, ","), "WITHOUT=", "KEEP="}
	if !f.only {
		return append(common, "WITH=", "ONLY=", "STEPS=")
	}
	return append(common, "WITH="+features, "ONLY=1", fmt.Sprint("STEPS=", f.steps))
}

// title returns the name for the output, with any restriction of the histories.
func (f fault) title() string {
	if !f.only {
		return f.name
	}
	restriction := "with only " + strings.Join(f.having, ",")
	if f.steps > 0 {
		restriction += fmt.Sprintf(" and about %d steps", f.steps)
	}
	return fmt.Sprintf("%s (%s)", f.name, restriction)
}

// faults is filled by the init functions of the files faults_*.go. A fault that no history catches must not stay here.
//
// No history can show these kinds of fault, so they need other tests:
//
//   - A wrong guide or alert rule. A history runs commands, not prose, and a switch patches only Go code.
//   - A fault that needs PostgreSQL or its driver, a real client, a browser, or a second version of Ottla.
//   - A loss that is avoidable but reported, because it breaks no rule. See TestFailoverStopsAllDeadVolumes.
//   - A fault that needs much time or data, such as 1,000 closings of a tail (volume/tailpurge_test.go), 1,500 share
//     partitions with blocked dead letters (sharestate/letters_unload_test.go), or 10,000 topics on a standby.
//   - A hanging transaction that a standby does not report, because a simulated primary aborts each transaction at its
//     timeout. See TestHangingTransactionIsAnOmission.
//   - Wrong text or too many lines in the audit trail. The histories have no logins, and no rule covers that log.
var faults []fault

// patchOf returns references to the patches of rules, for fault.patches. They are resolved at the build, so the order
// of the init functions does not matter. The name of the fault then selects those patches too.
func patchOf(ruleNames ...string) (references []patched.Patch) {
	for _, name := range ruleNames {
		references = append(references, patched.Patch{Name: name})
	}
	return references
}

const (
	// historyPackage has the random histories. The path is relative to internal.
	historyPackage = "sim/history"
	// seedsMax is the number of seeds within which the histories must catch a fault.
	seedsMax = 300
	// seedsPerProcess bounds the memory that a process can accumulate.
	seedsPerProcess = 25
)

// checkFaults checks one fault on each processor, and returns how many were missed.
func checkFaults(root string, selected []fault, verbose bool) (missed int) {
	var mu sync.Mutex // guards missed and the output
	var running sync.WaitGroup
	processors := make(chan struct{}, runtime.GOMAXPROCS(0))
	for _, f := range selected {
		processors <- struct{}{}
		running.Go(func() {
			defer func() { <-processors }()
			failure, err := f.check(func(off string, first, count int) (string, error) {
				return runHistories(root, off, f.environment(), first, count)
			})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missed++
				fmt.Printf("FAILED  %s: %v\n", f.title(), err)
			} else {
				fmt.Printf("caught  %s: %s\n", f.title(), failure.verdict)
			}
			if err != nil || verbose {
				fmt.Println(failure.output)
			}
		})
	}
	running.Wait()
	return missed
}

// check returns the first history that breaks one of the fault's rules. run runs seeds until one fails, with the fault
// that off names.
func (f fault) check(run func(off string, first, count int) (string, error)) (failedHistory, error) {
	var last failedHistory
	var others []string
	for first := 0; first < seedsMax; {
		count := min(seedsPerProcess, seedsMax-first)
		output, err := run(f.name, first, count)
		if err == nil {
			first += count
			continue
		}
		last = parseFailure(output)
		if last.seed < first {
			return last, fmt.Errorf("the test fails outside a history: %w", err)
		}
		if output, err := run("", last.seed, 1); err != nil {
			return parseFailure(output), fmt.Errorf("seed %d also fails without the fault: %w", last.seed, err)
		}
		if slices.Contains(f.rules, last.rule) {
			return last, nil
		}
		others = append(others, last.verdict)
		first = last.seed + 1
	}
	missed := fmt.Sprintf("no seed below %d breaks one of the rules %v", seedsMax, f.rules)
	return last, errors.New(strings.Join(append([]string{missed}, others...), "\n\t"))
}

func runHistories(root, off string, environment []string, first, count int) (string, error) {
	binary := filepath.Join(buildDir(root), "history.test")
	cmd := exec.Command(binary, "-test.v", "-test.timeout=10m", "-test.run=^TestHistories$")
	cmd.Dir = filepath.Join(root, "internal", historyPackage)
	cmd.Env = slices.Concat(os.Environ(), environment,
		[]string{patched.Variable + "=" + off, fmt.Sprint("SEED=", first), fmt.Sprint("SEEDS=", count)})
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// failedHistory is the history at which TestHistories has stopped.
type failedHistory struct {
	seed    int // -1 if none has started
	rule    int // 0 after a crash, a timeout, or a check outside the ledger
	verdict string
	output  string
}

var (
	startLine   = regexp.MustCompile(`(?m)^=== RUN +TestHistories/seed(\d{1,9})$`)
	verdictLine = regexp.MustCompile(`seed \d+ breaks rule (\d+), .*`)
)

func parseFailure(output string) failedHistory {
	starts := startLine.FindAllStringSubmatchIndex(output, -1)
	if len(starts) == 0 {
		return failedHistory{seed: -1, output: output}
	}
	start := starts[len(starts)-1]
	h := failedHistory{output: output[start[0]:]}
	h.seed, _ = strconv.Atoi(output[start[2]:start[3]]) // The expressions admit only digits.
	h.verdict = fmt.Sprintf("seed %d fails without breaking a rule", h.seed)
	if match := verdictLine.FindStringSubmatch(h.output); match != nil {
		h.verdict = match[0]
		h.rule, _ = strconv.Atoi(match[1])
	}
	return h
}
