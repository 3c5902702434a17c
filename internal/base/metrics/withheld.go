package metrics

import (
	"errors"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// nameLabels lists the labels whose values are the names of topics, groups, users or clients.
var nameLabels = []string{"topic", "group", "user", "client_id"}

const withheldName = namespace + "_metrics_names_withheld"

// AddWithheld adds the gauge that distinguishes withheld series from absent ones. It is always 0 in the registry. Call
// it once, before HandlerWithoutNames.
func (m *Metrics) AddWithheld() {
	promauto.With(m.registry).NewGauge(prometheus.GaugeOpts{
		Name: withheldName,
		Help: "Whether metrics.names.authorize hides the series with names from this reader. It exists only with that setting.",
	})
}

// HandlerWithoutNames is like Handler, but omits each metric that has a label with a name, and reports that it does.
func (m *Metrics) HandlerWithoutNames() http.Handler {
	gather := func() ([]*dto.MetricFamily, error) {
		families, err := m.registry.Gather()
		if err != nil {
			err = errGather // The registry's error quotes the labels of a series.
		}
		for _, f := range families {
			if f.GetName() == withheldName {
				f.Metric[0].Gauge.Value = new(1.0)
			}
		}
		return slices.DeleteFunc(families, hasNames), err
	}
	options := promhttp.HandlerOpts{MaxRequestsInFlight: scrapesInFlightMax}
	return promhttp.HandlerFor(prometheus.GathererFunc(gather), options)
}

var errGather = errors.New("failed to gather the metrics; a reader with DESCRIBE on the cluster gets the reason")

func hasNames(f *dto.MetricFamily) bool {
	for _, series := range f.Metric {
		for _, label := range series.Label {
			if slices.Contains(nameLabels, label.GetName()) {
				return true
			}
		}
	}
	return false
}
