package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Share holds the metrics of share groups.
type Share struct {
	Delivered   prometheus.Counter
	Accepted    prometheus.Counter
	Released    prometheus.Counter
	Rejected    prometheus.Counter
	Abandoned   prometheus.Counter
	Exhausted   prometheus.Counter
	Deferred    prometheus.Counter
	LoadErrors  prometheus.Counter
	Locked      prometheus.Gauge
	Partitions  prometheus.Gauge
	MemoryBytes prometheus.Gauge
	Sessions    prometheus.Gauge
}

func newShare(r prometheus.Registerer) *Share {
	f := promauto.With(r)
	const s = "share"
	return &Share{
		Delivered:   f.NewCounter(counterOpts(s, "records_delivered_total", "Records that members of share groups have acquired, including redeliveries.")),
		Accepted:    f.NewCounter(counterOpts(s, "records_accepted_total", "Records that members have accepted.")),
		Released:    f.NewCounter(counterOpts(s, "records_released_total", "Records that members have released for another delivery.")),
		Rejected:    f.NewCounter(counterOpts(s, "records_rejected_total", "Records that members have rejected.")),
		Abandoned:   f.NewCounter(counterOpts(s, "records_abandoned_total", "Records whose lock expired, or whose session ended, before an acknowledgement.")),
		Exhausted:   f.NewCounter(counterOpts(s, "records_exhausted_total", "Records that have used up their deliveries without being accepted or rejected.")),
		Deferred:    f.NewCounter(counterOpts(s, "fetches_deferred_total", "Times that a partition gave no new records because share.state.memory.bytes was exhausted.")),
		LoadErrors:  f.NewCounter(counterOpts(s, "load_errors_total", "Partitions whose share state could not be loaded.")),
		Locked:      newCombined(r, sum, gaugeOpts(s, "records_in_flight", "Records that are acquired and not yet acknowledged.")),
		Partitions:  newCombined(r, sum, gaugeOpts(s, "partitions", "Share partitions in memory. Each is the state of one group on one partition.")),
		MemoryBytes: newCombined(r, sum, gaugeOpts(s, "memory_bytes", "Memory of these share partitions.")),
		Sessions:    newCombined(r, sum, gaugeOpts(s, "sessions", "Open share sessions.")),
	}
}
