package metrics

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// differencesMax is the number of differences that have a series.
const differencesMax = 100

// Assessment is the controller's judgement of the brokers of a cluster. Its strings become labels. They must not
// contain errors or the values of settings, which may be confidential, and whose changes would reset pending alerts.
type Assessment struct {
	Brokers     map[int32]string // the name of each broker's flaw, or "" if it is fit
	Differences []string         // the key of each setting on which the brokers disagree
}

// SetAssessment replaces the exported assessment. nil means that it is unknown, which exports nothing.
func (s *Store) SetAssessment(a *Assessment) { s.assessment.current.Store(a) }

// assessmentCollector exports an Assessment. A scrape sees all of one assessment, even while it is being replaced.
type assessmentCollector struct {
	unfit, differences, difference *prometheus.Desc
	current                        atomic.Pointer[Assessment]
}

func newAssessmentCollector() *assessmentCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		help += " Only the controller exports it."
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "cluster", name), help, labels, nil)
	}
	return &assessmentCollector{
		unfit:       desc("broker_unfit", "1 for a broker that is unfit for volumes, with a short name of the reason, and 0 for an online broker that is fit.", "broker", "reason"),
		differences: desc("setting_differences", "Settings on which the brokers disagree in a way that matters."),
		difference: desc("setting_difference_info",
			"1 for each setting on which the brokers disagree, with its key.", "difference"),
	}
}

// Describe implements prometheus.Collector.
func (c *assessmentCollector) Describe(to chan<- *prometheus.Desc) {
	to <- c.unfit
	to <- c.differences
	to <- c.difference
}

// Collect implements prometheus.Collector.
func (c *assessmentCollector) Collect(to chan<- prometheus.Metric) {
	a := c.current.Load()
	if a == nil {
		return
	}
	for id, reason := range a.Brokers {
		unfit := 0.0
		if reason != "" {
			unfit = 1
		}
		to <- prometheus.MustNewConstMetric(c.unfit, prometheus.GaugeValue, unfit, strconv.Itoa(int(id)), reason)
	}
	to <- prometheus.MustNewConstMetric(c.differences, prometheus.GaugeValue, float64(len(a.Differences)))
	var labels []string
	for _, d := range a.Differences[:min(len(a.Differences), differencesMax)] {
		if label := strings.ToValidUTF8(d, "?"); !slices.Contains(labels, label) { // a repetition fails the scrape
			labels = append(labels, label)
			to <- prometheus.MustNewConstMetric(c.difference, prometheus.GaugeValue, 1, label)
		}
	}
}
