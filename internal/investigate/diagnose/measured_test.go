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

	measured, metered, low := *s, *s, *s
	measured.Given.HeapsUsed = evidence.HeapsUsed{}
	low.Given.HeapsUsed = evidence.HeapsUsed{}
	for _, h := range before.Heap {
		used := int64(h.Taken() + h.RestLeast)
		measured.Given.HeapsUsed[h.Broker] = used
		low.Given.HeapsUsed[h.Broker] = int64(h.Taken() / 2)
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
	if diagnose.Diagnose(&low).MustMeasure() {
		t.Error("a measurement below the estimate of the entries is requested again")
	}
}
