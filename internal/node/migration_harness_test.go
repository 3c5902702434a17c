package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
)

// The tests copy one topic.
const mail, mailPartitions = "mail", 2

// fewShards returns settings that make the internal topics cheap, followed by more.
func fewShards(more ...string) []string {
	return append([]string{"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1"}, more...)
}

// side is a client of the source or of the target of a copy. Its methods fail the test after an error.
type side struct {
	*kgo.Client
	t       *testing.T
	ctx     context.Context
	address string
	opts    []kgo.Opt
	admin   *kadm.Client
}

func newSide(t *testing.T, address string, opts ...kgo.Opt) *side {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	s := &side{t: t, ctx: ctx, address: address, opts: opts}
	var err error
	s.Client, err = kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(address), kgo.DefaultProduceTopic(mail), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10 * time.Millisecond),
	}, opts...)...)
	s.must(err)
	t.Cleanup(s.Close)
	s.admin = kadm.NewClient(s.Client)
	return s
}

// with returns another client of the same cluster.
func (s *side) with(opts ...kgo.Opt) *side {
	return newSide(s.t, s.address, slices.Concat(s.opts, opts)...)
}

func (s *side) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *side) create(configs map[string]*string) {
	s.t.Helper()
	_, err := s.admin.CreateTopic(s.ctx, mailPartitions, -1, configs, mail)
	s.must(err)
}

// write appends one record to each partition.
func (s *side) write(key string) {
	s.t.Helper()
	var records []*kgo.Record
	for p := range int32(mailPartitions) {
		records = append(records, &kgo.Record{Partition: p, Key: []byte(key), Value: []byte("value")})
	}
	s.must(s.ProduceSync(s.ctx, records...).FirstErr())
}

func (s *side) transact(key string, end kgo.TransactionEndTry) {
	s.t.Helper()
	s.must(s.BeginTransaction())
	s.write(key)
	s.must(s.EndTransaction(s.ctx, end))
}

// read returns the records of all partitions, up to those with the key last.
func (s *side) read(level kgo.IsolationLevel, last string) (records []string) {
	s.t.Helper()
	c := s.with(kgo.ConsumeTopics(mail), kgo.FetchIsolationLevel(level), kgo.FetchMaxWait(100*time.Millisecond))
	defer c.Close()
	for done := map[int32]bool{}; len(done) < mailPartitions; {
		fetches := c.PollFetches(s.ctx)
		s.must(s.ctx.Err())
		for _, r := range fetches.Records() {
			if !done[r.Partition] {
				records = append(records, fmt.Sprintln(r.Partition, r.Offset, string(r.Key), string(r.Value), r.Timestamp.UnixMilli(), r.ProducerID))
			}
			if string(r.Key) == last {
				done[r.Partition] = true
			}
		}
	}
	slices.Sort(records)
	return records
}

// awaitRecordsOf waits for the key last, and compares the records up to it under both isolation levels.
func (s *side) awaitRecordsOf(source *side, last string) {
	s.t.Helper()
	for _, level := range []kgo.IsolationLevel{kgo.ReadCommitted(), kgo.ReadUncommitted()} {
		if got, want := s.read(level, last), source.read(level, last); !slices.Equal(got, want) {
			s.t.Fatalf("the copy has\n%v\nand the source\n%v", got, want)
		}
	}
}

// twoGroups belong to different partitions of __consumer_offsets.
var twoGroups = []string{"a", "b"}

func (s *side) commit(offset int64) {
	s.t.Helper()
	for _, group := range twoGroups {
		s.must(s.admin.CommitAllOffsets(s.ctx, group, kadm.OffsetsList{{Topic: mail, At: offset, Metadata: "note"}}.Offsets()))
	}
}

func (s *side) wantCommitted(want int64) {
	s.t.Helper()
	for _, group := range twoGroups {
		offsets, err := s.admin.FetchOffsets(s.ctx, group)
		if got := offsets[mail][0]; err != nil || got.At != want || got.LeaderEpoch != -1 || got.Metadata != "note" {
			s.t.Errorf("group %s: got %+v, %v; want offset %d", group, got, err, want)
		}
	}
}

// sendFirstBatch sends a producer's first batch to partition 0 of a single broker.
func (s *side) sendFirstBatch(producer int64) (offset int64, err error) {
	s.t.Helper()
	topics, err := s.with().admin.ListTopics(s.ctx, mail)
	s.must(err)
	raw, err := batch.Build(nil, batch.Header{ProducerID: producer}, 0, []batch.Record{{Key: []byte("once"), Timestamp: time.Now().UnixMilli()}})
	s.must(err)
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: mail, TopicID: topics[mail].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}},
	}}
	resp, err := req.RequestWith(s.ctx, s)
	s.must(err)
	p := resp.Topics[0].Partitions[0]
	return p.BaseOffset, kerr.ErrorForCode(p.ErrorCode)
}

func (s *side) newProducerID() int64 {
	s.t.Helper()
	id, _, err := s.with().ProducerID(s.ctx)
	s.must(err)
	return id
}

func (s *side) connection() *migrate.Connection {
	return &migrate.Connection{Brokers: []string{s.address}}
}

// migrate runs an operation on the topic. Its error must contain wantError, or be empty if that is.
func (s *side) migrate(op migrate.Operation, from *migrate.Connection, wantError string) *migrate.Response {
	s.t.Helper()
	resp, err := migrate.Do(s.ctx, s.Client, migrate.Request{Operation: op, Topics: []string{mail}, Source: from}, nil)
	s.must(err)
	if (resp.Error == "") != (wantError == "") || !strings.Contains(resp.Error, wantError) {
		s.t.Fatalf("%s: got %+v, want the error %q", op, resp, wantError)
	}
	return resp
}
