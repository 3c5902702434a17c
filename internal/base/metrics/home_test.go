package metrics

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// values returns the ottla_ gauges and counters, keyed by the rest of the name and the label values.
func values(t *testing.T, m *Metrics) map[string]float64 {
	t.Helper()
	out := map[string]float64{}
	for name, f := range gather(t, m) {
		for _, s := range f.GetMetric() {
			key, ours := strings.CutPrefix(name, "ottla_")
			for _, l := range s.GetLabel() {
				key += " " + l.GetValue()
			}
			if ours {
				out[key] = s.GetGauge().GetValue() + s.GetCounter().GetValue()
			}
		}
	}
	return out
}

func wantValues(t *testing.T, m *Metrics, want map[string]float64) {
	t.Helper()
	got := values(t, m)
	for key, v := range want {
		if found, ok := got[key]; !ok || found != v {
			t.Errorf("%s is %v (exported: %t), want %v", key, found, ok, v)
		}
	}
}

// setGauges sets every gauge except those of the server. It finds them by reflection, so that a new gauge is covered.
func setGauges(m *Metrics, to float64) {
	var walk func(group any)
	walk = func(group any) {
		for field, value := range reflect.ValueOf(group).Elem().Fields() {
			switch {
			case !field.IsExported() || field.Name == "Server":
			case field.Type == reflect.TypeFor[prometheus.Gauge]():
				value.Interface().(prometheus.Gauge).Set(to)
			case value.Kind() == reflect.Pointer:
				walk(value.Interface())
			}
		}
	}
	walk(m)
	walk(NewVolume(m))
	NewVolume(m).SetSweep(time.Unix(int64(to), 0), int64(to))
	m.Sources.Set(0, to, []SourceUse{{"user", "app", to, to, to}})
}

func TestGaugesOfHomes(t *testing.T) {
	maxima := strings.Fields(`topics log_free_min_bytes log_appends_refused log_offline cleaner_max_dirty_ratio
		cleaner_buffer_utilization_ratio producer_checkpoint_age_seconds producer_memory_budget_bytes
		transaction_oldest_open_seconds transaction_stable_lag_max_offsets transaction_stable_stuck_seconds
		transaction_timeout_max_seconds store_delete_delay_seconds removal_held log_state_appends_refused`)
	minima := strings.Fields("log_free_bytes cleaner_last_look_timestamp_seconds store_last_sweep_timestamp_seconds")
	m, alone := New(), New()
	idle := values(t, m)
	setGauges(alone, 3)
	one, three := values(t, alone), map[string]float64{}
	for key, v := range one {
		switch {
		case slices.Contains(maxima, key):
			v = 5
		case slices.Contains(minima, key):
			v = 2
		case v != 0:
			v = 10
		}
		three[key] = v
	}
	a, releaseA := m.ForHome()
	setGauges(a, 3)
	wantValues(t, m, one)
	b, releaseB := m.ForHome()
	c, releaseC := m.ForHome()
	setGauges(b, 5)
	setGauges(c, 2)
	wantValues(t, m, three)
	releaseB()
	releaseC()
	releaseC()
	wantValues(t, m, one)
	releaseA()
	late, release := m.ForHome()
	release()
	setGauges(late, 7)
	if got := values(t, m); !maps.Equal(got, idle) {
		t.Errorf("without homes: got %v, want %v", got, idle)
	}
}

func TestCountersOutliveHomes(t *testing.T) {
	m := New()
	for range 2 {
		h, release := m.ForHome()
		h.Log.Appends.Inc()
		h.Log.Deleted.Add("a-0", DeletedBySize, 2)
		for _, births := range []float64{3, 5, 4} {
			h.Sources.Set(births, 0, nil)
		}
		release()
	}
	wantValues(t, m, map[string]float64{"log_appends_total": 2, "log_deleted_bytes_total retention_size a": 4, "producer_births_total": 10})
}

// Both the broker and the partitions count waiting fetches.
func TestSumIncludesTheProcess(t *testing.T) {
	m := New()
	h, _ := m.ForHome()
	m.Partitions.Waiters.Inc()
	h.Partitions.Waiters.Inc()
	wantValues(t, m, map[string]float64{"partition_waiters": 2})
}

func TestUnknownVolumeGaugesAreAbsent(t *testing.T) {
	m := New()
	a, _ := m.ForHome()
	b, _ := m.ForHome()
	if _, ok := values(t, m)["store_needed_bytes"]; ok {
		t.Error("a broker without a volume exports its gauges")
	}
	NewVolume(a).SetSweep(time.Unix(9, 0), 100)
	NewVolume(b).SetSweep(time.Time{}, 0)
	if size, ok := values(t, m)["store_size_bytes"]; ok {
		t.Errorf("the size is %v before all volumes were measured", size)
	}
	wantValues(t, m, map[string]float64{"store_last_sweep_timestamp_seconds": 0})
}

func TestSourcesOfHomesAreBounded(t *testing.T) {
	m := New()
	m.Sources.Set(0, 0, []SourceUse{{User: "u", ClientID: "leaks", Leaked: 1}})
	for i := range 20 {
		h, _ := m.ForHome()
		h.Sources.Set(0, 0, []SourceUse{{User: "u", ClientID: fmt.Sprint(i), BirthsPerSecond: float64(i)}})
	}
	if n := len(gather(t, m)["ottla_producer_source_living"].GetMetric()); n != SourceSeriesMax {
		t.Errorf("%d sources", n)
	}
	wantValues(t, m, map[string]float64{"producer_source_leaked leaks u": 1, "producer_source_births_per_second 19 u": 19})
}

func TestPeerCalls(t *testing.T) {
	m, s := New(), NewStore()
	s.AddTo(m)
	s.Peers.Called("a", nil)
	s.Peers.Called("b", errors.New("lost"))
	wantValues(t, m, map[string]float64{"peer_calls_total a success": 1, "peer_calls_total a failure": 0, "peer_calls_total b failure": 1})
}
