package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// withTallies adds exact counts from the coordinators to s: zero transactional ids, and the given consumer groups.
func withTallies(s *evidence.Scan, groups evidence.Tally) *evidence.Scan {
	s.Sources = append(s.Sources, evidence.Source{Name: evidence.SourceCoordinators, State: evidence.Seen})
	for i, t := range []evidence.Tally{{}, groups} {
		t.Kind, t.Basis, t.RateBasis, t.Seconds = curve.Kinds[i+1], evidence.Counted, evidence.Counted, 20
		s.Tallies = append(s.Tallies, t)
	}
	return s
}

// calm returns the scan of a cluster with a few long-lived producers, taken some time after simulatedNow.
func calm(after time.Duration) *evidence.Scan {
	h := newHistory(1, 3)
	h.now = h.now.Add(after)
	h.topic("mail", 2)
	h.run(h.singletons("mail", 20, h.now.Add(-time.Hour), 5*time.Second, calc.Day))
	return h.smallHeaps()
}

func wantFix(t *testing.T, before, after *evidence.Scan, exit int, says string) {
	t.Helper()
	if fix := VerifyFix([]*evidence.Scan{before, after}); fix.Exit != exit || !strings.Contains(wordsOf(fix), says) {
		t.Errorf("want exit %d and %q, got %s", exit, says, wordsOf(fix))
	}
}

func TestHarmlessTopicsLoseNoRecords(t *testing.T) {
	for batches, level := range map[int]Level{1: Armed, 3: Healthy} {
		h := newHistory(1, 3)
		h.now = h.now.Add(time.Hour)
		h.topic("exports", 3)
		h.run(h.leak("exports", 0.8, ago(time.Hour), batches, 1))
		s := h.scan()
		v := Diagnose(s)
		v.AddRemediesFor("exports")
		if r := remedyOf(v, "R0-withheld"); v.Level != level || r == nil || !strings.Contains(r.Effect, "too few") {
			t.Errorf("%d batches: %s %+v", batches, v.Sentence, v.Remedies)
		}
		wantFix(t, leakUntil(ago(-time.Hour), "exports"), s, 0, "the leak has stopped")
	}
}

func TestBurstsLongerThanTheSample(t *testing.T) {
	scan := func(after time.Duration) *evidence.Scan {
		h := newHistory(1, 3)
		h.now = h.now.Add(after)
		h.topic("mail", 2)
		h.run(slices.DeleteFunc(h.leak("mail", 100, ago(30*time.Minute), 1, 1), func(e event) bool { return e.at.Minute()%5 != 1 || e.at.Second() >= 30 }))
		return withTallies(h.smallHeaps(), evidence.Tally{})
	}
	before := scan(0)
	v := Diagnose(before)
	if mail := v.Suspects[0]; v.Level != Storm || mail.Pace.Activity != Unmeasured || math.Abs(mail.BirthsPerSecond/10-1) > 0.2 {
		t.Errorf("%s %+v", v.Sentence, mail)
	}
	wantFix(t, before, scan(10*time.Minute), 3, "may only be paused; scan again after 13:06")
}

// A steady leak keeps adding entries after the broker has listed its producers. Mistaking those for old entries would
// make the leak look bursty.
func TestASteadyLeakHasNoBursts(t *testing.T) {
	s := patient{perSecond: 100, onset: ago(5 * time.Minute), fixed: ago(-calc.Day), life: calc.Day}.scan(simulatedNow)
	s.Sets = []evidence.ProducerSet{{Topic: "t", At: s.Started, Producers: 28_000, Ages: [9]int64{6000, 22_000}}}
	if examine(s).ByName["t"].Trend.Bursts {
		t.Error("a steady leak is taken for bursts")
	}
}

func TestUncountedEntriesAreNotZero(t *testing.T) {
	before := leakUntil(ago(-time.Hour), "exports")
	for _, deleted := range []bool{false, true} {
		s := withTallies(calm(time.Hour), evidence.Tally{})
		for i := range s.Counter {
			s.Counter[i].PID += 600_000
		}
		for i := range s.Partitions {
			p := &s.Partitions[i]
			if p.End += 300_000; deleted {
				p.Start, p.Since, s.Tails = p.End, p.End, nil
			}
		}
		if v := Diagnose(s); v.Worst.Parts[0].Basis != evidence.AtLeast || !strings.Contains(fmt.Sprint(v.Details), "not counted") {
			t.Errorf("deleted %t: %q %+v", deleted, v.Details, v.Worst.Parts)
		}
		wantFix(t, before, s, 1, "cannot rule out a full heap")
	}
	if v := Diagnose(calm(0)); v.Level != Healthy || !slices.Equal(v.Details, []string{v.Covers}) || v.Partial {
		t.Errorf("a cluster that never had many producers: %s %q", v.Sentence, v.Details)
	}
}

func TestNewGroups(t *testing.T) {
	for name, c := range map[string]struct {
		evidence.Tally
		level Level
	}{
		"none":         {evidence.Tally{Count: 1500}, Healthy},
		"one":          {evidence.Tally{Count: 1501, Settled: 1500, PerSecond: 0.05}, Healthy},
		"a deployment": {evidence.Tally{Count: 1525, Settled: 1500, PerSecond: 1.25}, Armed},
		"a slow leak":  {evidence.Tally{Count: 1500, PerSecond: 0.1, OffsetsEach: 50}, Armed},
		"a leak":       {evidence.Tally{Count: 1525, Settled: 200, PerSecond: 1.25}, Storm},
	} {
		v := Diagnose(withTallies(calm(0), c.Tally))
		if r := remedyOf(v, "R1-delete-groups"); v.Level != c.level || (r != nil) != (c.level == Storm) || r != nil && r.Priority != advice.Next {
			t.Errorf("%s: %s %+v", name, v.Sentence, r)
		}
	}
	before := withTallies(leakUntil(ago(-time.Hour), "exports"), evidence.Tally{})
	wantFix(t, before, withTallies(calm(time.Hour), evidence.Tally{Count: 360, OffsetsEach: 50}), 0, "have grown since the first scan")
}

func TestVerifyFixCreditsEveryRemedy(t *testing.T) {
	groups := evidence.Tally{Count: 5000, PerSecond: 27}
	before, after := withTallies(calm(0), groups), withTallies(calm(time.Hour), groups)
	wantFix(t, before, after, 2, "consumer groups still leak")
	after.Brokers[0].Configs[setup.KeyOffsetsRetention] = evidence.Value{Value: "1440"}
	wantFix(t, before, after, 1, "consumer groups now expire after 1 day")
	groups.PerSecond = 4
	wantFix(t, before, withTallies(calm(time.Hour), groups), 1, "the rate has fallen")
}

func TestAPartOfTheClusterWithoutTheCounter(t *testing.T) {
	for says, change := range map[string]func(*evidence.Scan){
		"Healthy: No application leaks producers into the topics selected":                            func(s *evidence.Scan) { s.Given.SomeTopics = true },
		"rule one out. Whether this can wait is unknown. [The transactional ids could not be checked": func(s *evidence.Scan) { s.Tallies = s.Tallies[1:] },
		"Inconclusive: Some topics could not be read": func(s *evidence.Scan) {
			s.Tails, s.Source(evidence.SourceTails).Errors = s.Tails[:2], []string{"timeout"}
		},
	} {
		s := withTallies(calm(0), evidence.Tally{})
		s.Counter = nil
		change(s)
		if v := Diagnose(s); !v.Partial || !strings.Contains(fmt.Sprintln(v.Sentence, v.Details), says) {
			t.Errorf("want %q, got %s %q", says, v.Sentence, v.Details)
		}
	}
	if v := Diagnose(deny(leakUntil(ago(-time.Hour), "exports"), evidence.SourceTails)); !v.Partial {
		t.Errorf("only the counter shows the leak, but the forecast is complete: %s", v.Sentence)
	}
}

func TestJobsDoNotHideTheApplication(t *testing.T) {
	s := leakUntil(ago(-time.Hour), "exports")
	s.Attributions = []evidence.Attribution{{From: evidence.SourceHeapDump, ClientID: "mailer", Inits: 60, Produces: 60}}
	if v := Diagnose(s); len(v.Leaks()) != 1 || v.Suspects[0].Application != "mailer" || v.Suspects[1].Application != "" {
		t.Errorf("%+v", v.Suspects)
	}
}

func TestAYoungTransactionalLeakIsListedOnce(t *testing.T) {
	h := newHistory(1, 3)
	h.topic("invoices", 1)
	h.run(h.leak("invoices", 10, ago(30*time.Second), 1, 1))
	for i := range h.logs["invoices"][0] {
		h.logs["invoices"][0][i].txn = true
	}
	s := withTallies(h.smallHeaps(), evidence.Tally{})
	s.Tallies[0].Count, s.Tallies[0].PerSecond = 500, 10
	if v := Diagnose(s); v.Suspects[0].Maybe || v.Leftovers[0].Unattributed || judge.StatusOf(v.Horsemen, "H4b") != Found {
		t.Errorf("%+v %+v", v.Suspects, v.Leftovers)
	}
}

func TestLedgerNamesAreStable(t *testing.T) {
	ledger := Diagnose(twoLeaks().scan()).Ledger
	for _, name := range []string{
		"state life", "births of producer ids", "producers ever made, about", "births before the onset", "births since the onset",
		"error of the onset", "covered by sampled topics", "mails: newborn share", "mails: births", "mails: entries",
		"mails: live entries", "bytes an entry", "broker 0: entries now", "broker 0: bytes now", "broker 0: plateau",
	} {
		if !slices.ContainsFunc(ledger, func(n Number) bool { return n.Name == name }) {
			t.Errorf("the ledger lacks %q", name)
		}
	}
}

func TestMissingVolumeIsNotHealthy(t *testing.T) {
	for _, c := range []struct {
		leaderless bool
		registry   evidence.State
		want       Level
	}{
		{false, evidence.Seen, Healthy}, {false, evidence.Denied, Healthy},
		{true, evidence.Denied, Inconclusive}, {false, evidence.Partly, Inconclusive}, {false, evidence.Failed, Inconclusive},
	} {
		s := calm(0)
		s.Cluster.Vendor = evidence.VendorOttla
		s.Sources = append(s.Sources, evidence.Source{Name: evidence.SourceRegistry, State: c.registry})
		if c.leaderless {
			s.Partitions[0].Leader = -1
		}
		if v := Diagnose(s); v.Level != c.want {
			t.Errorf("%+v: %s", c, v.Sentence)
		}
	}
}
