package diagnose_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// scanToMeasure returns a scan whose first step is to measure the heap.
func scanToMeasure(t *testing.T) *evidence.Scan {
	t.Helper()
	names := slices.Sorted(maps.Keys(rhythms))
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 84))
		c := schedule(r, rhythms[names[seed%4]], pick(r, "level", "rising", "rising"), monday+r.Float64()*week)
		c.readsMax = 1000
		s := c.scan(c.now, loss{sources: []string{evidence.SourceSets}, state: evidence.Unsupported})
		if diagnose.Diagnose(s).MustMeasure() {
			return s
		}
	}
	t.Fatal("no verdict asks for a measurement")
	return nil
}

func TestMeasuredHeapNarrowsLikeMetrics(t *testing.T) {
	s := scanToMeasure(t)
	before := diagnose.Diagnose(s)
	if want := fmt.Sprintf(` --heap-used %d="${HEAP_USED:?`, before.Worst.Broker); !strings.Contains(before.Remedies[0].Command, want) {
		t.Errorf("want %s in:\n%s", want, before.Remedies[0].Command)
	}

	measured := *s
	metered := *s
	measured.Given.HeapsUsed = evidence.HeapsUsed{}
	for _, h := range before.Heap {
		used := int64(h.Taken()+h.RestLeast) + 1
		measured.Given.HeapsUsed[h.Broker] = used
		values := map[string]float64{evidence.MetricHeapAfterGC: float64(used)}
		metered.Metrics = append(metered.Metrics, evidence.BrokerMetrics{Broker: h.Broker, Values: values})
	}
	got, want := diagnose.Diagnose(&measured), diagnose.Diagnose(&metered)
	if got.TimeLeft() != want.TimeLeft() || got.TimeLeft().Soonest <= before.TimeLeft().Soonest || got.MustMeasure() {
		t.Errorf("got %v, with metrics %v, before %v", got.TimeLeft(), want.TimeLeft(), before.TimeLeft())
	}
	if !strings.HasPrefix(got.Worst.RestSource, "--heap-used") {
		t.Errorf("got the source %q", got.Worst.RestSource)
	}
}

// withHeapsUsed returns the verdict on a copy of s in which each broker has a measured size.
func withHeapsUsed(s evidence.Scan, size func(*diagnose.Heap) float64) *diagnose.Verdict {
	used := evidence.HeapsUsed{}
	for _, h := range diagnose.Diagnose(&s).Heap {
		used[h.Broker] = int64(size(&h))
	}
	s.Given.HeapsUsed = used
	return diagnose.Diagnose(&s)
}

func TestImplausibleHeapUsedGainsNoTime(t *testing.T) {
	s := scanToMeasure(t)
	before := diagnose.Diagnose(s)
	for name, size := range map[string]func(*diagnose.Heap) float64{
		"below the entries":    func(h *diagnose.Heap) float64 { return h.Taken() / 2 },
		"below an idle broker": func(h *diagnose.Heap) float64 { return h.RestLeast / 2 },
		"above the heap":       func(h *diagnose.Heap) float64 { return 2 * h.HeapMax },
	} {
		got := withHeapsUsed(*s, size)
		if got.TimeLeft() != before.TimeLeft() || !got.MustMeasure() {
			t.Errorf("%s: got %v, want %v and a new measurement", name, got.TimeLeft(), before.TimeLeft())
		}
		if !strings.Contains(strings.Join(got.Details, " "), "--heap-used is ignored for broker") {
			t.Errorf("%s: got the details %q", name, got.Details)
		}
	}
	got := withHeapsUsed(*s, func(h *diagnose.Heap) float64 { return 0.95 * (h.Taken() + h.RestLeast) })
	if got.Worst.RestMost != before.Worst.RestLeast {
		t.Errorf("a slightly low size: got a rest of %v, want %v", got.Worst.RestMost, before.Worst.RestLeast)
	}
}

func TestHeapUsedOfOneBrokerAmongSeveral(t *testing.T) {
	s := scanToMeasure(t)
	twin := s.Brokers[0]
	twin.ID = 99
	s.Brokers = append(s.Brokers, twin)
	h := diagnose.Diagnose(s).Worst
	for i := range s.Partitions {
		if p := &s.Partitions[i]; slices.Contains(p.Replicas, h.Broker) {
			p.Replicas = append(slices.Clone(p.Replicas), twin.ID)
		}
	}
	s.Given.HeapsUsed = evidence.HeapsUsed{twin.ID: int64(h.Taken() + h.RestLeast)}
	if v := diagnose.Diagnose(s); !v.MustMeasure() {
		t.Errorf("an idle broker: got %q, want a measurement of the next", v.Sentence)
	}
	s.Given.HeapsUsed[twin.ID] = int64(h.Taken() + h.RestMost - 1<<20)
	if v := diagnose.Diagnose(s); v.MustMeasure() || v.Urgency() != "Act now." {
		t.Errorf("a busy broker: got %q", v.Sentence)
	}
}

func TestHeapUsedDoesNotLowerMetrics(t *testing.T) {
	s := scanToMeasure(t)
	for _, h := range diagnose.Diagnose(s).Heap {
		values := map[string]float64{evidence.MetricHeapAfterGC: h.Taken() + h.RestMost}
		s.Metrics = append(s.Metrics, evidence.BrokerMetrics{Broker: h.Broker, Values: values})
	}
	want := diagnose.Diagnose(s).TimeLeft()
	got := withHeapsUsed(*s, func(h *diagnose.Heap) float64 { return 0.95 * (h.Taken() + h.RestLeast) }).TimeLeft()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
