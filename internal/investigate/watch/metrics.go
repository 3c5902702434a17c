package watch

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// The names of the metrics. All carry the label cluster. Alert rules and dashboards rest on them: they are not renamed.
const (
	MetricPIDBirths          = "ottla_investigate_pid_births_total"             // counter; since the watch began, own probes left out
	MetricBirthsPerSecond    = "ottla_investigate_births_per_second"            // gauge; absent while not known
	MetricNewbornRatio       = "ottla_investigate_newborn_ratio"                // gauge by topic, 0 to 1
	MetricExplainedRatio     = "ottla_investigate_explained_ratio"              // gauge by topic, 0 to 1: part of the cluster's births
	MetricStateHeapBytes     = "ottla_investigate_state_heap_bytes"             // gauge by broker
	MetricPlateauHeapBytes   = "ottla_investigate_plateau_heap_bytes"           // gauge by broker
	MetricHeapMaxBytes       = "ottla_investigate_heap_max_bytes"               // gauge by broker and known ("true"; "false": taken to be 6 GiB)
	MetricTimeToOOM          = "ottla_investigate_time_to_oom_seconds"          // gauge by broker; +Inf: never
	MetricLiveEntries        = "ottla_investigate_live_entries"                 // gauge by broker
	MetricLevel              = "ottla_investigate_level"                        // gauge: 0 healthy, 1 armed, 2 storm, 3 inconclusive or away; absent until the first scan ended
	MetricUp                 = "ottla_investigate_up"                           // gauge: 1 if the last attempt reached the cluster
	MetricLastScanTimestamp  = "ottla_investigate_last_scan_timestamp_seconds"  // gauge; of the last full scan that was answered; 0: none yet
	MetricScanDuration       = "ottla_investigate_scan_duration_seconds"        // gauge; of that scan
	MetricScanBytes          = "ottla_investigate_scan_bytes_total"             // counter; read from the network by all scans
	MetricScans              = "ottla_investigate_scans_total"                  // counter by kind (full, counter) and result (answered, failed)
	MetricSourceState        = "ottla_investigate_source_state"                 // gauge by source and state: 1 for the state that it is in
	MetricInitPerProduce     = "ottla_investigate_init_producer_id_per_produce" // gauge; absent while not known; a healthy cluster is near 0
	MetricLeftovers          = "ottla_investigate_leftovers"                    // gauge by kind and basis; absent while not known
	MetricLeftoversPerSecond = "ottla_investigate_leftovers_per_second"         // the same
	MetricRestartUnsafe      = "ottla_investigate_restart_unsafe"               // gauge by version (current, newer)
	labelCluster             = "cluster"
	labelTopic, labelBroker  = "topic", "broker"
)

// DefaultTopics is how many topics have series, unless said otherwise.
const DefaultTopics = 20

// LevelAway is what MetricLevel shows while the cluster does not answer: the same as inconclusive.
const LevelAway = 3

var sourceStates = []evidence.State{evidence.Seen, evidence.Partly, evidence.Denied, evidence.Unsupported, evidence.Failed, evidence.Skipped}

// descs are the descriptions of all series.
type descs struct {
	births, perSecond, newborn, explained, state, plateau, heapMax, untilFull, live, level, up *prometheus.Desc
	lastScan, duration, bytes, scans, source, initPerProduce, leftovers, leftoverRate          *prometheus.Desc
	restartUnsafe                                                                              *prometheus.Desc
}

func newDescs() *descs {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, append([]string{labelCluster}, labels...), nil)
	}
	return &descs{
		births:         d(MetricPIDBirths, "Producer ids handed out since the watch started, excluding its own probes."),
		perSecond:      d(MetricBirthsPerSecond, "Producer ids handed out per second, as last measured by polling the producer id counter or by a full scan. While a leak pauses, this is its mean rate."),
		newborn:        d(MetricNewbornRatio, "Share of new producers among the sampled producers of a topic.", labelTopic),
		explained:      d(MetricExplainedRatio, "Share of the cluster's new producers that write to a topic.", labelTopic),
		state:          d(MetricStateHeapBytes, "Heap that producer entries take on a broker now.", labelBroker),
		plateau:        d(MetricPlateauHeapBytes, "Heap that producer entries will take on a broker if new producers keep their current rate.", labelBroker),
		heapMax:        d(MetricHeapMaxBytes, "Maximum heap size of a broker. With known=\"false\", the size is unknown and 6 GiB is assumed.", labelBroker, "known"),
		untilFull:      d(MetricTimeToOOM, "Seconds until a broker's heap is full in the worst case, or +Inf if it never is.", labelBroker),
		live:           d(MetricLiveEntries, "Producer entries that a broker holds, one for each producer and partition.", labelBroker),
		level:          d(MetricLevel, "Verdict: 0 healthy, 1 armed, 2 storm, 3 inconclusive or not reachable."),
		up:             d(MetricUp, "1 if the cluster responded to the last scan."),
		lastScan:       d(MetricLastScanTimestamp, "Unix time at which the last full scan ended, or 0 before the first one."),
		duration:       d(MetricScanDuration, "How long the last full scan took."),
		bytes:          d(MetricScanBytes, "Bytes that scans have read from the cluster."),
		scans:          d(MetricScans, "Scans by kind (full or counter) and result.", "kind", "result"),
		source:         d(MetricSourceState, "State of each evidence source in the last full scan, given in the state label. The value is 1.", "source", "state"),
		leftovers:      d(MetricLeftovers, "Transactional ids or consumer groups that the coordinators keep.", "kind", "basis"),
		leftoverRate:   d(MetricLeftoversPerSecond, "New transactional ids or consumer groups per second.", "kind", "basis"),
		restartUnsafe:  d(MetricRestartUnsafe, "1 if a broker may not start again after a crash or a restart, now or within a week, with its current version or with a newer one.", "version"),
		initPerProduce: d(MetricInitPerProduce, "InitProducerId requests per Produce request, from the brokers' metrics. Near 0 is healthy; above 0.05, producers are being recreated."),
	}
}

// Metrics is what the watch knows, as a Prometheus collector. It is safe for concurrent use. A gather sees one consistent state.
type Metrics struct {
	descs *descs
	mu    struct {
		sync.Mutex
		state shown
	}
}

// A gauge is a value that may be unknown, and then has no series. The zero value is unknown.
type gauge struct {
	value float64
	known bool
}

// shown is everything that a gather shows.
type shown struct {
	cluster        string
	once           bool // a single scan: there is no count over time
	births         float64
	rate           gauge   // per second
	meanRate       float64 // per second, if a leak comes in bursts; otherwise 0
	initPerProduce gauge
	level          int
	up             bool
	lastScan       time.Time
	duration       time.Duration
	bytes          int64
	scans          [2][2]int64 // full, counter; answered, failed
	brokers        []brokerState
	topics         []topicState
	sources        []evidence.Source
	tallies        []evidence.Tally
	restart        *diagnose.RestartRisk
}

type brokerState struct {
	broker                  int32
	entries                 int64
	bytes, plateau, heapMax float64
	untilFull               time.Duration
	heapKnown               bool
	unsure                  bool // the evidence could not have shown that the heap fills
}

type topicState struct {
	name      string
	newborn   float64
	explained gauge
	idle      int // scans in a row in which it was no suspect
}

func newMetrics(cluster string) *Metrics {
	m := &Metrics{descs: newDescs()}
	m.mu.state = shown{cluster: cluster, level: LevelAway}
	return m
}

// update changes what the next gather shows. Slices in it are replaced, never written into.
func (m *Metrics) update(f func(s *shown)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(&m.mu.state)
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, out) }

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	s := m.mu.state
	m.mu.Unlock()
	send := func(d *prometheus.Desc, t prometheus.ValueType, v float64, labels ...string) {
		labels = append([]string{s.cluster}, labels...)
		for i := range labels { // whoever chose them; the format takes nothing else
			labels[i] = strings.ToValidUTF8(labels[i], "\ufffd")
		}
		out <- prometheus.MustNewConstMetric(d, t, v, labels...)
	}
	d := m.descs
	if !s.once {
		send(d.births, prometheus.CounterValue, s.births)
	}
	if s.rate.known {
		send(d.perSecond, prometheus.GaugeValue, max(s.rate.value, s.meanRate))
	}
	if s.initPerProduce.known {
		send(d.initPerProduce, prometheus.GaugeValue, s.initPerProduce.value)
	}
	if s.scans != [2][2]int64{} { // before, nobody knows: 3 would be an alert at every start
		send(d.level, prometheus.GaugeValue, float64(s.level))
	}
	up := 0.0
	if s.up {
		up = 1
	}
	send(d.up, prometheus.GaugeValue, up)
	last := 0.0
	if !s.lastScan.IsZero() {
		last = float64(s.lastScan.UnixMilli()) / 1000
		send(d.duration, prometheus.GaugeValue, s.duration.Seconds())
		current, newer := 0.0, 0.0
		if s.restart != nil {
			newer = 1
		}
		if s.restart != nil && s.restart.Affected {
			current = 1
		}
		send(d.restartUnsafe, prometheus.GaugeValue, current, "current")
		send(d.restartUnsafe, prometheus.GaugeValue, newer, "newer")
	}
	send(d.lastScan, prometheus.GaugeValue, last)
	send(d.bytes, prometheus.CounterValue, float64(s.bytes))
	for i, kind := range []string{"full", "counter"} {
		for j, result := range []string{"answered", "failed"} {
			send(d.scans, prometheus.CounterValue, float64(s.scans[i][j]), kind, result)
		}
	}
	for _, b := range s.brokers {
		b.collect(d, send)
	}
	for i := range s.tallies {
		collectTally(&s.tallies[i], d, send)
	}
	for _, t := range s.topics {
		send(d.newborn, prometheus.GaugeValue, t.newborn, t.name)
		if t.explained.known {
			send(d.explained, prometheus.GaugeValue, t.explained.value, t.name)
		}
	}
	for i := range s.sources {
		for _, state := range sourceStates {
			v := 0.0
			if s.sources[i].State == state {
				v = 1
			}
			send(d.source, prometheus.GaugeValue, v, s.sources[i].Name, string(state))
		}
	}
}

func (b *brokerState) collect(d *descs, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	id := strconv.Itoa(int(b.broker))
	send(d.state, prometheus.GaugeValue, b.bytes, id)
	send(d.plateau, prometheus.GaugeValue, b.plateau, id)
	send(d.heapMax, prometheus.GaugeValue, b.heapMax, id, strconv.FormatBool(b.heapKnown))
	send(d.live, prometheus.GaugeValue, float64(b.entries), id)
	if b.untilFull < curve.Forever {
		send(d.untilFull, prometheus.GaugeValue, b.untilFull.Seconds(), id)
	} else if !b.unsure {
		send(d.untilFull, prometheus.GaugeValue, math.Inf(1), id)
	}
}

// talliesOf returns the tallies of a scan. For a leak in bursts, they have the verdict's count and mean rate.
func talliesOf(scan *evidence.Scan, v *diagnose.Verdict) []evidence.Tally {
	tallies := slices.Clone(scan.Tallies)
	for _, l := range v.Leftovers {
		if i := slices.IndexFunc(tallies, func(t evidence.Tally) bool { return t.Kind == l.Kind }); i >= 0 && l.Pace.Intermittent() {
			t := &tallies[i]
			t.Count, t.Basis, t.PerSecond, t.RateBasis = l.Count, l.Basis, l.PerSecond, l.RateBasis
		}
	}
	return tallies
}

func collectTally(t *evidence.Tally, d *descs, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	send(d.leftovers, prometheus.GaugeValue, t.Count, string(t.Kind), string(t.Basis))
	if t.Measured() > 0 {
		send(d.leftoverRate, prometheus.GaugeValue, t.PerSecond, string(t.Kind), string(t.RateBasis))
	}
}
