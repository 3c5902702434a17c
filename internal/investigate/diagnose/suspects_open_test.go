package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// scanOfTwoLeaks returns a scan in which the leak of topic t stops a minute after simulatedNow, and topic young starts
// to leak at onset.
func scanOfTwoLeaks(at, onset time.Time) *evidence.Scan {
	old := patient{
		perSecond: 20, onset: simulatedNow.Add(-20 * time.Minute), fixed: simulatedNow.Add(time.Minute), life: calc.Day, sets: true,
	}
	s := old.scan(at)
	s.Counter = nil // Each patient has its own.
	if at.Before(onset) {
		return s
	}
	young := patient{perSecond: 10, onset: onset, fixed: at.Add(calc.Day), life: calc.Day, sets: true}.scan(at)
	for i := range young.Tails {
		young.Tails[i].Topic = "young"
	}
	young.Partitions[0].Topic, young.Topics[0].Name, young.Sets[0].Topic = "young", "young", "young"
	s.Tails, s.Partitions = append(s.Tails, young.Tails...), append(s.Partitions, young.Partitions...)
	s.Topics, s.Sets = append(s.Topics, young.Topics...), append(s.Sets, young.Sets...)
	return s
}

func TestStoppedLeakDoesNotHideSuspect(t *testing.T) {
	at := simulatedNow.Add(30 * time.Minute)
	onset := at.Add(-30 * time.Second)
	both := scanOfTwoLeaks(at, onset)
	v := Diagnose(both)
	if !strings.HasPrefix(v.Sentence, "ARMED: young may be leaking producers.") || !strings.Contains(strings.Join(v.Details, " "), "t has had no new") {
		t.Errorf("verdict: %s %q", v.Sentence, v.Details)
	}
	if !slices.ContainsFunc(v.Remedies, func(r Remedy) bool { return r.Kind == advice.KindWho && r.Leak == "young" }) {
		t.Error("no step finds the application of young")
	}

	fix := VerifyFix([]*evidence.Scan{scanOfTwoLeaks(simulatedNow, onset), both})
	if fix.Exit != 3 || !strings.Contains(fix.Sentence, "young may be leaking") {
		t.Errorf("suspected in the last scan: %s", wordsOf(fix))
	}
	fix = VerifyFix([]*evidence.Scan{both, scanOfTwoLeaks(at.Add(30*time.Second), onset)})
	if fix.Exit != 2 || fix.Stopped || !strings.Contains(fix.Sentence, "young still leaks") {
		t.Errorf("suspected in both scans: %s", wordsOf(fix))
	}
	if got, want := fix.Points[0].Entries, both.Sets[0].Producers+both.Sets[1].Producers; got != want {
		t.Errorf("%d entries before, want %d", got, want)
	}
}

func TestFailedInputIsNamed(t *testing.T) {
	for want, source := range map[string]evidence.Source{
		"The input of --logs could not be used (a.log: not a request log).": {
			Name: evidence.SourceLogs, State: evidence.Failed, Errors: []string{"a.log: not a request log"},
		},
		"Some input of --metrics could not be used (b: refused; -v shows more).": {
			Name: evidence.SourceMetrics, State: evidence.Partly, Errors: []string{"b: refused", "c: refused"},
		},
	} {
		p := patient{perSecond: 0.5, onset: ago(time.Hour), fixed: simulatedNow.Add(calc.Day), life: calc.Day}
		before, after := p.scan(simulatedNow), p.scan(simulatedNow.Add(time.Minute))
		after.Sources = slices.Insert(after.Sources, 0, source)
		for _, details := range [][]string{Diagnose(after).Details, VerifyFix([]*evidence.Scan{before, after}).Details} {
			if !slices.Contains(details, want) {
				t.Errorf("details %q lack %q", details, want)
			}
		}
	}
}
