package metrics

import (
	"cmp"
	"maps"
	"slices"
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
	all *allSources
	mu  struct {
		sync.Mutex
		births, living float64
		largest        []SourceUse
	}
}

// allSources combines the Sources of all open homes.
type allSources struct {
	births                                           prometheus.Counter
	living, sourceBirths, sourceLiving, sourceLeaked *prometheus.Desc
	parts                                            parts[*Sources]
}

func (a *allSources) add(s *scope) *Sources { return a.parts.add(s, &Sources{all: a}) }

func newSources(r prometheus.Registerer) *Sources {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "producer", name), help, labels, nil)
	}
	a := &allSources{
		births: prometheus.NewCounter(counterOpts("producer", "births_total",
			"First batches of a producer id on a partition.")),
		living: describe("living", "Partition and producer id pairs active within producer.id.expiration.ms."),
		sourceBirths: describe("source_births_per_second",
			"Recent new producers per second, for the 10 most active sources.", "user", "client_id"),
		sourceLiving: describe("source_living", "The part of ottla_producer_living that belongs to each of the 10 most active sources.", "user", "client_id"),
		sourceLeaked: describe("source_leaked", "Producers that an application created in the last 5 minutes if it leaks, else 0.", "user", "client_id"),
	}
	r.MustRegister(a, a.births)
	return a.add(&scope{})
}

// Set replaces the exported values. births is the count of new producers since the home was opened, and living is the
// count of unexpired ones. Only the first SourceSeriesMax elements of largest are exported.
func (s *Sources) Set(births, living float64, largest []SourceUse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	births = max(births, s.mu.births) // concurrent scrapes can call Set out of order
	s.all.births.Add(births - s.mu.births)
	s.mu.births = births
	s.mu.living = living
	s.mu.largest = largest[:min(len(largest), SourceSeriesMax)]
}

// Describe implements prometheus.Collector.
func (a *allSources) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{a.living, a.sourceBirths, a.sourceLiving, a.sourceLeaked} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (a *allSources) Collect(to chan<- prometheus.Metric) {
	living, largest := a.combine()
	to <- prometheus.MustNewConstMetric(a.living, prometheus.GaugeValue, living)
	for _, u := range largest {
		to <- prometheus.MustNewConstMetric(a.sourceBirths, prometheus.GaugeValue, u.BirthsPerSecond,
			u.User, u.ClientID)
		to <- prometheus.MustNewConstMetric(a.sourceLiving, prometheus.GaugeValue, u.Living, u.User, u.ClientID)
		to <- prometheus.MustNewConstMetric(a.sourceLeaked, prometheus.GaugeValue, u.Leaked, u.User, u.ClientID)
	}
}

// combine adds up the homes. If they have too many sources, it prefers those that leak, because an alert needs them.
func (a *allSources) combine() (living float64, largest []SourceUse) {
	sums := map[[2]string]SourceUse{}
	for _, s := range a.parts.list() {
		s.mu.Lock()
		living += s.mu.living
		for _, u := range s.mu.largest {
			key := [2]string{u.User, u.ClientID}
			u.BirthsPerSecond += sums[key].BirthsPerSecond
			u.Living += sums[key].Living
			u.Leaked += sums[key].Leaked
			sums[key] = u
		}
		s.mu.Unlock()
	}
	largest = slices.SortedFunc(maps.Values(sums), func(x, y SourceUse) int {
		return cmp.Or(cmp.Compare(y.Leaked, x.Leaked), cmp.Compare(y.BirthsPerSecond, x.BirthsPerSecond),
			cmp.Compare(y.Living, x.Living), cmp.Compare(x.User, y.User), cmp.Compare(x.ClientID, y.ClientID))
	})
	return living, largest[:min(len(largest), SourceSeriesMax)]
}
