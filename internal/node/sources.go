package node

import (
	"time"

	"ottla/internal/metrics"
	"ottla/internal/sources"
)

// openSources loads the table that records which client created each producer. No request waits for the table's files
// to be durable, so they use coldFS, which in a cluster is the file system for background writes.
func (n *Node) openSources() error {
	n.sources = sources.Open(sources.Options{
		FS: n.coldFS, Dir: n.dir, NextID: n.ids.Issued(), Age: n.producers.Age, Expiration: n.config.Millis("producer.id.expiration.ms"), Logger: n.logger,
	})
	n.birthsBefore = n.sources.Top(0, time.Now()).Births
	return nil
}

// describeBroker adds the broker's counters to r, along with the memory use and budget of its producer state. It
// implements broker.Options.Describe.
func (n *Node) describeBroker(r *sources.Report) {
	stats := n.producers.Stats()
	r.MemoryBytes, r.BudgetBytes = stats.HotBytes+stats.OverlayBytes+n.cold.MemoryInUse().Total(), n.config.Int("producer.state.memory.bytes")
	r.Broker = sources.Broker(n.metrics.Totals())
}

// refreshSources updates the producer metrics of each application. Addresses are not used as labels, because they
// change with every rollout.
func (n *Node) refreshSources(now time.Time) {
	report := n.sources.Top(metrics.SourceSeriesMax, now)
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
	n.metrics.Sources.Set(float64(report.Births-n.birthsBefore), float64(report.Living), all)
}
