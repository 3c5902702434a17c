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
			"Unix time before which all deleted records are gone, or 0 if unknown.")),
		Limit: f.NewGauge(gaugeOpts(s, "limit_seconds",
			"Age at which that time is overdue.")),
	}
}
