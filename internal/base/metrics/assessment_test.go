package metrics

import "testing"

func TestAssessment(t *testing.T) {
	const unfit, count, info = "ottla_cluster_broker_unfit", "ottla_cluster_setting_differences", "ottla_cluster_setting_difference_info"
	m, s := New(), NewStore()
	s.AddTo(m)
	s.SetAssessment(&Assessment{Brokers: map[int32]string{1: "", 2: "disk"}, Differences: []string{"a\xff", "a\xfe", "c"}})
	got := gather(t, m)
	if b := got[unfit].GetMetric(); len(b) != 2 || b[0].GetGauge().GetValue() != 0 || b[1].GetGauge().GetValue() != 1 {
		t.Errorf("brokers: %v", b)
	}
	if got[count].GetMetric()[0].GetGauge().GetValue() != 3 || len(got[info].GetMetric()) != 2 {
		t.Errorf("differences: %v, %v", got[count], got[info])
	}
	s.SetAssessment(nil)
	if got := gather(t, m); got[unfit] != nil || got[count] != nil || got[info] != nil {
		t.Error("an unknown assessment is exported")
	}
}
