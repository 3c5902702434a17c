package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Quota counts what limits of clients do.
type Quota struct{ throttled *prometheus.CounterVec }

// Throttled counts for how long a client was told to wait. There are few quotas, and clients do not name them.
func (q *Quota) Throttled(quota string, wait time.Duration) {
	q.throttled.WithLabelValues(quota).Add(wait.Seconds())
}

func newQuota(f promauto.Factory) *Quota {
	return &Quota{f.NewCounterVec(counterOpts("quota", "throttled_seconds_total", "Total time that clients were told to wait, by quota key."), []string{"quota"})}
}
