package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Transactions counts what the transaction coordinator does.
type Transactions struct {
	Committed     prometheus.Counter
	Aborted       prometheus.Counter
	TimedOut      prometheus.Counter // of those aborted
	Expired       prometheus.Counter // transactional ids that nobody has used
	LoadErrors    prometheus.Counter
	BadRecords    prometheus.Counter
	Open          prometheus.Gauge
	OldestSeconds prometheus.Gauge // since the oldest open transaction began
	StableLagMax  prometheus.Gauge // of all partitions: offsets from the last stable offset to the high watermark
	StuckSeconds  prometheus.Gauge // of all partitions: since the last stable offset has not moved, with records behind it
	TimeoutMax    prometheus.Gauge // transaction.max.timeout.ms, in seconds
}

func newTransactions(f promauto.Factory) *Transactions {
	const s = "transaction"
	return &Transactions{
		Committed:     f.NewCounter(counterOpts(s, "committed_total", "Transactions committed.")),
		Aborted:       f.NewCounter(counterOpts(s, "aborted_total", "Transactions aborted, by their producer or by the broker.")),
		TimedOut:      f.NewCounter(counterOpts(s, "timed_out_total", "Transactions aborted because they took longer than their timeout.")),
		Expired:       f.NewCounter(counterOpts(s, "ids_expired_total", "Transactional ids removed because they were not used.")),
		LoadErrors:    f.NewCounter(counterOpts(s, "load_errors_total", "Partitions of __transaction_state that could not be loaded.")),
		BadRecords:    f.NewCounter(counterOpts(s, "bad_records_total", "Records in __transaction_state that could not be read.")),
		Open:          f.NewGauge(gaugeOpts(s, "open", "Open transactions.")),
		OldestSeconds: f.NewGauge(gaugeOpts(s, "oldest_open_seconds", "Age of the oldest open transaction. Consumers with read_committed wait for it.")),
		StableLagMax:  f.NewGauge(gaugeOpts(s, "stable_lag_max_offsets", "Largest number of offsets in one partition that an open transaction hides from consumers with read_committed.")),
		StuckSeconds:  f.NewGauge(gaugeOpts(s, "stable_stuck_seconds", "Longest time that an open transaction has blocked consumers with read_committed on a partition, counted from the first scrape that saw it.")),
		TimeoutMax:    f.NewGauge(gaugeOpts(s, "timeout_max_seconds", "Longest timeout that a transaction may have (transaction.max.timeout.ms).")),
	}
}

// Ended counts a transaction that is complete.
func (t *Transactions) Ended(commit bool) {
	if commit {
		t.Committed.Inc()
	} else {
		t.Aborted.Inc()
	}
}
