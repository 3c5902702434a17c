package diagnose

import (
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// A levelLeak has a constant rate since age, in a topic that keeps its records for kept.
type levelLeak struct {
	topic     string
	perSecond float64
	age, kept time.Duration
}

// scanOfLeaks returns a scan that has hourly samples of the leaks, and 40 days of the id counter.
func scanOfLeaks(leaks ...levelLeak) *evidence.Scan {
	const past = 40 * calc.Day
	s, now := calm(0), simulatedNow.UnixMilli()
	s.Given.HeapBytes = 2 << 30
	ids := evidence.History{Kind: evidence.ProducerIDs, From: ago(past).UnixMilli(), To: now, Complete: true}
	hourly := func(h *evidence.History, age time.Duration, count float64) {
		from := ago(age).UnixMilli()
		h.Samples = append(h.Samples, evidence.Sample{
			From: from + 1000, To: from + 3_599_000, New: int64(count), Weight: 1, Partition: -1,
		})
	}
	for age := past; age > 0; age -= time.Hour {
		count := 0.0
		for _, l := range leaks {
			count += 3600 * l.perSecond * float64(calc.OneIf(age <= l.age))
		}
		hourly(&ids, age, count)
	}
	s.Histories = []evidence.History{ids}
	for _, l := range leaks {
		h := evidence.History{Kind: evidence.ProducerEntries, Topic: l.topic, From: ago(l.kept).UnixMilli(), To: now}
		for age := min(l.age, l.kept); age > 0; age -= time.Hour {
			hourly(&h, age, 3600*l.perSecond)
		}
		s.Histories = append(s.Histories, h)
		s.Topics = append(s.Topics, evidence.Topic{Name: l.topic})
		part := evidence.Partition{Topic: l.topic, Replicas: []int32{0}, Start: 1, End: 1e9}
		s.Partitions = append(s.Partitions, part)
	}
	return s
}

func TestLeaksKeepTheirOwnOnsets(t *testing.T) {
	for name, leaks := range map[string][]levelLeak{
		"one shows its start":     {{"tickets", 3, 11 * calc.Day, calc.Week}, {"sessions", 8, 5 * calc.Day, 2 * calc.Week}},
		"neither shows its start": {{"tickets", 3, 30 * calc.Day, 3 * calc.Day}, {"sessions", 8, 5 * calc.Day, 3 * calc.Day}},
	} {
		v := Diagnose(scanOfLeaks(leaks...))
		if len(v.Leaks()) != len(leaks) {
			t.Fatalf("%s: %s", name, v.Sentence)
		}
		for _, s := range v.Leaks() {
			l := leaks[calc.OneIf(s.Name == leaks[1].topic)]
			tooOld := s.Onset.Latest.Before(ago(l.age + time.Hour))
			misdated := s.Onset.Known && s.Onset.At.Sub(ago(l.age)).Abs() > time.Hour
			if tooOld || misdated || (l.kept > l.age && !s.Onset.Known) {
				t.Errorf("%s: %s began at %v, got %+v", name, s.Name, ago(l.age), s.Onset)
			}
		}
	}
}

func TestSparseLeakDoesNotGetTheIDsOfAnOlderOne(t *testing.T) {
	s := scanOfLeaks(levelLeak{"tickets", 3, 11 * calc.Day, calc.Week}, levelLeak{"sessions", 8, 5 * calc.Day, 2 * calc.Week})
	h := &s.Histories[2]
	h.Samples = nil
	for age := 5*calc.Day - time.Hour; age > 0; age -= 2 * time.Hour { // Each read finds one new producer.
		at := ago(age).UnixMilli()
		h.Samples = append(h.Samples, evidence.Sample{From: at, To: at, New: 1, Weight: 8 * 7200, Span: 7_200_000})
	}
	v := Diagnose(s)
	if l := v.Leaks(); len(l) != 2 || l[0].Name != "sessions" || l[0].Onset.Latest.Sub(ago(5*calc.Day)).Abs() > 3*time.Hour {
		t.Errorf("want sessions to leak since %v: %s %+v", ago(5*calc.Day), v.Sentence, v.Onset)
	}
}

func TestLeakThatReachesMoreTopicsDoesNotGrow(t *testing.T) {
	const kept = 30 * calc.Day
	leaks := []levelLeak{{"a", 1, 22 * calc.Day, kept}, {"b", 1, 16 * calc.Day, kept}, {"c", 1, 9 * calc.Day, kept}}
	v := Diagnose(scanOfLeaks(leaks...))
	if len(v.Leaks()) != 3 {
		t.Fatal(v.Sentence)
	}
	for _, s := range v.Leaks() {
		if s.Curve.WeeklyGrowth != 0 {
			t.Errorf("%s grows by %.2f a week, want 0", s.Name, s.Curve.WeeklyGrowth)
		}
	}
}

func TestNegligibleLeakIsMinorWhateverItsTopicRetains(t *testing.T) {
	for _, kept := range []time.Duration{calc.Day, 3 * calc.Day, 30 * calc.Day} {
		v := Diagnose(scanOfLeaks(levelLeak{"claims", 8, 5 * calc.Day, 2 * calc.Day}, levelLeak{"ticks", 0.02, 40 * calc.Day, kept}))
		if leaks := v.Leaks(); len(leaks) != 1 || leaks[0].Name != "claims" {
			t.Errorf("with a retention of %v: %s", kept, v.Sentence)
		}
	}
}

func TestFutureDatesWithoutAProducerIDAreHealthy(t *testing.T) {
	for _, idempotent := range []bool{false, true} {
		s := calm(0)
		tail := &s.Tails[0]
		tail.Batches, tail.Future, tail.FutureTime = tail.Batches+1, 1, ago(-365*calc.Day).UnixMilli()
		if idempotent {
			tail.Producers[0].LastTime = tail.FutureTime
		}
		if v := Diagnose(s); (v.Level == Armed) != idempotent {
			t.Errorf("idempotent %t: %s", idempotent, v.Sentence)
		}
	}
}
