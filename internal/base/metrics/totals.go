package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Totals is a snapshot of the counters that the broker also reports over the Kafka protocol.
type Totals struct {
	ReceivedBytes, SentBytes, Requests, LoginsRefused, AccessRefused int64
}

// Totals returns the current values of the counters.
func (m *Metrics) Totals() Totals {
	t := Totals{
		ReceivedBytes: count(m.Server.BytesIn),
		SentBytes:     count(m.Server.BytesOut),
		AccessRefused: count(m.Access.Refused),
	}
	t.Requests = count(m.Server.other.Requests)
	for _, a := range m.Server.apis {
		t.Requests += count(a.Requests)
	}
	for _, outcomes := range m.Logins.by {
		t.LoginsRefused += count(outcomes.failed)
	}
	return t
}

// Count returns the number of requests so far.
func (a *API) Count() int64 { return count(a.Requests) }

// Commits returns the number and the total duration of the group commits so far.
func (l *Log) Commits() (n int64, took time.Duration) {
	var m dto.Metric
	_ = l.FsyncSeconds.Write(&m) // never fails for a histogram without exemplars
	h := m.GetHistogram()
	return int64(h.GetSampleCount()), time.Duration(h.GetSampleSum() * float64(time.Second))
}

func count(c prometheus.Counter) int64 {
	var m dto.Metric
	if c == nil || c.Write(&m) != nil {
		return 0
	}
	return int64(m.GetCounter().GetValue())
}
