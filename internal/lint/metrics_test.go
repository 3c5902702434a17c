package lint

import (
	"strings"
	"testing"
)

// TestMetricsAreDefinedInOnePackage keeps docs/metrics.md complete: it is generated from internal/metrics, and would miss a series from elsewhere.
// The series of an investigation are not a broker's.
func TestMetricsAreDefinedInOnePackage(t *testing.T) {
	_, sources := load(t)
	for _, s := range sources {
		if s.test || !strings.HasPrefix(s.path, "internal/") || s.pkg() == "metrics" || strings.HasPrefix(s.path, "internal/investigate/") {
			continue
		}
		for _, spec := range s.file.Imports {
			if strings.Contains(spec.Path.Value, "prometheus/client_golang") {
				t.Errorf("%s imports %s: define the metric in internal/metrics", s.path, spec.Path.Value)
			}
		}
	}
}
