package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Producers counts what the store of idempotent producers does.
type Producers struct {
	EntriesHot           prometheus.Gauge
	EntriesOverlay       prometheus.Gauge
	EntriesCold          prometheus.Gauge // an estimate: the store does not count its keys
	Forgotten            prometheus.Counter
	LookupHot            prometheus.Counter
	LookupNew            prometheus.Counter // known to be new without a read
	LookupColdHit        prometheus.Counter
	LookupColdMiss       prometheus.Counter
	Duplicates           prometheus.Counter
	CheckpointAgeSeconds prometheus.Gauge
	MemoryHotBytes       prometheus.Gauge
	MemoryOverlayBytes   prometheus.Gauge
	MemoryBudgetBytes    prometheus.Gauge
	IDsIssued            prometheus.Counter
	StateLostOffsets     prometheus.Counter
}

func newProducers(r prometheus.Registerer) *Producers {
	f := promauto.With(r)
	const s = "producer"
	entries := newSumVec(r, gaugeOpts(s, "entries", "Entries by place. One can be in several; cold is an estimate."), "place")
	memory := newSumVec(r, gaugeOpts(s, "memory_bytes", "Reserved for entries, without the cold store."), "share")
	lookups := f.NewCounterVec(counterOpts(s, "lookups_total", "Lookups of entries: in memory (hot), new, or cold."), []string{"outcome"})
	return &Producers{
		EntriesHot:           entries.with("hot"),
		EntriesOverlay:       entries.with("overlay"),
		EntriesCold:          entries.with("cold"),
		Forgotten:            f.NewCounter(counterOpts(s, "forgotten_total", "Entries removed by expiry.")),
		LookupHot:            lookups.WithLabelValues("hot"),
		LookupNew:            lookups.WithLabelValues("new"),
		LookupColdHit:        lookups.WithLabelValues("cold_hit"),
		LookupColdMiss:       lookups.WithLabelValues("cold_miss"),
		Duplicates:           f.NewCounter(counterOpts(s, "duplicates_total", "Retried batches that were not stored again.")),
		CheckpointAgeSeconds: newCombined(r, highest, gaugeOpts(s, "checkpoint_age_seconds", "Age of the oldest state not yet in the cold store.")),
		MemoryHotBytes:       memory.with("hot"),
		MemoryOverlayBytes:   memory.with("overlay"),
		MemoryBudgetBytes:    newCombined(r, highest, gaugeOpts(s, "memory_budget_bytes", "producer.state.memory.bytes, or 1 MiB for each volume if that is more.")),
		IDsIssued:            f.NewCounter(counterOpts(s, "ids_issued_total", "Ids handed out.")),
		StateLostOffsets: f.NewCounter(counterOpts(s, "state_lost_offsets_total",
			"Offsets whose producer state was lost, so retries can duplicate.")),
	}
}
