package metrics

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// MigrationSeriesMax is the number of copied topics that get their own series.
const MigrationSeriesMax = 100

// TopicCopy is the progress of a topic that is being copied from another cluster.
type TopicCopy struct {
	Topic string
	Lag   *int64 // nil if unknown
	Bytes int64
	// Advanced is when the slowest partition last advanced or was caught up. Its age is computed for each scrape, so
	// that it also grows if the caller of Set hangs.
	Advanced time.Time
	// Complete is the time from which a standby may lack records, and zero for other copies. It is exported likewise.
	Complete time.Time
}

// Migration exports the progress of copies from other clusters.
type Migration struct {
	lag, bytes, stalled *prometheus.Desc
	standbyLag, omitted *prometheus.Desc
	seriesMax           int
	topics              atomic.Value // []TopicCopy
	omissions           atomic.Value // map[string]int
	idle                atomic.Value // time.Time
}

func newMigration(r prometheus.Registerer) *Migration {
	describe := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "migration", name), help, []string{"topic"}, nil)
	}
	m := &Migration{
		lag:        describe("lag_offsets", "Offsets that the source had at the last contact and that are not copied. Absent while unknown."),
		bytes:      describe("copied_bytes_total", "Bytes of the batches that were copied from the source."),
		stalled:    describe("stalled_seconds", "Time since the slowest partition last advanced or was seen caught up."),
		standbyLag: describe("standby_lag_seconds", "Age of the oldest record that a standby may lack, and would lose with its source. Only for copies with --standby."),
		omitted: prometheus.NewDesc(prometheus.BuildFQName(namespace, "migration", "omissions"),
			"Topics, groups, ACLs or settings of the source that are selected, but fail to be copied. Absent if there are none.",
			[]string{"kind"}, nil),
	}
	m.seriesMax = MigrationSeriesMax
	r.MustRegister(m)
	return m
}

// Set replaces the exported values. The topics after the first MigrationSeriesMax are combined into one.
func (m *Migration) Set(topics []TopicCopy) {
	own := slices.Clone(topics[:min(len(topics), m.seriesMax)])
	if rest := topics[len(own):]; len(rest) > 0 {
		sum := TopicCopy{Topic: otherNames, Lag: new(int64), Advanced: rest[0].Advanced}
		for _, t := range rest {
			sum.Bytes += t.Bytes
			if t.Lag == nil || sum.Lag == nil {
				sum.Lag = nil
			} else {
				*sum.Lag += *t.Lag
			}
			if t.Advanced.Before(sum.Advanced) {
				sum.Advanced = t.Advanced
			}
			if sum.Complete.IsZero() || (!t.Complete.IsZero() && t.Complete.Before(sum.Complete)) {
				sum.Complete = t.Complete
			}
		}
		own = append(own, sum)
	}
	m.topics.Store(own)
}

// SetOmissions replaces the numbers of omissions, by kind. The caller must not modify them afterwards. idle, unless it
// is zero, is when a standby that copies no topic last listed its source.
func (m *Migration) SetOmissions(counts map[string]int, idle time.Time) {
	m.omissions.Store(counts)
	m.idle.Store(idle)
}

// Describe implements prometheus.Collector.
func (m *Migration) Describe(to chan<- *prometheus.Desc) {
	to <- m.lag
	to <- m.bytes
	to <- m.stalled
	to <- m.standbyLag
	to <- m.omitted
}

// Collect implements prometheus.Collector.
func (m *Migration) Collect(to chan<- prometheus.Metric) {
	topics, _ := m.topics.Load().([]TopicCopy)
	for _, t := range topics {
		if t.Lag != nil {
			to <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, float64(*t.Lag), t.Topic)
		}
		to <- prometheus.MustNewConstMetric(m.bytes, prometheus.CounterValue, float64(t.Bytes), t.Topic)
		to <- prometheus.MustNewConstMetric(m.stalled, prometheus.GaugeValue, time.Since(t.Advanced).Seconds(), t.Topic)
		if !t.Complete.IsZero() {
			lag := time.Since(t.Complete)
			to <- prometheus.MustNewConstMetric(m.standbyLag, prometheus.GaugeValue, lag.Seconds(), t.Topic)
		}
	}
	if idle, _ := m.idle.Load().(time.Time); !idle.IsZero() {
		to <- prometheus.MustNewConstMetric(m.standbyLag, prometheus.GaugeValue, time.Since(idle).Seconds(), "(none)")
	}
	omissions, _ := m.omissions.Load().(map[string]int)
	for kind, n := range omissions {
		to <- prometheus.MustNewConstMetric(m.omitted, prometheus.GaugeValue, float64(n), kind)
	}
}
