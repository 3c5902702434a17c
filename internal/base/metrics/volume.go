package metrics

import (
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Volume holds the gauges for the storage space that a cluster uses. Only the serving broker exports them.
type Volume struct {
	Needed, Local, DeleteDelay prometheus.Gauge

	swept prometheus.Gauge
	size  prometheus.Gauge // NaN until the size of the volume's objects has been measured
}

// NewVolume returns the gauges for the storage space of m's volume. They are exported from the first call until m is
// released.
func NewVolume(m *Metrics) *Volume { return m.volume() }

// volumes combines the gauges of all open volumes.
type volumes struct{ needed, local, deleteDelay, swept, size *combinedGauge }

func newVolumes(r prometheus.Registerer) *volumes {
	gauge := func(by combination, name, help string) *combinedGauge {
		g := newCombined(r, by, gaugeOpts("store", name, help+" Only the serving broker exports it."))
		g.optional = true
		return g
	}
	return &volumes{
		needed: gauge(sum, "needed_bytes", "Size of the files of the data directory, which the store must keep."),
		local:  gauge(sum, "local_bytes", "Size of this broker's local copy of the data in the shared store."),
		deleteDelay: gauge(highest, "delete_delay_seconds",
			"The value of store.delete.delay.ms that is in effect, in seconds."),
		swept: gauge(lowest, "last_sweep_timestamp_seconds", "Unix time of the last successful sweep, which lists the store and deletes the objects that are no longer needed. 0 if there was none since the takeover."),
		size:  gauge(sum, "size_bytes", "Size of the objects in the store at the last successful sweep. Absent if there was none since the takeover."),
	}
}

// onDemand returns a function that adds a volume at its first call.
func (v *volumes) onDemand(s *scope) func() *Volume {
	return sync.OnceValue(func() *Volume {
		return &Volume{
			Needed:      v.needed.add(s, 0),
			Local:       v.local.add(s, 0),
			DeleteDelay: v.deleteDelay.add(s, 0),
			swept:       v.swept.add(s, 0),
			size:        v.size.add(s, math.NaN()),
		}
	})
}

// SetSweep records when the object store was last swept for unneeded objects, and its size at that time. It does
// nothing if the time is zero (no sweep yet), so that an unknown size is not exported as 0.
func (v *Volume) SetSweep(at time.Time, storeBytes int64) {
	if !at.IsZero() {
		v.swept.Set(float64(at.Unix()))
		v.size.Set(float64(storeBytes))
	}
}
