package collect

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

// loggerAt makes the brokers report a level of the request logger. With an empty level, they deny the request.
func loggerAt(c *kfake.Cluster, level string) {
	c.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceType != kmsg.ConfigResourceTypeBrokerLogger {
			return nil, nil, false
		}
		r := kmsg.NewDescribeConfigsResponseResource()
		r.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: "kafka.request.logger", Value: &level}}
		if level == "" {
			r.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		}
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = append(resp.Resources, r)
		return resp, nil, true
	})
}

func TestListsFitTheBroker(t *testing.T) {
	const mib = 1 << 20
	for _, tc := range []struct {
		name   string
		vendor evidence.Vendor
		heap   int64
		logger string
		want   []int64 // the most producers of each request
		why    string
	}{
		{"large heap", evidence.VendorKafka, 2048 * mib, "WARN", []int64{240_000, 18_000}, ""},
		{"full heap", evidence.VendorKafka, 256 * mib, "WARN", []int64{1_500, 1_500}, "2 partitions were skipped, because the list could take more than half"},
		{"unknown heap", evidence.VendorKafka, 0, "INFO", []int64{18_000}, "1 partitions were skipped, because the heap size is unknown"},
		{"debug", evidence.VendorKafka, 2048 * mib, "DEBUG", []int64{1_500, 1_500}, "kafka.request.logger is at DEBUG"},
		{"trace", evidence.VendorAutoMQ, 2048 * mib, "TRACE", []int64{1_500, 1_500}, "kafka.request.logger is at TRACE"},
		{"denied", evidence.VendorUnknown, 2048 * mib, "", []int64{1_500, 1_500}, "kafka.request.logger could not be read"},
		{"Ottla", evidence.VendorOttla, 0, "", []int64{240_000, 18_000}, ""},
		{"Redpanda", evidence.VendorRedpanda, 0, "", []int64{240_000, 18_000}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(4, "leak"))
			loggerAt(c, tc.logger)
			o := quick(c)
			o.Given.HeapBytes = tc.heap
			s := firstSources(t, o)
			s.scan.Cluster.Vendor = tc.vendor
			for i := range s.scan.Partitions {
				if p := &s.scan.Partitions[i]; p.Topic == "leak" {
					p.Since, p.End = 0, []int64{240_000, 15_000, 1_500, 1_500}[p.Index]
				}
			}
			sets := s.step(&sourceSets)
			limits := sets.listLimits(producerHeapBytes)
			var got []int64
			for _, work := range sets.setRequests(t.Context(), sets.setsWanted(t.Context(), limits), limits) {
				var sum int64
				for _, p := range work.parts {
					sum += p.End
				}
				got = append(got, sum)
			}
			why := strings.Join(sets.mu.cut, "; ")
			if !slices.Equal(got, tc.want) || !strings.Contains(why, tc.why) || (why == "") != (tc.why == "") {
				t.Errorf("got %v, %q; want %v, %q", got, why, tc.want, tc.why)
			}
		})
	}
}

func TestLongestList(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1))
	loggerAt(c, "WARN")
	s := firstSources(t, quick(c))
	s.scan.Cluster.Vendor = evidence.VendorKafka
	for _, tc := range []struct {
		itemBytes float64
		free      map[int32]float64
		early     bool
		want      int64
	}{
		{producerHeapBytes, map[int32]float64{0: 23_000_000}, false, 100_000},
		{producerHeapBytes, map[int32]float64{0: 0}, false, 2_000},
		{producerHeapBytes, map[int32]float64{}, false, 20_000},
		{nameHeapBytes, map[int32]float64{0: 6_300_000}, false, 10_000},
		{nameHeapBytes, map[int32]float64{0: 6_300_000}, true, 7_301},
		{nameHeapBytes, map[int32]float64{}, false, 7_301},
	} {
		l := s.step(&sourceSets).listLimits(tc.itemBytes)
		l.free, l.early = tc.free, tc.early
		if at, above := l.obstacle(t.Context(), 0, tc.want), l.obstacle(t.Context(), 0, tc.want+1); at != "" || above == "" {
			t.Errorf("%+v: at the limit %q, above it %q", tc, at, above)
		}
	}
}

func TestFailedListEndsAllLists(t *testing.T) {
	for _, failure := range []string{"UNKNOWN_SERVER_ERROR", "closed", noAnswer} {
		t.Run(failure, func(t *testing.T) {
			c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
			write(t, c, "leak", 0, leak(100, 50, time.Now().UnixMilli()-60_000, 1000)...)
			var lists atomic.Int32
			c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
				c.KeepControl()
				if !isList(req) {
					return nil, nil, false
				}
				lists.Add(1)
				resp, is := req.ResponseKind().(*kmsg.DescribeProducersResponse)
				switch {
				case !is || failure == "closed":
					return nil, errors.New("out of memory"), true
				case failure == noAnswer:
					return nil, nil, true
				}
				failed := []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: kerr.UnknownServerError.Code}}
				resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "leak", Partitions: failed}}
				return resp, nil, true
			})
			s := firstSources(t, quick(c))
			if failure == noAnswer {
				s.o.Timeout = time.Second
			}
			sets := s.step(&sourceSets)
			sets.runRound(t.Context(), 0)
			s.o.Timeout = time.Minute
			line, recorded := sets.ledger(), s.scan.Brokers[0].ListFailure
			if line.State != evidence.Failed || !strings.Contains(line.Why, "broker 0 may be short of memory ("+recorded+")") || !strings.Contains(recorded, failure) {
				t.Errorf("recorded %q, reported %+v", recorded, line)
			}
			for _, req := range []kmsg.Request{kmsg.NewPtrDescribeProducersRequest(), kmsg.NewPtrListGroupsRequest(), kmsg.NewPtrListTransactionsRequest()} {
				if _, err := s.ask(t.Context(), 0, req, 0); !errors.Is(err, errListsStopped) {
					t.Errorf("%T: %v", req, err)
				}
			}
			if n := lists.Load(); n != 1 {
				t.Errorf("the broker got %d requests for lists, want 1", n)
			}
			if err := s.mayAsk(0, kmsg.ListOffsets.Int16()); err != nil {
				t.Errorf("other requests have stopped too: %v", err)
			}
		})
	}
}

func TestBrokersThatFailedEarlierGetNoList(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
	now := time.Now().UnixMilli()
	write(t, c, "leak", 0, leak(100, 50, now-60_000, 1000)...)
	asked := describe(c, now)
	o := quick(c)
	o.NoLists = []int32{0}
	line := wantState(t, mustScan(t, o), evidence.SourceSets, evidence.Failed)
	if len(asked()) != 0 || !strings.Contains(line.Why, "failed to send an earlier list") {
		t.Errorf("requested %v; %+v", asked(), line)
	}
}

func TestExcludedTopicsMayFillTheHeap(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
	loggerAt(c, "WARN")
	o := quick(c)
	o.Given.HeapBytes, o.Topics = 2<<30, []string{"leak"}
	s := firstSources(t, o)
	s.scan.Cluster.Vendor = evidence.VendorKafka
	l := s.step(&sourceSets).listLimits(producerHeapBytes)
	at, above := l.obstacle(t.Context(), 0, 20_000), l.obstacle(t.Context(), 0, 20_001)
	if at != "" || !strings.Contains(above, "--topic") {
		t.Errorf("at the limit %q, above it %q", at, above)
	}
}

func TestOneBrokerDiffers(t *testing.T) {
	for _, differs := range []string{"full", "logger"} {
		c := fake(t, kfake.NumBrokers(3))
		loggerAt(c, "WARN")
		s := firstSources(t, quick(c))
		s.scan.Cluster.Vendor = evidence.VendorKafka
		sets := s.step(&sourceSets)
		l := sets.listLimits(producerHeapBytes)
		l.free = map[int32]float64{0: 1 << 30, 1: 1 << 30, 2: 1 << 30}
		if differs == "full" {
			l.free[1] = 1 << 20
		} else {
			l.loggers[1] = "at DEBUG"
		}
		p := &evidence.Partition{Topic: "leak", End: 100_000, Replicas: []int32{0, 1, 2}}
		if broker, why := sets.replicaToAsk(t.Context(), p, l); broker != 2 || why != "" {
			t.Errorf("%s: broker %d, %q", differs, broker, why)
		}
		p.Leader, p.Replicas = 1, []int32{1}
		if _, why := sets.replicaToAsk(t.Context(), p, l); why == "" {
			t.Errorf("%s: the only replica is asked", differs)
		}
	}
}

// A list that has ended one broker must not end the others too, in this scan or in the next one of `watch`.
func TestFailedListSparesTheOtherBrokers(t *testing.T) {
	for want, earlier := range [][]int32{{1}, nil} {
		c := fake(t, kfake.NumBrokers(3), kfake.SeedTopics(6, "leak"))
		loggerAt(c, "WARN")
		var lists atomic.Int32
		c.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			if len(req.(*kmsg.DescribeProducersRequest).Topics) == 0 {
				return nil, nil, false
			}
			lists.Add(1)
			return nil, errors.New("out of memory"), true
		})
		o := quick(c)
		o.Given.HeapBytes, o.NoLists = 8<<30, earlier
		s := firstSources(t, o)
		s.scan.Cluster.Vendor = evidence.VendorKafka
		for i := range s.scan.Partitions {
			p := &s.scan.Partitions[i]
			p.Since, p.End, p.Leader = 0, 100_000, p.Index%3
			p.Replicas = []int32{p.Leader}
		}
		sets := s.step(&sourceSets)
		sets.runRound(t.Context(), 0)
		why := strings.Join(sets.mu.cut, "; ")
		if int(lists.Load()) != want || !strings.Contains(why, "the others may be as short of memory") {
			t.Errorf("after %v: %d lists, want %d; %s", earlier, lists.Load(), want, why)
		}
	}
}

func TestFailedDescriptionEndsAllLists(t *testing.T) {
	for req, ends := range map[kmsg.Request]bool{
		&kmsg.DescribeGroupsRequest{Groups: []string{"a"}}:                      true,
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"a"}}:               true,
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"a"}}:      true,
		&kmsg.DescribeGroupsRequest{Groups: []string{ClientID}}:                 false,
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{ClientID}}: false,
	} {
		c := fake(t, kfake.NumBrokers(1))
		s := firstSources(t, quick(c))
		var requests atomic.Int32
		c.ControlKey(req.Key(), func(kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			requests.Add(1)
			return nil, errors.New("out of memory"), true
		})
		_, err := s.ask(t.Context(), 0, req, 0)
		if err == nil || s.listsStopped(0) != ends || requests.Load() != 1 {
			t.Errorf("%+v: %d requests, stopped %t, error %v", req, requests.Load(), s.listsStopped(0), err)
		}
	}
}

func TestGroupsAreCountedWithoutAList(t *testing.T) {
	c := newCoordinators(t)
	o := quick(c.Cluster)
	if counts, err := CountGroups(t.Context(), o); err == nil {
		t.Errorf("no record was read, but the counts are %v", counts)
	}
	c.add(numbered("job-", 0, 600), false)
	counts, err := CountGroups(t.Context(), o)
	if err != nil || counts[0] != len(c.names[0]) || counts[1] != len(c.names[1]) || c.lists > 0 {
		t.Errorf("got %v, %v, after %d lists", counts, err, c.lists)
	}
}
