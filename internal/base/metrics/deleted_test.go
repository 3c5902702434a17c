package metrics

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// deletedSeries returns the counter values, keyed by topic and reason.
func deletedSeries(t *testing.T, reg *prometheus.Registry) map[string]float64 {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]float64{}
	for _, f := range families {
		if f.GetName() != "ottla_log_deleted_bytes_total" {
			continue
		}
		for _, m := range f.GetMetric() {
			labels := map[string]string{}
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			out[labels["topic"]+" "+labels["reason"]] = m.GetCounter().GetValue()
		}
	}
	return out
}

// The number of series is bounded however many topics are deleted, and the topics with the most recent deletions keep
// their series.
func TestDeletedTopicsAreBounded(t *testing.T) {
	reg := prometheus.NewRegistry()
	d := newDeleted(reg)
	d.Add("my-events-0", DeletedByTime, 5)
	for i := range 3 * deletedTopicsMax {
		d.Add(fmt.Sprintf("churn%d-0", i), DeletedWithTopic, 1)
		d.Add(fmt.Sprintf("churn%d-1", i), DeletedBySize, 2)
		if i%100 == 0 {
			d.Add("my-events-12", DeletedByTime, 1)
		}
	}
	d.Add("nothing-0", DeletedByTime, 0)
	got := deletedSeries(t, reg)
	if len(got) != 2*(deletedTopicsMax-1)+1 {
		t.Errorf("%d series", len(got))
	}
	last := fmt.Sprintf("churn%d", 3*deletedTopicsMax-1)
	for series, want := range map[string]float64{
		"my-events retention_time": 5 + 3*deletedTopicsMax/100, last + " topic_deletion": 1, last + " retention_size": 2,
		"churn0 topic_deletion": 0, "nothing retention_time": 0,
	} {
		if got[series] != want {
			t.Errorf("%s: %v, want %v", series, got[series], want)
		}
	}
}
