package metrics

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Server counts what the network layer does.
type Server struct {
	ConnectionsCurrent  prometheus.Gauge
	ConnectionsAccepted prometheus.Counter
	// ConnectionsRejected counts connections closed at once, by the limit they hit.
	ConnectionsRejectedTotal, ConnectionsRejectedPerIP prometheus.Counter
	// ConnectionsClosed counts ends of connections by reason; the reasons are the CloseReason constants.
	closed [closeReasons]prometheus.Counter

	BytesIn, BytesOut prometheus.Counter
	InFlightBytes     prometheus.Gauge
	Panics            prometheus.Counter
	AcceptErrors      prometheus.Counter

	api [apiSlots]API
}

// API counts the requests of one Kafka API.
type API struct {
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

// API gives the counters of an API key; keys outside Kafka's table share one slot, so a client that
// invents keys cannot make series.
func (s *Server) API(key int16) *API { return &s.api[apiSlot(key)] }

// APIName is the label value of an API key, and what the log calls it.
func APIName(key int16) string { return apiName(apiSlot(key)) }

func apiSlot(key int16) int {
	if key < 0 || int(key) >= len(apiNames) || apiNames[key] == "" {
		return apiOther
	}
	return int(key)
}

func newServer(f promauto.Factory) *Server {
	const s = "server"
	rejected := f.NewCounterVec(counterOpts(s, "connections_rejected_total", "Connections rejected because of max.connections (total) or max.connections.per.ip (per_ip)."), []string{"limit"})
	closed := f.NewCounterVec(counterOpts(s, "connections_closed_total", "Connections closed, by reason."), []string{"reason"})
	m := &Server{
		ConnectionsCurrent:       f.NewGauge(gaugeOpts(s, "connections", "Open connections.")),
		ConnectionsAccepted:      f.NewCounter(counterOpts(s, "connections_accepted_total", "Connections accepted.")),
		ConnectionsRejectedTotal: rejected.WithLabelValues("total"),
		ConnectionsRejectedPerIP: rejected.WithLabelValues("per_ip"),
		BytesIn:                  f.NewCounter(counterOpts(s, "received_bytes_total", "Bytes of requests received.")),
		BytesOut:                 f.NewCounter(counterOpts(s, "sent_bytes_total", "Bytes of responses sent.")),
		InFlightBytes:            f.NewGauge(gaugeOpts(s, "in_flight_bytes", "Bytes of requests being read or handled, excluding requests of up to 4 KiB.")),
		Panics:                   f.NewCounter(counterOpts(s, "panics_total", "Panics caught in request handlers and TLS handshakes. Each is a bug.")),
		AcceptErrors:             f.NewCounter(counterOpts(s, "accept_errors_total", "Failed attempts to accept a connection.")),
	}
	for r := range closeReasons {
		m.closed[r] = closed.WithLabelValues(r.String())
	}
	requests := f.NewCounterVec(counterOpts("", "requests_total", "Requests completed, by API."), []string{"api"})
	failed := f.NewCounterVec(counterOpts("", "request_errors_total", "Requests that failed without a response, by API. Responses with an error code are not included."), []string{"api"})
	seconds := f.NewHistogramVec(latencyOpts("", "request_seconds", "Time from the last byte of a request until its response is written, by API."), []string{"api"})
	for slot := range m.api {
		name := apiName(slot)
		if name == "" {
			continue
		}
		m.api[slot] = API{
			Requests: requests.WithLabelValues(name),
			Errors:   failed.WithLabelValues(name),
			seconds:  sync.OnceValue(func() prometheus.Observer { return seconds.WithLabelValues(name) }),
		}
		if slot == apiOther || slices.Contains(histogramFromStart, slot) {
			m.api[slot].seconds()
		}
	}
	return m
}

// apiOther is the slot of every key that the table does not name.
const (
	apiOther = len(apiNames)
	apiSlots = apiOther + 1
)

func apiName(slot int) string {
	if slot == apiOther {
		return "other"
	}
	return apiNames[slot]
}

// histogramFromStart are the APIs whose histogram is exported before their first request, as is that of "other".
// Queries rely on these. A histogram has 15 series, and most brokers never see most of the remaining APIs.
var histogramFromStart = []int{0, 1, 2, 3, 8, 9, 10, 18, 19, 20, 21, 22, 23, 32, 33, 35, 37, 44, 60, 61, 74, 75}

// apiNames are the APIs that the broker serves, at the index of their key.
var apiNames = [...]string{
	0:  "Produce",
	1:  "Fetch",
	2:  "ListOffsets",
	3:  "Metadata",
	8:  "OffsetCommit",
	9:  "OffsetFetch",
	10: "FindCoordinator",
	11: "JoinGroup",
	12: "Heartbeat",
	13: "LeaveGroup",
	14: "SyncGroup",
	15: "DescribeGroups",
	16: "ListGroups",
	17: "SaslHandshake",
	18: "ApiVersions",
	19: "CreateTopics",
	20: "DeleteTopics",
	21: "DeleteRecords",
	22: "InitProducerId",
	23: "OffsetForLeaderEpoch",
	24: "AddPartitionsToTxn",
	25: "AddOffsetsToTxn",
	26: "EndTxn",
	27: "WriteTxnMarkers",
	28: "TxnOffsetCommit",
	29: "DescribeAcls",
	30: "CreateAcls",
	31: "DeleteAcls",
	32: "DescribeConfigs",
	33: "AlterConfigs",
	34: "AlterReplicaLogDirs",
	35: "DescribeLogDirs",
	36: "SaslAuthenticate",
	37: "CreatePartitions",
	38: "CreateDelegationToken",
	39: "RenewDelegationToken",
	40: "ExpireDelegationToken",
	41: "DescribeDelegationToken",
	42: "DeleteGroups",
	43: "ElectLeaders",
	44: "IncrementalAlterConfigs",
	45: "AlterPartitionReassignments",
	46: "ListPartitionReassignments",
	47: "OffsetDelete",
	48: "DescribeClientQuotas",
	49: "AlterClientQuotas",
	50: "DescribeUserScramCredentials",
	51: "AlterUserScramCredentials",
	55: "DescribeQuorum",
	57: "UpdateFeatures",
	60: "DescribeCluster",
	61: "DescribeProducers",
	65: "DescribeTransactions",
	66: "ListTransactions",
	68: "ConsumerGroupHeartbeat",
	69: "ConsumerGroupDescribe",
	71: "GetTelemetrySubscriptions",
	72: "PushTelemetry",
	74: "ListConfigResources",
	75: "DescribeTopicPartitions",
}
