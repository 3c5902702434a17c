package diagnose_test

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

var (
	timeLeftWords = regexp.MustCompile(`runs? out of memory|heap is full|stalls`)
	daysAtLeast   = regexp.MustCompile(`runs? out of memory (in [0-9.,]+( to [0-9.,]+)?|within [0-9.,]+) (days|years)`)
	distantTime   = regexp.MustCompile(`(out of memory|is full)[^.]* ((6[1-9]|[7-9][0-9]|[0-9,]{3,}) days|[0-9.]+ years?)`)
	namelessDoubt = regexp.MustCompile(`Older records are|Some entries were|some partitions were`)
)

// checkScreen checks the start of a report on a cluster whose first broker dies in left seconds.
func checkScreen(t *testing.T, v *diagnose.Verdict, left float64) {
	t.Helper()
	var text, page strings.Builder
	if report.Terminal(&text, v, report.Style{}) != nil || report.HTML(&page, v) != nil {
		t.Fatal("cannot print")
	}
	want := func(holds bool, what string) {
		t.Helper()
		if !holds {
			t.Errorf("want %s; %.1f hours are left:\n%s", what, left/hour, &text)
		}
	}
	view, details := report.NewView(v), strings.Join(v.Details, " ")
	now, waits := strings.Contains(text.String(), "NOW: "), strings.Contains(v.Sentence, "can wait until")
	want(!timeLeftWords.MatchString(view.Sentence+details), "the time left after the cause, and not among the caveats")
	want(len(timeLeftWords.FindAllString(view.Outlook, -1)) <= 1, "one range")
	want(v.Level == diagnose.Healthy || v.Urgency() != "" && strings.Contains(view.Outlook+strings.Join(view.Details, " "), v.Urgency()), "to know whether this can wait")
	want(!now || v.Urgency() == "Act now." || v.CanWait == advice.SecureStart, "NOW only under a headline that says to act")
	want(v.Urgency() != "Act now." || timeLeftWords.MatchString(v.Sentence) && !daysAtLeast.MatchString(v.Sentence), "a short time left as the reason to act")
	want(!waits || !strings.Contains(text.String(), "at any moment"), "no waiting if the heap can be full at any moment")
	want(!waits || left > 12*hour, "no waiting if a broker dies tonight")
	want(!waits || v.Worst.Deadline().Seconds() >= 4*day, "no waiting unless the worst case outlasts a long weekend")
	if lead, _, _ := strings.Cut(text.String(), "\n\n"); len(view.Leaks.Rows) > 0 {
		want(strings.Count(lead, "\n") < 5 && len(strings.Fields(lead)) <= 50, "at most 5 lines and 50 words above the table")
	}
	for _, detail := range v.Details {
		want(strings.Contains(strings.Join(strings.Fields(text.String()), " "), detail), "every detail in the report")
	}
	want(!namelessDoubt.MatchString(details), "each caveat to name its topic")
	want(!distantTime.MatchString(v.Sentence), "no time beyond 60 days")
	if r := v.TimeLeft(); timeLeftWords.MatchString(v.Sentence) {
		want(r.Soonest == v.Worst.Deadline(), "a range that starts at the worst case")
		wide := r.Latest.Seconds() > 4*r.Soonest.Seconds()+hour && v.Level == diagnose.Storm && v.Worst.HeapMax > 0
		want(!wide || v.MustMeasure() || strings.Contains(details, "The time left depends on"), "a way to narrow a wide range")
	}
	if v.MustMeasure() {
		want(!now && strings.Contains(view.Steps[0].Command, " --metrics "), "step 1 to measure the heap, and no NOW")
		want(v.Worst.RestLeast < v.Worst.RestMost, "no step to measure a heap that was measured")
	}
	if step, chart := strings.Index(page.String(), `<li value="1"`), strings.Index(page.String(), "<svg"); len(view.Steps) > 0 && chart >= 0 {
		want(step >= 0 && step < chart, "step 1 before the charts of the page")
	}
}

// The other tests against the truth call checkScreen too. This one has the old leaks, whose worst case is far from
// their likely one.
func TestFirstScreenOfOldLeaks(t *testing.T) {
	answers, names := map[string]int{}, slices.Sorted(maps.Keys(rhythms))
	for seed := range longtest.Or[uint64](24, 600) {
		r := rand.New(rand.NewPCG(seed, 84))
		c := schedule(r, rhythms[names[seed%4]], pick(r, "level", "rising", "rising"), monday+r.Float64()*week)
		c.readsMax = 1000
		v := diagnose.Diagnose(c.scan(c.now, loss{sources: []string{evidence.SourceSets}, state: evidence.Unsupported}))
		checkScreen(t, v, c.left)
		answers[v.Urgency()]++
	}
	t.Log(answers)
	for _, answer := range []string{"Act now.", "Act within a day, even on a weekend.", "Measure the heap to see whether this can wait.", "This can wait until working hours."} {
		if answers[answer] == 0 {
			t.Errorf("no verdict said %q, so that case was not tested: %v", answer, answers)
		}
	}
}

func TestUnsafeStartAndItsCureComeFirst(t *testing.T) {
	s := smallLeak().scan(0, loss{})
	s.Given.Version = "4.4.0"
	v := diagnose.Diagnose(s)
	checkScreen(t, v, week)
	view := report.NewView(v)
	if !strings.HasPrefix(view.Outlook, "After a crash, broker 0 may need up to ") ||
		!strings.HasPrefix(view.Details[0], "Run step 1 now; it needs no restart. The heap itself lasts ") ||
		!strings.HasPrefix(view.Steps[0].Title, "NOW: make Kafka close the segments") {
		t.Errorf("got %q %q, and the step %q", view.Outlook, view.Details, view.Steps[0].Title)
	}
	if !regexp.MustCompile(`^\S+ gets [\d.]+ new producers a second, since \d+ \w+\.$`).MatchString(view.Sentence) {
		t.Errorf("want the topic, the rate and the start, got %q", view.Sentence)
	}
	s.Given.HeapBytes = 0
	s.Metrics = nil
	if got := strings.Join(diagnose.Diagnose(s).Details, " "); !strings.Contains(got, "broker 0 needs a heap of up to 1.") {
		t.Errorf("want the heap for a start, got %q", got)
	}
}

func TestYoungClusterCoversNoWeeks(t *testing.T) {
	s := generate(0).scan(0, loss{})
	s.Histories = nil
	for _, topic := range s.Topics {
		s.Histories = append(s.Histories, evidence.History{
			Kind: evidence.ProducerEntries, Topic: topic.Name, From: s.Ended.UnixMilli() - 120_000, To: s.Ended.UnixMilli(), Complete: true,
		})
	}
	if got := diagnose.Diagnose(s).Covers; !strings.HasSuffix(got, "describe, since their first records.") {
		t.Errorf("got %q, want no period for topics that are two minutes old", got)
	}
}
