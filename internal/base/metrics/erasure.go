package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Erasure holds the metrics for the removal of deleted records from all files and objects.
type Erasure struct{ Before, Limit prometheus.Gauge }

func newErasure(f promauto.Factory) *Erasure {
	const s = "erasure"
	return &Erasure{
		Before: f.NewGauge(gaugeOpts(s, "before_timestamp_seconds",
			"Unix time before which all deleted records are gone from every file and object, in the whole cluster. 0 if that is unknown.")),
		Limit: f.NewGauge(gaugeOpts(s, "limit_seconds",
			"The age from which that time is overdue: log.erase.deadline.ms, plus store.delete.delay.ms in a cluster.")),
	}
}
