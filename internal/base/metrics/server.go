package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Server counts what the network layer does.
type Server struct {
	ConnectionsCurrent  prometheus.Gauge
	ConnectionsAccepted prometheus.Counter
	// The limits in effect, and the connections of the address that is closest to its limit.
	ConnectionsLimit, ConnectionsPerIPLimit, ConnectionsOfBusiestIP prometheus.Gauge
	// ConnectionsRejected counts connections closed at once, by the limit they hit.
	ConnectionsRejectedTotal, ConnectionsRejectedPerIP prometheus.Counter
	// ConnectionsClosed counts ends of connections by reason; the reasons are the CloseReason constants.
	closed [closeReasons]prometheus.Counter

	BytesIn, BytesOut prometheus.Counter
	InFlightBytes     prometheus.Gauge
	Panics            prometheus.Counter
	AcceptErrors      prometheus.Counter

	requests, failed *prometheus.CounterVec
	seconds          *prometheus.HistogramVec
	apis             map[int16]*API // by key; read-only once the server runs
	other            *API
}

// API counts the requests of one Kafka API.
type API struct {
	Name     string // the label value, also used in the log
	Requests prometheus.Counter
	Errors   prometheus.Counter         // requests that ended without their answer
	seconds  func() prometheus.Observer // creates the series at its first call
}

// CloseReason says why a connection ended; the names are the label values.
type CloseReason uint8

// The reasons, one series each.
const (
	CloseByClient CloseReason = iota
	CloseIdle
	CloseBadFrame
	CloseSlowRequest
	CloseSlowReader
	CloseHandler
	ClosePanic
	CloseShutdown
	CloseNetwork
	CloseHandshake // of TLS
	CloseLogin     // more than is allowed before a login
	CloseExpired   // the login has ended, and there was no other
	closeReasons
)

var closeReasonNames = [closeReasons]string{
	"client", "idle", "bad_frame", "slow_request", "slow_reader", "handler", "panic", "shutdown", "network", "tls_handshake", "login", "login_expired",
}

// String gives the label value.
func (r CloseReason) String() string { return closeReasonNames[r] }

// Observe counts one answered request.
func (a *API) Observe(d time.Duration) {
	a.Requests.Inc()
	a.seconds().Observe(d.Seconds())
}

// Closed counts the end of a connection.
func (s *Server) Closed(r CloseReason) { s.closed[r].Inc() }

// AddAPI gives an API its own series. Its histogram appears with the first request, unless eager is set. AddAPI must
// not be called concurrently with other methods.
func (s *Server) AddAPI(key int16, name string, eager bool) { s.apis[key] = s.newAPI(name, eager) }

// API returns the counters of an API key. All unknown keys share one set, so that a client cannot create series.
func (s *Server) API(key int16) *API {
	if a := s.apis[key]; a != nil {
		return a
	}
	return s.other
}

func (s *Server) newAPI(name string, eager bool) *API {
	a := &API{
		Name:     name,
		Requests: s.requests.WithLabelValues(name),
		Errors:   s.failed.WithLabelValues(name),
		seconds:  sync.OnceValue(func() prometheus.Observer { return s.seconds.WithLabelValues(name) }),
	}
	if eager {
		a.seconds()
	}
	return a
}

// UnpublishedServer returns counters that no registry exports.
func UnpublishedServer() *Server { return newServer(promauto.With(nil)) }

func newServer(f promauto.Factory) *Server {
	const s = "server"
	rejected := f.NewCounterVec(counterOpts(s, "connections_rejected_total", "Connections above max.connections (total) or max.connections.per.ip (per_ip)."), []string{"limit"})
	closed := f.NewCounterVec(counterOpts(s, "connections_closed_total", "Connections closed."), []string{"reason"})
	m := &Server{
		ConnectionsCurrent:       f.NewGauge(gaugeOpts(s, "connections", "Open connections.")),
		ConnectionsAccepted:      f.NewCounter(counterOpts(s, "connections_accepted_total", "Connections accepted.")),
		ConnectionsRejectedTotal: rejected.WithLabelValues("total"),
		ConnectionsRejectedPerIP: rejected.WithLabelValues("per_ip"),
		BytesIn:                  f.NewCounter(counterOpts(s, "received_bytes_total", "Bytes of requests.")),
		BytesOut:                 f.NewCounter(counterOpts(s, "sent_bytes_total", "Bytes of responses.")),
		InFlightBytes:            f.NewGauge(gaugeOpts(s, "in_flight_bytes", "Bytes of requests over 4 KiB being read or handled.")),
		Panics:                   f.NewCounter(counterOpts(s, "panics_total", "Panics in requests and TLS handshakes. Each is a bug.")),
		AcceptErrors:             f.NewCounter(counterOpts(s, "accept_errors_total", "Failed attempts to accept.")),
	}
	m.ConnectionsLimit = f.NewGauge(gaugeOpts(s, "connections_limit",
		"The limit on connections: max.connections, or less if the limit on open files is low."))
	m.ConnectionsPerIPLimit = f.NewGauge(gaugeOpts(s, "connections_per_ip_limit", "max.connections.per.ip."))
	m.ConnectionsOfBusiestIP = f.NewGauge(gaugeOpts(s, "connections_of_busiest_ip",
		"Open connections of the address that has the most."))
	for r := range closeReasons {
		m.closed[r] = closed.WithLabelValues(r.String())
	}
	m.requests = f.NewCounterVec(counterOpts("", "requests_total", "Requests completed."), []string{"api"})
	m.failed = f.NewCounterVec(counterOpts("", "request_errors_total", "Requests that failed without any response."), []string{"api"})
	m.seconds = f.NewHistogramVec(latencyOpts("", "request_seconds", "Time from a request's last byte to its written response."), []string{"api"})
	m.apis, m.other = map[int16]*API{}, m.newAPI("other", true)
	return m
}
