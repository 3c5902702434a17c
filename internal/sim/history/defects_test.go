package history

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// These tests check the runner of the histories, with a feature that fails on purpose.

// defectVariable passes the way in which that feature fails to the workers.
const defectVariable = "HISTORY_DEFECT"

const defectExcuse = "one use in each worker"

func init() {
	if how := os.Getenv(defectVariable); how != "" && isWorker {
		addDefect(how)
		// No step uses it, so the parent must count one use for each worker, even for one that crashes.
		ledger.NewExcuse(defectExcuse, "a test").Use()
	}
}

// addDefect adds a feature that fails in the histories of odd seeds, at a step "pull" after a step "push".
func addDefect(how string) {
	push := func(h *simHistory, _ *rand.Rand) bool {
		h.say("the operator pushes")
		return true
	}
	pull := func(h *simHistory, _ *rand.Rand) bool {
		pushed := slices.ContainsFunc(h.story, func(sentence string) bool { return strings.HasSuffix(sentence, "pushes") })
		h.say("the operator pulls")
		switch {
		case !pushed || h.plan.seed%2 == 0:
		case how == "panic":
			panic("BUG: on purpose")
		case how == "hang":
			for {
				world.Elapse(time.Second)
			}
		default:
			h.Report("pull", ledger.RuleClaim.Broken("on purpose"))
		}
		return true
	}
	addFeature(historyFeature{name: "a defect", steps: []historyStep{
		{"push", byOperator, 50, push}, {"pull", byOperator, 50, pull},
	}})
}

// searchWithDefect runs the seeds from 1, and returns the search and its reports.
func searchWithDefect(t *testing.T, how string, seeds uint64, patience, shrink time.Duration) (*historySearch, string) {
	features := slices.Clone(historyFeatures)
	t.Cleanup(func() { historyFeatures = features })
	t.Setenv(defectVariable, how)
	addDefect(how)
	var reports strings.Builder
	s := &historySearch{
		setting: historySetting{always: []string{"a defect", "crashes"}, only: true, steps: 10},
		logs:    t.TempDir(), shrinkTime: shrink, patience: patience, excuses: excuseUses{},
		fail: func(args ...any) { fmt.Fprintln(&reports, args...) },
	}
	for seed := range seeds {
		if err := s.try(t.Context(), 1+seed); err != nil {
			t.Fatal(err)
		}
	}
	return s, reports.String()
}

func requireTexts(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("%q is not in:\n%s", text, got)
		}
	}
}

func TestSearchShortensFailure(t *testing.T) {
	longtest.Slow(t)
	_, reports := searchWithDefect(t, "rule", 1, workerPatience, workerPatience)
	requireTexts(t, reports, "seed 1 breaks rule 5, each claim is true: pull: on purpose", " to 2 steps\n",
		"SEED=1 SEEDS=1 WITH='a defect,crashes' ONLY=1 STEPS=10 WITHOUT=crashes KEEP=")
	if strings.Count(reports, "the operator ") != 2 {
		t.Errorf("the story does not have two sentences:\n%s", reports)
	}
}

func TestSearchContinuesAfterPanic(t *testing.T) {
	longtest.Slow(t)
	s, reports := searchWithDefect(t, "panic", 3, workerPatience, 0)
	requireTexts(t, reports, "seed 1 ends its process", "seed 3 ends its process", "BUG: on purpose", "the operator pulls")
	if s.passed != 1 || len(s.failures) != 2 || s.processor == 0 || s.memoryBytes == 0 {
		t.Errorf("%d passed and %d failed, in %v and %d bytes", s.passed, len(s.failures), s.processor, s.memoryBytes)
	}
	if uses := s.excuses[defectExcuse]; uses != 3 {
		t.Errorf("three workers have used the excuse %d times", uses)
	}
	saved, err := os.ReadFile(filepath.Join(s.logs, "seed-3.log"))
	if err != nil {
		t.Fatal(err)
	}
	requireTexts(t, string(saved), "the operator pulls", "goroutine ")
}

// A plan has a limited number of steps, whereas a step that hangs may add sentences without an end.
func TestStepsRenewThePatienceButSentencesDoNot(t *testing.T) {
	var output strings.Builder
	for _, m := range []string{`{"Started":7}`, `{"Step":1}`, `{"Sentence":"a"}`, `{"Step":2}`} {
		output.WriteString(workerPrefix + m + "\n")
	}
	r, renewals := new(workerResult), 0
	r.read(strings.NewReader(output.String()), func() { renewals++ })
	if renewals != 3 || !slices.Equal(r.running.story, []string{"a"}) {
		t.Errorf("the patience was renewed %d times, want 3; the story is %q", renewals, r.running.story)
	}
}

func TestSearchReportsHang(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("it waits for real time; set LONG_TESTS=1")
	}
	_, reports := searchWithDefect(t, "hang", 1, 10*time.Second, workerPatience)
	requireTexts(t, reports, "seed 1 hangs", "the operator pulls")
}
