package metrics

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// StoreRequest is a kind of request to a cluster's object store.
type StoreRequest uint8

// The kinds of requests to the object store.
const (
	StoreCreate StoreRequest = iota
	StorePut
	StoreGet
	StoreList
	StoreDelete
	storeRequests
)

// String returns the label value.
func (r StoreRequest) String() string {
	return [...]string{"create", "put", "get", "list", "delete"}[r]
}

// servesFailingMax is how long the object store may keep failing before the broker no longer reports itself as serving.
const servesFailingMax = time.Minute

// Store holds the metrics for requests to a cluster's object store. Providers charge for these requests.
type Store struct {
	Peers  *Peers
	Bucket *Bucket

	assessment *assessmentCollector

	seconds  [storeRequests]prometheus.Observer
	failures [storeRequests]prometheus.Counter
	sent     prometheus.Counter
	received prometheus.Counter
	serves   atomic.Bool
	all      []prometheus.Collector
	counts   [storeRequests]atomic.Int64
	failing  atomic.Int64 // start of the current outage in Unix nanoseconds, or 0
}

// NewStore creates the metrics of an object store. They are separate from Metrics, because only the brokers of a
// cluster export them. Use AddTo to register them.
func NewStore() *Store {
	requests := prometheus.NewHistogramVec(latencyOpts("store", "request_seconds",
		"Duration of a request to the shared store, by kind."), []string{"request"})
	failures := prometheus.NewCounterVec(counterOpts("store", "request_failures_total",
		"Failed requests to the shared store. They are retried."), []string{"request"})
	moved := prometheus.NewCounterVec(counterOpts("store", "bytes_total",
		"Bytes sent to the store, and received from it."), []string{"direction"})
	s := &Store{
		Peers:      newPeers(),
		assessment: newAssessmentCollector(),
		sent:       moved.WithLabelValues("sent"),
		received:   moved.WithLabelValues("received"),
	}
	help := "1 on the controller, unless its store has failed for a minute. 0 on the other brokers, also while they serve partitions. If no broker reports 1, the cluster has no working controller."
	opts := prometheus.GaugeOpts{Namespace: namespace, Subsystem: "cluster", Name: "serves", Help: help}
	serves := prometheus.NewGaugeFunc(opts, func() float64 {
		if s.serves.Load() && s.Failing() < servesFailingMax {
			return 1
		}
		return 0
	})
	p := s.Peers
	s.all = []prometheus.Collector{
		requests, failures, moved, serves, s.assessment, p.calls, p.ContactAge, p.Revision, p.Volumes, p.Unserved,
	}
	s.Bucket = newBucket()
	s.all = append(s.all, s.Bucket.states, s.Bucket.wait)
	for r := range storeRequests {
		s.seconds[r] = requests.WithLabelValues(r.String())
		s.failures[r] = failures.WithLabelValues(r.String())
	}
	return s
}

// SetServes records whether this broker is the controller. At store level 1, that is the only broker that serves.
func (s *Store) SetServes(serves bool) { s.serves.Store(serves) }

// AddTo registers the store's metrics with m.
func (s *Store) AddTo(m *Metrics) { m.registry.MustRegister(s.all...) }

// Requests returns the number of requests of each kind so far.
func (s *Store) Requests() map[string]int64 {
	out := map[string]int64{}
	for r := range storeRequests {
		out[r.String()] = s.counts[r].Load()
	}
	return out
}

// Failures returns the number of failed requests so far.
func (s *Store) Failures() (n int64) {
	for _, c := range s.failures {
		n += count(c)
	}
	return n
}

// SetFailing records when the object store started to fail. The zero time means that it is healthy.
func (s *Store) SetFailing(since time.Time) {
	if since.IsZero() {
		s.failing.Store(0)
	} else {
		s.failing.Store(since.UnixNano())
	}
}

// Failing returns how long the object store has been failing, or 0 if it is healthy.
func (s *Store) Failing() time.Duration {
	if since := s.failing.Load(); since != 0 {
		return time.Since(time.Unix(0, since))
	}
	return 0
}

// Count records the duration, size and outcome of one request.
func (s *Store) Count(r StoreRequest, took time.Duration, sent, received int, succeeded bool) {
	s.counts[r].Add(1)
	s.seconds[r].Observe(took.Seconds())
	s.sent.Add(float64(sent))
	s.received.Add(float64(received))
	if !succeeded {
		s.failures[r].Inc()
	}
}

// CountFailure records a late failure of a request that Count has already recorded as successful.
func (s *Store) CountFailure(r StoreRequest) { s.failures[r].Inc() }
