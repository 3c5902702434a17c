package metrics

import (
	"iter"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// otherNames is the label value for the sum of the topics or groups that have no series. It is not a valid topic name.
const otherNames = "(other)"

// HideTopicNames makes the series of deletions and of copies add up all topics. It must be called before they are used.
func (m *Metrics) HideTopicNames() {
	m.Log.Deleted.unnamed = true
	m.Migration.seriesMax = 0
}

// Traffic is an amount of appended and fetched data.
type Traffic struct {
	BytesIn, RecordsIn, BytesOut, RecordsOut int64
}

// Add adds other to t.
func (t *Traffic) Add(other Traffic) {
	t.BytesIn += other.BytesIn
	t.RecordsIn += other.RecordsIn
	t.BytesOut += other.BytesOut
	t.RecordsOut += other.RecordsOut
}

// TopicSample describes the partitions of a topic in one home.
type TopicSample struct {
	Name      string
	Traffic   Traffic // since the previous sample of these partitions
	SizeBytes int64
	Unloaded  bool // SizeBytes lacks a partition
}

// topicValues are the values of the series with one label value.
type topicValues struct {
	name      string
	total     Traffic
	sizeBytes int64
	hasSize   bool
}

// Topics exports the traffic and the size of a bounded number of topics, and the sum of the others.
//
// Each sample's traffic goes either to its topic or to that sum. So a topic's counters grow only while they are
// exported, and by no more than the traffic since the last scrape. They belong to the process, and outlive a home.
type Topics struct {
	bytesIn, recordsIn, bytesOut, recordsOut, size *prometheus.Desc
	omitted                                        prometheus.Gauge

	mu struct {
		sync.Mutex
		ranking  topicRanking
		other    Traffic
		hasOther bool          // a topic has been omitted at some time
		exported []topicValues // replaced, never modified
	}
}

func newTopics(r prometheus.Registerer, omitted prometheus.Gauge) *Topics {
	describe := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "topic", name), help, []string{"topic"}, nil)
	}
	t := &Topics{
		bytesIn:    describe("bytes_in_total", "Bytes of appended batches, as stored. Duplicates do not count."),
		recordsIn:  describe("records_in_total", "Appended records, without duplicates and transaction markers."),
		bytesOut:   describe("bytes_out_total", "Bytes of the batches in responses to Fetch and ShareFetch."),
		recordsOut: describe("records_out_total", "Offsets that those responses cover, including markers and gaps."),
		size:       describe("size_bytes", "Size of the segments, also if they are only in the object store."),
		omitted:    omitted,
	}
	r.MustRegister(t)
	return t
}

// Update counts the samples of all open homes, and selects at most limit topics for export. exists reports whether a
// topic without a sample is on another broker, rather than deleted.
func (t *Topics) Update(now time.Time, limit int, samples iter.Seq[TopicSample], exists func(topic string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.mu.ranking.observe(now, samples, exists)
	shown, hidden := t.mu.ranking.choose(all, limit)
	exported := make([]topicValues, 0, len(shown)+1)
	for _, x := range shown {
		x.total.Add(x.fresh)
		exported = append(exported, topicValues{x.name, x.total, x.sizeBytes, x.local && !x.unloaded})
	}
	other := topicValues{name: otherNames, hasSize: true}
	omitted := 0
	for _, x := range hidden {
		if x.local {
			omitted++
			t.mu.other.Add(x.fresh)
			other.sizeBytes += x.sizeBytes
			other.hasSize = other.hasSize && !x.unloaded
		}
	}
	t.mu.hasOther = t.mu.hasOther || omitted > 0
	if t.mu.hasOther {
		other.total = t.mu.other
		exported = append(exported, other)
	}
	t.mu.exported = exported
	t.omitted.Set(float64(omitted))
}

// Describe implements prometheus.Collector.
func (t *Topics) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{t.bytesIn, t.recordsIn, t.bytesOut, t.recordsOut, t.size} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (t *Topics) Collect(to chan<- prometheus.Metric) {
	t.mu.Lock()
	exported := t.mu.exported
	t.mu.Unlock()
	topicLabel := new("topic")
	for i := range exported {
		x := &exported[i]
		labels := []*dto.LabelPair{{Name: topicLabel, Value: &x.name}}
		count := func(desc *prometheus.Desc, n int64) {
			to <- &labelled{desc: desc, labels: labels, value: float64(n), counter: true}
		}
		count(t.bytesIn, x.total.BytesIn)
		count(t.recordsIn, x.total.RecordsIn)
		count(t.bytesOut, x.total.BytesOut)
		count(t.recordsOut, x.total.RecordsOut)
		if x.hasSize {
			to <- &labelled{desc: t.size, labels: labels, value: float64(x.sizeBytes)}
		}
	}
}
