package collect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/lists"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file decides how long a list may be, and stops requesting lists from a broker that has failed to send one.
// Package lists defines a list.

const (
	// producerHeapBytes is what Kafka 4.4 allocates for each producer that it lists. With the request logger at DEBUG
	// or TRACE, it allocates about ten times as much.
	producerHeapBytes = 115
	// nameHeapBytes is an estimate of the same for a transactional id or a group. It has two more copies of its name.
	nameHeapBytes = producerHeapBytes + 2*listedNameBytes
	// shortList is the number of items that any broker may be asked for. So many producers take 230 kB, or 2.3 MB with
	// the request logger.
	shortList = 2_000
	// unknownHeapBytes is what a list may take of a heap of unknown size: as much as a short list with the logger.
	unknownHeapBytes = 10 * shortList * producerHeapBytes
	// freeHeapShare is the share of a broker's free heap that one list may take.
	freeHeapShare = 0.5

	requestLogger = "kafka.request.logger"
)

// quietLevels are the levels at which the request logger does not convert each response to JSON.
var quietLevels = []string{"INFO", "WARN", "ERROR", "FATAL", "OFF"}

var errListsStopped = errors.New("skipped, because the broker failed to send an earlier list")

// listLimits decides how many items each broker may list in one response. It estimates the heaps and reads the loggers
// only if a list is not short, and then once. It serves one round of one source, on one goroutine.
type listLimits struct {
	step      *step
	itemBytes float64
	// early is set if the scan has not yet measured all that may fill a heap.
	early   bool
	free    map[int32]float64 // nil until it is needed
	loggers map[int32]string  // the results of loggerObstacle
}

func (s *step) listLimits(itemBytes float64) *listLimits {
	return &listLimits{
		step:      s,
		itemBytes: itemBytes,
		loggers:   map[int32]string{},
	}
}

// obstacle returns the reason why a broker must not list so many items in one response, or "" if it may.
func (l *listLimits) obstacle(ctx context.Context, broker int32, items int64) string {
	if items <= shortList || !setup.LikeKafka(l.step.scan.Cluster.Vendor) {
		return ""
	}
	// The brokers are alike and hold the same replicas, so the estimate that was wrong for one is unsafe for all.
	if l.step.anyListsStopped() {
		return "a broker has failed to send a list, and the others may be as short of memory"
	}
	if l.free == nil {
		l.free = l.step.freeHeaps(ctx)
	}
	free, known := l.free[broker]
	needed := float64(items) * l.itemBytes
	switch {
	case !known && needed > unknownHeapBytes:
		return "the heap size is unknown (pass --heap)"
	case known && needed > freeHeapShare*free:
		return "the list could take more than half of the broker's free heap"
	case l.step.o.Given.SomeTopics && needed > unknownHeapBytes:
		return "the free heap is unknown, since the topics that --topic excludes may fill it"
	case l.early && needed > unknownHeapBytes:
		return "the free heap was not yet known"
	}
	if _, read := l.loggers[broker]; !read {
		l.loggers[broker] = l.step.loggerObstacle(ctx, broker)
	}
	return l.loggers[broker]
}

// freeHeaps estimates the free heap of the brokers from the evidence so far. The source metrics runs late, so this
// reads the endpoints too, without recording the result.
func (s *step) freeHeaps(ctx context.Context) map[int32]float64 {
	var sofar evidence.Scan
	s.write(func(scan *evidence.Scan) { sofar = *scan })
	sofar.Ended = s.now().UTC()
	metrics := s.session.step(&source{name: evidence.SourceMetrics})
	if len(sofar.Metrics) == 0 && metrics.deselected() == "" {
		client := s.metricsClient()
		defer client.CloseIdleConnections()
		for _, url := range s.o.MetricsURLs[:min(len(s.o.MetricsURLs), metricsURLsMax)] {
			// The source metrics reports a failure.
			if m, err := metrics.scrape(ctx, client, url, clientlog.NewTally()); err == nil {
				sofar.Metrics = append(sofar.Metrics, m)
			}
		}
	}
	return forecast.FreeHeaps(&sofar)
}

// loggerObstacle returns "" if a broker's request logger is known to be quiet, and otherwise the reason for caution.
func (s *step) loggerObstacle(ctx context.Context, broker int32) string {
	const unreadable = "the level of " + requestLogger + " could not be read"
	keys := []string{requestLogger}
	req := kmsg.NewPtrDescribeConfigsRequest()
	loggers := resource(kmsg.ConfigResourceTypeBrokerLogger, strconv.Itoa(int(broker)), keys)
	req.Resources = append(req.Resources, loggers)
	resp, err := req.RequestWith(ctx, s.at(broker, configValueBytes))
	if err != nil || len(resp.Resources) != 1 {
		return unreadable
	}
	r := &resp.Resources[0]
	if r.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		s.lacks("DESCRIBE_CONFIGS on Cluster")
	}
	switch level := configValues(r.Configs, keys)[requestLogger].Value; {
	case r.ErrorCode != 0:
		return unreadable
	case slices.Contains(quietLevels, level):
		return ""
	case level == "DEBUG", level == "TRACE", level == "ALL":
		return requestLogger + " is at " + level + ", which multiplies the heap that a list takes"
	}
	return unreadable
}

// isList reports whether the response to a request can grow with a leak. That of a check for permission cannot: it
// describes one name, which does not exist.
func isList(req kmsg.Request) bool {
	probe := []string{ClientID}
	switch r := req.(type) {
	case *kmsg.DescribeGroupsRequest:
		return !slices.Equal(r.Groups, probe)
	case *kmsg.DescribeTransactionsRequest:
		return !slices.Equal(r.TransactionalIDs, probe)
	}
	return lists.Is(req)
}

// requestList sends a request for a list, and never repeats it.
func (s *session) requestList(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	to := s.client.Broker(int(broker))
	if s.failedBefore(broker) {
		// The client may not yet have discarded the failed connection. A harmless request takes the error instead.
		probe := kmsg.NewPtrMetadataRequest()
		probe.Topics = []kmsg.MetadataRequestTopic{}
		_, _ = to.Request(ctx, probe)
	}
	return to.Request(ctx, req)
}

// stopLists records that a broker has failed to send a list, unless failure is nil.
func (s *session) stopLists(broker int32, req kmsg.Request, failure error) {
	if failure == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokers[broker].noLists = true
	for i := range s.scan.Brokers {
		if b := &s.scan.Brokers[i]; b.ID == broker {
			b.ListFailure = kmsg.NameForKey(req.Key()) + ": " + plain(failure)
			s.listFailures = append(s.listFailures, fmt.Sprintf("broker %d may be short of memory (%s), so the scan requested no more lists of producers, transactions or groups from it", broker, b.ListFailure))
		}
	}
}

// listsStopped reports whether a broker has failed to send a list.
func (s *session) listsStopped(broker int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.brokers[broker]
	return m != nil && m.noLists
}

// anyListsStopped reports whether any broker has failed to send a list.
func (s *session) anyListsStopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.brokers {
		if m.noLists {
			return true
		}
	}
	return false
}

// reportListFailures adds the failures since the last call to this source's line in the ledger.
func (s *step) reportListFailures() {
	s.session.mu.Lock()
	failures := s.listFailures
	s.listFailures = nil
	s.session.mu.Unlock()
	for _, text := range failures {
		s.leftOut(text)
	}
}
