package metrics

import (
	"container/list"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// deletedTopicsMax is how many topics have series of what they lost: those that lost something last. Clients name topics, and can make
// and delete them for ever.
const deletedTopicsMax = 1000

// DeleteReason says why records were deleted; the names are the label values.
type DeleteReason uint8

// The reasons.
const (
	DeletedByTime         DeleteReason = iota // older than retention.ms
	DeletedOldWhenWritten                     // far older than retention.ms when they were written
	DeletedBySize                             // the log was larger than retention.bytes
	DeletedByRequest                          // a client moved the log start
	DeletedWithTopic                          // or its partition
	DeletedByCompaction                       // superseded
	deleteReasons
)

var deleteReasonNames = [deleteReasons]string{
	"retention_time", "old_when_written", "retention_size", "delete_records", "topic_deletion", "compaction",
}

// String gives the label value.
func (r DeleteReason) String() string { return deleteReasonNames[r] }

// Deleted counts the bytes that topics lost for good.
type Deleted struct {
	bytes *prometheus.CounterVec
	mu    struct {
		sync.Mutex
		byTopic map[string]*list.Element
		topics  list.List // of names, the last to lose something in front
	}
}

func newDeleted(reg prometheus.Registerer) *Deleted {
	d := &Deleted{bytes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "ottla_log_deleted_bytes_total",
		Help: "Bytes of deleted records, for the 1000 topics with the most recent deletions."}, []string{"topic", "reason"})}
	d.mu.byTopic = map[string]*list.Element{}
	reg.MustRegister(d.bytes)
	return d
}

// Add counts what a partition lost. It is named as its directory is, TOPIC-NUMBER.
func (d *Deleted) Add(partition string, reason DeleteReason, bytes int64) {
	if bytes <= 0 {
		return
	}
	topic := partition[:max(strings.LastIndexByte(partition, '-'), 0)]
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.mu.byTopic[topic]; e != nil {
		d.mu.topics.MoveToFront(e)
	} else {
		d.mu.byTopic[topic] = d.mu.topics.PushFront(topic)
	}
	d.bytes.WithLabelValues(topic, reason.String()).Add(float64(bytes))
	if len(d.mu.byTopic) <= deletedTopicsMax {
		return
	}
	oldest := d.mu.topics.Remove(d.mu.topics.Back()).(string)
	delete(d.mu.byTopic, oldest)
	for _, name := range deleteReasonNames {
		d.bytes.DeleteLabelValues(oldest, name)
	}
}
