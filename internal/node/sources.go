package node

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/metrics"
	"ottla/internal/sources"
)

// openSources reads who has made which producer. Nobody waits for its files, as for those of the cold stores.
func (n *Node) openSources() error {
	n.sources = sources.Open(sources.Options{
		FS: n.coldFS, Dir: n.dir, NextID: n.ids.Issued(), Age: n.producers.Age, Expiration: n.config.Millis("producer.id.expiration.ms"), Logger: n.logger,
	})
	n.birthsBefore = n.sources.Top(0, time.Now()).Births
	return nil
}

// describeBroker is broker.Options.Describe.
func (n *Node) describeBroker(r *sources.Report) {
	stats := n.producers.Stats()
	r.MemoryBytes, r.BudgetBytes = stats.HotBytes+stats.OverlayBytes+n.cold.MemoryInUse().Total(), n.config.Int("producer.state.memory.bytes")
	r.Broker = sources.Broker(n.metrics.Totals())
}

// refreshSources adds up the instances of each application: a quota holds them together, and their addresses change.
func (n *Node) refreshSources(now time.Time) {
	report := n.sources.Top(sources.TableMax+1, now)
	var all []metrics.SourceUse
	indexes := map[[2]string]int{}
	for _, u := range report.Top {
		if u.Living == 0 && u.BirthsPerSecond == 0 {
			continue
		}
		names := [2]string{u.User, u.ClientID}
		if u.Source == (sources.Source{}) {
			names = [2]string{sources.Others, sources.Others}
		}
		i, known := indexes[names]
		if !known {
			i = len(all)
			all, indexes[names] = append(all, metrics.SourceUse{User: names[0], ClientID: names[1]}), i
		}
		all[i].BirthsPerSecond += u.BirthsPerSecond
		all[i].Living += float64(u.Living)
	}
	slices.SortStableFunc(all, func(a, b metrics.SourceUse) int {
		return cmp.Or(cmp.Compare(b.BirthsPerSecond, a.BirthsPerSecond), cmp.Compare(b.Living, a.Living))
	})
	n.metrics.Sources.Set(float64(report.Births-n.birthsBefore), float64(report.Living), all)
}
