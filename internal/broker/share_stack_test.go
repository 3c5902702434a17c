package broker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/share"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// shareDefaults has Kafka's defaults.
var shareDefaults = share.Config{LockDuration: 30 * time.Second, DeliveriesMax: 5, LocksMax: 2000, Renew: true}

func newQueues(cat *catalog.Catalog, store *coldstate.Store, m *metrics.Metrics, memoryBytes int64) *sharestate.Manager {
	return sharestate.New(sharestate.Options{
		Store: store, MemoryBytes: memoryBytes, Metrics: m.Share, Logger: slog.New(slog.DiscardHandler), OnOffline: func(error) {},
		Config: func(string) share.Config { return shareDefaults },
		Partitions: func(id [16]byte) (data, state []*partition.Partition) {
			if t, found := cat.StateTopic(id); found {
				state = t.Partitions
			}
			if t, found := cat.TopicByID(id); found {
				data = t.Partitions
			}
			return data, state
		},
	})
}

// initQueue gives a group a start offset on each partition of a topic, as its coordinator would.
func (s *stack) initQueue(group string, t *catalog.Topic, start int64) {
	s.tb.Helper()
	change := &share.Change{Group: []byte(group), Topic: t.ID}
	for i := range int32(t.PartitionCount()) {
		change.Partitions = append(change.Partitions, share.Start{Partition: i, Offset: start})
	}
	err := s.catalog.EnableShareGroups([][16]byte{t.ID})
	if err == nil {
		err = s.b.home.Queues.Apply(s.tb.Context(), change)
	}
	if err != nil {
		s.tb.Fatal(err)
	}
}

// enqueue appends one batch.
func (s *stack) enqueue(t *catalog.Topic, index int32, records, valueBytes int) {
	s.tb.Helper()
	if p := s.produce(t, index, build(s.tb, plain(records), batch.CodecNone, strings.Repeat("v", valueBytes))); p.ErrorCode != codeNone {
		s.tb.Fatalf("produce: code %d", p.ErrorCode)
	}
}

func (s *stack) gauge(g prometheus.Gauge) int {
	var m dto.Metric
	if err := g.Write(&m); err != nil {
		s.tb.Fatal(err)
	}
	return int(m.GetGauge().GetValue())
}

// withQueue runs a test on a fake clock, with two members of group "g" on an empty topic of three partitions.
func withQueue(t *testing.T, test func(t *testing.T, s *stack, a, b *shareClient)) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		s.session.Responses = wire.NewBudget(4 * shareReserveBytes)
		topic := s.topic("orders", 3)
		s.initQueue("g", topic, 0)
		test(t, s, s.shareClient("g", "a", topic), s.shareClient("g", "b", topic))
		if used := s.session.Responses.Used(); used != 0 {
			t.Errorf("%d bytes for responses were not released", used)
		}
	})
}

// shareClient is a member with one connection. Each request that it builds has the next epoch.
type shareClient struct {
	s              *stack
	group, member  string
	topic          *catalog.Topic
	version        int16
	partition      int32
	epoch          int32
	connection     *wire.Session
	ctx            context.Context
	decoder        *wire.Decoder
	latestResponse *kmsg.ShareFetchResponse
}

func (s *stack) shareClient(group, member string, t *catalog.Topic) *shareClient {
	return &shareClient{
		s: s, group: group, member: member, topic: t, version: 2,
		connection: new(*s.session), ctx: s.tb.Context(), decoder: s.b.decoder(s.tb),
	}
}

func (c *shareClient) disconnect() { c.connection.OnClose(c.connection) }

// at sets the epoch of the next request.
func (c *shareClient) at(epoch int32) *shareClient {
	c.epoch = epoch
	return c
}

type ackRange = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func acked(first, last int64, types ...int8) ackRange {
	return ackRange{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

// fetch returns a request that does not wait.
func (c *shareClient) fetch(acks ...ackRange) *kmsg.ShareFetchRequest {
	c.epoch++
	return &kmsg.ShareFetchRequest{
		GroupID: &c.group, MemberID: &c.member, ShareSessionEpoch: c.epoch - 1, MinBytes: 1, MaxBytes: 50 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: c.topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: c.partition, AcknowledgementBatches: acks}},
		}},
	}
}

// pollWait is the time for which the requests of shareClient.poll wait.
const pollWait = 10 * time.Second

func (c *shareClient) poll(acks ...ackRange) *kmsg.ShareFetchRequest {
	req := c.fetch(acks...)
	req.MaxWaitMillis = int32(pollWait.Milliseconds())
	return req
}

// fetchFrom is like fetch for other partitions.
func (c *shareClient) fetchFrom(partitions ...int32) *kmsg.ShareFetchRequest {
	req := c.fetch()
	req.Topics[0].Partitions = nil
	for _, index := range partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: index})
	}
	return req
}

func (c *shareClient) acknowledge(acks ...ackRange) *kmsg.ShareAcknowledgeRequest {
	c.epoch++
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: c.partition}
	for _, a := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(a))
	}
	return &kmsg.ShareAcknowledgeRequest{
		GroupID: &c.group, MemberID: &c.member, ShareSessionEpoch: c.epoch - 1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.topic.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}
}

// handle runs the first phase of a request, and overwrites its frame.
func (c *shareClient) handle(req kmsg.Request) wire.Reply {
	r, frame := &wire.Request{Session: c.connection, Received: time.Now()}, frameOf(req, c.version)
	if err := c.decoder.Decode(frame, r); err != nil {
		c.s.tb.Fatal(err)
	}
	defer clear(frame)
	return c.s.b.Handle(c.ctx, r)
}

// describe runs the second phase. In its result, "p0 ack=121 3-9x2" stands for a partition with a failed
// acknowledgement and the second delivery of seven records.
func (c *shareClient) describe(reply wire.Reply) string {
	resp, _ := reply.Wait(c.ctx)
	if resp == nil {
		return "closed"
	}
	var words []string
	code := func(name string, code int16) {
		if code != codeNone {
			words = append(words, fmt.Sprint(name, "=", code))
		}
	}
	switch x := c.s.finish(wire.Ready(resp), kmsg.ResponseForKey(resp.Key()), c.version).(type) {
	case *kmsg.ShareAcknowledgeResponse:
		code("error", x.ErrorCode)
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				words = append(words, fmt.Sprint("p", p.Partition))
				code("ack", p.ErrorCode)
			}
		}
	case *kmsg.ShareFetchResponse:
		c.latestResponse = x
		code("error", x.ErrorCode)
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				words = append(words, fmt.Sprint("p", p.Partition))
				code("ack", p.AcknowledgeErrorCode)
				code("fetch", p.ErrorCode)
				for _, a := range p.AcquiredRecords {
					words = append(words, fmt.Sprintf("%d-%dx%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
					if offsetBehind(p.Records, 0) <= a.LastOffset {
						words = append(words, "without data")
					}
				}
			}
		}
	}
	return strings.Join(words, " ")
}

func (c *shareClient) want(req kmsg.Request, want string) {
	c.s.tb.Helper()
	if got := c.describe(c.handle(req)); got != want {
		c.s.tb.Fatalf("member %s: got %q, want %q", c.member, got, want)
	}
}

// start sends a request, and returns when it blocks. The result checks the response, and the time since the start.
func (c *shareClient) start(req kmsg.Request) func(want string, after time.Duration) {
	reply, start, done := c.handle(req), time.Now(), make(chan string, 1)
	go func() { done <- fmt.Sprint(c.describe(reply), " after ", time.Since(start).Round(time.Second)) }()
	synctest.Wait()
	return func(want string, after time.Duration) {
		c.s.tb.Helper()
		if got, want := <-done, fmt.Sprint(want, " after ", after); got != want {
			c.s.tb.Fatalf("member %s: got %q, want %q", c.member, got, want)
		}
	}
}
