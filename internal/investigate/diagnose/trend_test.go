package diagnose

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// nightly returns a history of 100,000 new items a night, from 01:00 to 02:00.
func nightly(kind evidence.Kind, nights int) evidence.History {
	h := evidence.History{Kind: kind, From: ago(time.Duration(nights) * calc.Day).UnixMilli(), To: simulatedNow.UnixMilli(), Complete: true}
	const span = 6 * time.Minute
	for night := range nights {
		for i := range 10 {
			at := ago(time.Duration(nights-1-night)*calc.Day + 11*time.Hour - time.Duration(i)*span - span/2).UnixMilli()
			h.Samples = append(h.Samples, evidence.Sample{From: at, To: at + 720, New: 20, Weight: 500, Span: span.Milliseconds(), Partition: -1})
		}
	}
	return h
}

func TestPausedLeaksOfNames(t *testing.T) {
	for i, kind := range curve.Kinds[1:] {
		scan := func(after time.Duration) *evidence.Scan {
			s := withTallies(calm(after), evidence.Tally{})
			s.Histories = []evidence.History{nightly(kind, 10)}
			s.Tallies[slices.IndexFunc(s.Tallies, func(t evidence.Tally) bool { return t.Kind == kind })].Basis = evidence.AtLeast
			return s
		}
		v := Diagnose(scan(0))
		l := v.Leftovers[i]
		if v.Level == Healthy || !l.Leaks || l.Pace == nil || !l.Pace.Paused || math.Abs(l.Count/700_000-1) > 0.01 ||
			l.Curve.Rhythm != "daily, 01:00 to 02:00 UTC" && l.Curve.Rhythm != "daily, 01:00 to 01:55 UTC" {
			t.Errorf("%s: %+v, %+v", v.Sentence, l, l.Curve)
		}
		wantFix(t, scan(0), scan(time.Hour), 3, "may only be paused")
	}
}

func TestIDsWithoutACurveAreNotHealthy(t *testing.T) {
	s := calm(0)
	s.Given.HeapBytes, s.Histories = 256<<20, []evidence.History{nightly(evidence.ProducerIDs, 5)}
	if v := Diagnose(s); v.Level != Armed || !v.Partial || !strings.Contains(v.Sentence, "no topic visible to the account") {
		t.Error(v.Sentence)
	}
}

func TestUnreadHistoryIsNotHealthy(t *testing.T) {
	s := calm(0)
	s.Sources = append(s.Sources, evidence.Source{Name: evidence.SourceHistory, State: evidence.Failed})
	if v := Diagnose(s); v.Level != Healthy {
		t.Errorf("a cluster that never had many producers: %s", v.Sentence)
	}
	for i := range s.Counter {
		s.Counter[i].PID += 5_000_000
	}
	if v := Diagnose(s); v.Level != Armed {
		t.Errorf("a cluster that had millions since its last restart: %s", v.Sentence)
	}
	s.Histories = nil
	for _, tail := range s.Tails {
		for i := range tail.Producers {
			tail.Producers[i].PID += 5_000_000
		}
	}
	if v := Diagnose(s); v.Level != Inconclusive {
		t.Errorf("a cluster that had millions: %s", v.Sentence)
	}
}

func TestPossibleLeakHasNoUrgentStep(t *testing.T) {
	s := storm(1, 1, 5, time.Minute, 1, 1).scan()
	s.Given.HeapBytes = 200 << 20
	v := Diagnose(s)
	if !v.Suspects[0].Maybe || v.Worst.Deadline() > calc.Day || slices.ContainsFunc(v.Remedies, func(r Remedy) bool { return r.Priority == advice.Now }) {
		t.Errorf("%s %+v %+v", v.Sentence, v.Remedies, v.Worst)
	}
}

func TestShortRetentionRulesOutNoLeak(t *testing.T) {
	s := calm(0)
	s.Sources = append(s.Sources, evidence.Source{Name: evidence.SourceHistory, State: evidence.Seen})
	s.Histories = []evidence.History{{Kind: evidence.ProducerEntries, Topic: s.Topics[0].Name, From: ago(calc.Day).UnixMilli(), To: simulatedNow.UnixMilli()}}
	const many = 5_000_000
	p := &s.Partitions[0]
	p.Start, p.Since, p.End = many, p.Since+many, p.End+many
	for i := range s.Counter {
		s.Counter[i].PID += many
	}
	if v := Diagnose(s); v.Level != Inconclusive {
		t.Errorf("with millions of recent ids: %s", v.Sentence)
	}
	old := evidence.Sample{From: ago(6 * calc.Day).UnixMilli(), To: ago(6 * calc.Day).UnixMilli(), Weight: 1, PID: many}
	s.Histories = append(s.Histories, evidence.History{Kind: evidence.ProducerEntries, Topic: "other", Samples: []evidence.Sample{old}})
	if v := Diagnose(s); v.Level != Healthy {
		t.Errorf("with ids that were handed out long ago: %s", v.Sentence)
	}
}
