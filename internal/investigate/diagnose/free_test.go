package diagnose

import (
	"math"
	"testing"

	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/evidence"
)

func TestFreeHeapsFromMetrics(t *testing.T) {
	const mib = 1 << 20
	used := func(broker int32, afterGC float64) evidence.BrokerMetrics {
		return evidence.BrokerMetrics{Broker: broker, Values: map[string]float64{
			evidence.MetricHeapMax:     1000 * mib,
			evidence.MetricHeapAfterGC: afterGC,
		}}
	}
	free := forecast.FreeHeaps(&evidence.Scan{
		Brokers: []evidence.Broker{{ID: 1}, {ID: 2}, {ID: 3}},
		Metrics: []evidence.BrokerMetrics{used(1, 400*mib), used(2, 950*mib)},
	})
	if len(free) != 2 || math.Round(free[1]/mib) != 500 || free[2] != 0 {
		t.Errorf("got %v, want 500 MiB on broker 1, nothing on broker 2, and no figure for broker 3", free)
	}
}

func TestFreeHeapsAllowForHiddenTopics(t *testing.T) {
	s := calm(0)
	s.Given.HeapBytes = 256 << 20
	visible := forecast.FreeHeaps(s)
	s.Histories = []evidence.History{nightly(evidence.ProducerIDs, 5)}
	hidden := forecast.FreeHeaps(s)
	if len(visible) == 0 {
		t.Fatal("no broker has a figure")
	}
	// The 500,000 ids take about 130 MB if each has one entry.
	for broker, free := range visible {
		if free-hidden[broker] < 90<<20 {
			t.Errorf("broker %d has %.0f bytes free with the hidden leak, and %.0f without", broker, hidden[broker], free)
		}
	}
}
