package node

import (
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/sourcestore"
)

// openSources loads the table that records which client created each producer. No request waits for the table's files
// to be durable, so they use coldFS, which in a cluster is the file system for background writes.
func (h *home) openSources() error {
	if h.share.Number > 0 {
		return sourcestore.Remove(h.coldFS, h.dir) // a child of volume 0 inherits its files
	}
	h.sources = sourcestore.Open(sourcestore.Options{
		FS:         h.coldFS,
		Dir:        h.dir,
		NextID:     h.ids.Issued(),
		Age:        h.producers.Age,
		Expiration: h.config.Millis("producer.id.expiration.ms"),
		KeepRates:  h.mode == modeCluster,
		Logger:     h.logger,
	})
	h.birthsBefore = h.sources.Top(0, time.Now()).Births
	return nil
}

func (h *home) sourceTracker() sourcestore.Tracker {
	if h.sources == nil {
		return h.front.sources
	}
	return h.sources
}

// refreshSources updates the producer metrics of each application. Addresses are not used as labels, because they
// change with every rollout. Volume 0 exports them for the whole cluster.
func (h *home) refreshSources(now time.Time) {
	if h.sources == nil { // Only volume 0 has the registry.
		return
	}
	report := h.sources.Top(metrics.SourceSeriesMax, now)
	var all []metrics.SourceUse
	for _, a := range report.Applications {
		if a.Living == 0 && a.BirthsPerSecond == 0 && !a.Leaks {
			continue
		}
		use := metrics.SourceUse{
			User:            a.User,
			ClientID:        a.ClientID,
			BirthsPerSecond: a.BirthsPerSecond,
			Living:          float64(a.Living),
		}
		if a.Source == (sources.Source{}) {
			use.User = sources.Others
			use.ClientID = sources.Others
		}
		if a.Leaks {
			use.Leaked = float64(a.RecentIDs)
		}
		all = append(all, use)
	}
	h.metrics.Sources.Set(float64(report.Births-h.birthsBefore), float64(report.Living), all)
}
