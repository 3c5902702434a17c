package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Schemas holds the metrics of the schema registry.
type Schemas struct {
	requests map[int]prometheus.Counter // by the first digit of the HTTP status
}

// NewSchemas adds the metrics of the schema registry to m. Only a broker with a listener for it exports them.
func NewSchemas(m *Metrics, versions func() float64) *Schemas {
	const subsystem = "schema_registry"
	requestsOpts := counterOpts(subsystem, "requests_total",
		"Requests that clients have sent to this broker's registry, by the class of the HTTP status.")
	requests := prometheus.NewCounterVec(requestsOpts, []string{"status"})
	versionsOpts := gaugeOpts(subsystem, "versions", "Versions in the registry, including soft-deleted ones. It is 0 unless this broker leads the topic, and has loaded it.")
	m.registry.MustRegister(requests, prometheus.NewGaugeFunc(versionsOpts, versions))
	s := &Schemas{requests: map[int]prometheus.Counter{}}
	for _, class := range []int{2, 4, 5} {
		s.requests[class] = requests.WithLabelValues(strconv.Itoa(class) + "xx")
	}
	return s
}

// Count counts a response. s may be nil.
func (s *Schemas) Count(status int) {
	if s != nil && s.requests[status/100] != nil {
		s.requests[status/100].Inc()
	}
}
