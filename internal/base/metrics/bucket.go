package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Bucket holds the metrics of a bucket's settings.
type Bucket struct {
	states *prometheus.GaugeVec
	wait   prometheus.Gauge
}

func newBucket() *Bucket {
	return &Bucket{
		states: prometheus.NewGaugeVec(gaugeOpts("store", "bucket_setting_state",
			"1 for the state of each setting of the bucket that can destroy or retain data: fine, harmful or unchecked. Absent for a directory."),
			[]string{"setting", "state"}),
		wait: prometheus.NewGauge(gaugeOpts("store", "erasure_wait_seconds",
			"Time until the time of erasure is first known, if the bucket keeps deleted objects for a limited period.")),
	}
}

// SetState records whether a setting is in a state.
func (b *Bucket) SetState(setting, state string, holds bool) {
	value := 0.0
	if holds {
		value = 1
	}
	b.states.WithLabelValues(setting, state).Set(value)
}

// SetErasureWait records how long the time of erasure will remain unknown only because of the bucket's period.
func (b *Bucket) SetErasureWait(wait time.Duration) { b.wait.Set(wait.Seconds()) }
