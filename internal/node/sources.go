package node

import (
	"time"

	"ottla/internal/metrics"
	"ottla/internal/sources"
)

// openSources loads the table that records which client created each producer. No request waits for the table's files
// to be durable, so they use coldFS, which in a cluster is the file system for background writes.
func (h *home) openSources() error {
	next := h.catalog.ProducerIDEnd()
	if h.ids != nil {
		next = h.ids.Issued()
	}
	h.sources = sources.Open(sources.Options{
		FS: h.coldFS, Dir: h.dir, NextID: next, Age: h.producers.Age, Expiration: h.config.Millis("producer.id.expiration.ms"), Logger: h.logger,
	})
	h.birthsBefore = h.sources.Top(0, time.Now()).Births
	return nil
}

// describeBroker adds the broker's counters to r, along with the memory use and budget of its producer state. It
// implements broker.Options.Describe.
func (h *home) describeBroker(r *sources.Report) {
	stats := h.producers.Stats()
	r.MemoryBytes, r.BudgetBytes = stats.HotBytes+stats.OverlayBytes+h.cold.MemoryInUse().Total(), h.config.Int("producer.state.memory.bytes")
	r.Broker = sources.Broker(h.metrics.Totals())
}

// refreshSources updates the producer metrics of each application. Addresses are not used as labels, because they
// change with every rollout.
func (h *home) refreshSources(now time.Time) {
	report := h.sources.Top(metrics.SourceSeriesMax, now)
	var all []metrics.SourceUse
	for _, a := range report.Applications {
		if a.Living == 0 && a.BirthsPerSecond == 0 && !a.Leaks {
			continue
		}
		use := metrics.SourceUse{User: a.User, ClientID: a.ClientID, BirthsPerSecond: a.BirthsPerSecond, Living: float64(a.Living)}
		if a.Source == (sources.Source{}) {
			use.User, use.ClientID = sources.Others, sources.Others
		}
		if a.Leaks {
			use.Leaked = float64(a.RecentIDs)
		}
		all = append(all, use)
	}
	h.metrics.Sources.Set(float64(report.Births-h.birthsBefore), float64(report.Living), all)
}
