package history

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/ledger"
)

const (
	// shortSeeds is how many unrestricted histories the short form has. With all settings it may take 20 s.
	shortSeeds = 4
	// shortSteps is their mean number of steps. Without it, one seed that draws many features can take all that time.
	// The plain form has half as many.
	shortSteps = 30
	// shortShrinkTime is how long the short form tries to shorten a history that has failed.
	shortShrinkTime = 20 * time.Second
)

// runSeed runs a plan of planHistory as a subtest, and reports whether it has passed.
func runSeed(t *testing.T, plan *historyPlan, total *eventTally) bool {
	h := newHistory(plan, total)
	tellParent(workerMessage{Started: &plan.seed})
	passed := t.Run(fmt.Sprint("seed", plan.seed), h.play)
	outcome := h.outcome(!passed)
	if isWorker && !passed { // A seed may not fail again, so this can be the only chance to see the whole log.
		for _, site := range h.sites {
			t.Logf("the whole log of %s:\n%s", site.Location, strings.Join(site.Logged(""), ""))
		}
	}
	tellParent(workerMessage{Ended: &outcome})
	if passed {
		return true
	}
	t.Log("to repeat it: ", plan.command())
	limit := shortShrinkTime
	if os.Getenv("SEEDS") != "" || os.Getenv("RULE_OFF") != "" || longtest.Race {
		limit = 0
	}
	limit = durationFromEnv(t, "SHRINK", limit)
	if limit > 0 {
		t.Log(shortStory(t.Context(), plan, outcome, limit))
	}
	return false
}

// The failures that break no rule of the ledger.
const (
	failedCheck = "fails a check outside the ledger"
	failedCrash = "ends its process"
	failedHang  = "hangs"
)

// historyOutcome is the result of one history.
type historyOutcome struct {
	Seed    uint64
	Failure string // "" if it has passed; the same for all histories that break the same rule
	Detail  string
	Taken   []int // see simHistory.taken
	story   []string
}

// outcome must be called after the history has ended.
func (h *simHistory) outcome(failed bool) historyOutcome {
	h.storyMu.Lock()
	defer h.storyMu.Unlock()
	o := historyOutcome{Seed: h.plan.seed, Taken: h.taken, story: h.story}
	if !failed {
		return o
	}
	if h.Ledger == nil || h.Violated.Load() == nil {
		o.Failure = failedCheck
		o.Detail = "see the test's output"
		return o
	}
	v := h.Violated.Load()
	o.Failure = fmt.Sprintf("breaks rule %d, %s", v.Rule, ledger.Rules[v.Rule])
	o.Detail = v.Text
	return o
}

// verdict is the line that test/tools/rules reads.
func (o historyOutcome) verdict() string {
	return fmt.Sprintf("seed %d %s: %s", o.Seed, o.Failure, o.Detail)
}

// String returns the story of a failure.
func (o historyOutcome) String() string { return strings.Join(o.story, "\n") + "\n" + o.verdict() }

func settingFromEnv(t *testing.T) historySetting {
	s := historySetting{
		always:  listFromEnv("WITH"),
		only:    os.Getenv("ONLY") == "1",
		steps:   int(numberFromEnv(t, "STEPS", 0)),
		without: listFromEnv("WITHOUT"),
	}
	for _, text := range listFromEnv("KEEP") {
		number, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("KEEP must list the numbers of steps: %v", err)
		}
		s.keep = append(s.keep, number)
	}
	return s
}

// environment is the reverse of settingFromEnv. It also has the variables that are empty.
func (s historySetting) environment() []string {
	var only, steps string
	if s.only {
		only = "1"
	}
	if s.steps > 0 {
		steps = strconv.Itoa(s.steps)
	}
	var keep []string
	for _, number := range s.keep {
		keep = append(keep, strconv.Itoa(number))
	}
	if s.keep != nil && len(keep) == 0 {
		keep = []string{"0"} // No step has this number.
	}
	return []string{
		"WITH=" + strings.Join(s.always, ","), "ONLY=" + only, "STEPS=" + steps,
		"WITHOUT=" + strings.Join(s.without, ","), "KEEP=" + strings.Join(keep, ","),
	}
}

// command returns the command line that runs the plan again.
func (p *historyPlan) command() string {
	words := []string{fmt.Sprint("SEED=", p.seed), "SEEDS=1"}
	for _, variable := range p.setting.environment() {
		switch name, value, _ := strings.Cut(variable, "="); {
		case strings.Contains(value, " "):
			words = append(words, name+"='"+value+"'")
		case value != "":
			words = append(words, variable)
		}
	}
	return strings.Join(words, " ") + " go test ./internal/sim/history -run '^TestHistories$' -count 5 -failfast"
}

func listFromEnv(name string) []string {
	return strings.FieldsFunc(os.Getenv(name), func(r rune) bool { return r == ',' })
}

func numberFromEnv(t *testing.T, name string, unset uint64) uint64 {
	if os.Getenv(name) == "" {
		return unset
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 62)
	if err != nil {
		t.Fatalf("%s must be a whole number: %v", name, err)
	}
	return n
}

func durationFromEnv(t *testing.T, name string, unset time.Duration) time.Duration {
	if os.Getenv(name) == "" {
		return unset
	}
	d, err := time.ParseDuration(os.Getenv(name))
	if err != nil || d < 0 {
		t.Fatalf("%s must be a duration such as 90s or 30m, not %q", name, os.Getenv(name))
	}
	return d
}
