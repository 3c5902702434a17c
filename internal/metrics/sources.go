package metrics

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// SourceSeriesMax is the number of producer sources (user and client id) that get their own series. Clients choose
// these names, so only the largest sources are exported.
const SourceSeriesMax = 10

// SourceUse holds the producer statistics for one user and client id pattern. Both names are short and printable.
type SourceUse struct {
	User, ClientID          string
	BirthsPerSecond, Living float64
	// Leaked is the number of producers that the application created in the last 5 minutes, or 0 if it is not leaking
	// producers.
	Leaked float64
}

// Sources exports the number of new and unexpired producers, in total and per source (user and client id). The values
// are those of the last call to Set.
type Sources struct {
	births, living, sourceBirths, sourceLiving, sourceLeaked *prometheus.Desc
	mu                                                       struct {
		sync.Mutex
		births, living float64
		largest        []SourceUse
	}
}

func newSources(r prometheus.Registerer) *Sources {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "producer", name), help, labels, nil)
	}
	s := &Sources{
		births:       describe("births_total", "New producers, counted at the first batch of a producer id on each partition."),
		living:       describe("living", "Pairs of partition and producer id that have written within producer.id.expiration.ms."),
		sourceBirths: describe("source_births_per_second", "Recent rate of new producers per second, for the 10 most active sources (user and client id).", "user", "client_id"),
		sourceLiving: describe("source_living", "The part of ottla_producer_living that belongs to each of the 10 most active sources.", "user", "client_id"),
		sourceLeaked: describe("source_leaked", "Producers that an application created in the last 5 minutes if it leaks, and 0 if it does not.", "user", "client_id"),
	}
	r.MustRegister(s)
	return s
}

// Set replaces the exported values. births is the broker's total count of new producers, and living is its count of
// unexpired ones. Only the first SourceSeriesMax elements of largest are exported. Each must have a distinct pair of
// user and client id.
func (s *Sources) Set(births, living float64, largest []SourceUse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.births, s.mu.living, s.mu.largest = births, living, largest[:min(len(largest), SourceSeriesMax)]
}

// Describe implements prometheus.Collector.
func (s *Sources) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{s.births, s.living, s.sourceBirths, s.sourceLiving, s.sourceLeaked} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Sources) Collect(to chan<- prometheus.Metric) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to <- prometheus.MustNewConstMetric(s.births, prometheus.CounterValue, s.mu.births)
	to <- prometheus.MustNewConstMetric(s.living, prometheus.GaugeValue, s.mu.living)
	for _, u := range s.mu.largest {
		to <- prometheus.MustNewConstMetric(s.sourceBirths, prometheus.GaugeValue, u.BirthsPerSecond, u.User, u.ClientID)
		to <- prometheus.MustNewConstMetric(s.sourceLiving, prometheus.GaugeValue, u.Living, u.User, u.ClientID)
		to <- prometheus.MustNewConstMetric(s.sourceLeaked, prometheus.GaugeValue, u.Leaked, u.User, u.ClientID)
	}
}
