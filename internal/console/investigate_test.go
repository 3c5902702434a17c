package console_test

import (
	"net/http"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/past"
)

// During a pause the broker sees no new producers, which must not contradict the investigation on the same page.
func TestPausedLeakIsCharted(t *testing.T) {
	t.Parallel()
	const quiet = "No client creates producers continuously"
	s := siteFor(t, newSite(t).node.Addr())
	s.get("/producers", quiet)
	s.console.SetVerdict(&diagnose.Verdict{Covers: "This covers 1 topic.", Suspects: []diagnose.Topic{{
		Name: "mails", BirthsPerSecond: 2, Pace: diagnose.Pace{Paused: true},
		Curve: &past.Curve{StepSeconds: 1800, PerSecond: []float64{4, 0, 4, 0}, Rhythm: "hourly"},
	}}})
	s.get("/producers", "2 a second (mean, paused)", "Over 2 hours: hourly.", "This covers 1 topic.")
	if page := s.body(http.StatusOK, "/producers", nil); strings.Contains(page, quiet) || !strings.Contains(page, `<polyline class="bar"`) {
		t.Error(page)
	}
}

func TestLeakWithoutTopicIsNotCalledQuiet(t *testing.T) {
	t.Parallel()
	s := siteFor(t, newSite(t).node.Addr())
	s.console.SetVerdict(&diagnose.Verdict{
		Level: diagnose.Armed, Sentence: "ARMED: An application leaks transactional ids. Act now.", Leftovers: []diagnose.Leftover{{Leaks: true}},
	})
	s.get("/producers", "An application leaks transactional ids.", "Act now.", "not No client creates")
	s.get("/", "An application leaks transactional ids.", "not No client creates")
}
