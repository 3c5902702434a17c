package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Volume holds the gauges for the storage space that a cluster uses. Only the serving broker exports them.
type Volume struct {
	Needed, Local, DeleteDelay prometheus.Gauge

	swept prometheus.Gauge
	// size is a vector without labels, so that the metric is absent until the size of the object store has been
	// measured.
	size *prometheus.GaugeVec
}

// NewVolume creates the gauges for a cluster's storage space, and registers them with m.
func NewVolume(m *Metrics) *Volume {
	opts := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Namespace: namespace, Subsystem: "store", Name: name, Help: help + " Only the serving broker exports it."}
	}
	v := &Volume{
		Needed:      prometheus.NewGauge(opts("needed_bytes", "Size of the files of the data directory, which the store must keep.")),
		Local:       prometheus.NewGauge(opts("local_bytes", "Size of this broker's local copy of the data in the shared store.")),
		DeleteDelay: prometheus.NewGauge(opts("delete_delay_seconds", "The value of store.delete.delay.ms that is in effect, in seconds.")),
		swept: prometheus.NewGauge(opts("last_sweep_timestamp_seconds",
			"Unix time of the last successful sweep, which lists the store and deletes the objects that are no longer needed. 0 if there was none since the takeover.")),
		size: prometheus.NewGaugeVec(opts("size_bytes", "Size of the objects in the store at the last successful sweep. Absent if there was none since the takeover."), nil),
	}
	m.registry.MustRegister(v.Needed, v.Local, v.DeleteDelay, v.swept, v.size)
	return v
}

// SetSweep records when the object store was last swept for unneeded objects, and its size at that time. It does
// nothing if the time is zero (no sweep yet), so that an unknown size is not exported as 0.
func (v *Volume) SetSweep(at time.Time, storeBytes int64) {
	if !at.IsZero() {
		v.swept.Set(float64(at.Unix()))
		v.size.WithLabelValues().Set(float64(storeBytes))
	}
}
