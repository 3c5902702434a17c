//go:build e2e

package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/protocol/batch"
	"ottla/test/harness/e2e"
)

// side is a source or a target, as its clients see it.
type side struct {
	*trial
	brokers []string
	client  *kgo.Client
	admin   *kadm.Client

	replicas int16 // of new topics; -1 is the default of the brokers
}

func (t *trial) connect(brokers ...string) *side {
	versions := kversion.Stable() // Later versions of these requests identify topics by their ids.
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 5)
	s := &side{trial: t, brokers: brokers, replicas: -1}
	s.client = s.newClient(kgo.MaxVersions(versions), kgo.MetadataMinAge(10*time.Millisecond))
	s.admin = kadm.NewClient(s.client)
	t.Cleanup(s.client.Close)
	return s
}

func (s *side) newClient(opts ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{
		kgo.SeedBrokers(s.brokers...), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(pollInterval), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
	}
	client, err := kgo.NewClient(append(common, opts...)...)
	s.Must(err)
	return client
}

func (s *side) bootstrap() string { return strings.Join(s.brokers, ",") }

// create creates a topic with settings of the form KEY=VALUE, and waits for its leaders.
func (s *side) create(topic string, partitions int32, settings ...string) {
	configs := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	s.Await("the creation of "+topic, func() error { // Brokers may be joining, or deleting a topic of this name.
		_, err := s.admin.CreateTopic(s.Ctx, partitions, s.replicas, configs, topic)
		return err
	})
	s.ends(topic)
}

// partitions returns the current metadata of a topic's partitions, in order.
func (s *side) partitions(topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	resp, err := req.RequestWith(s.Ctx, s.client)
	if err != nil {
		return nil, err
	}
	byIndex := func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) }
	all := slices.SortedFunc(slices.Values(resp.Topics[0].Partitions), byIndex)
	return all, errors.Join(kerr.ErrorForCode(resp.Topics[0].ErrorCode),
		e2e.Unless(len(all) > 0, "%s has no partitions", topic))
}

// offsets returns the result of ListOffsets for each partition of a topic.
func (s *side) offsets(topic string, timestamp int64) (offsets []int64) {
	s.Await("the offsets of "+topic, func() error {
		all, err := s.partitions(topic)
		offsets = make([]int64, len(all))
		for p := 0; p < len(all) && err == nil; p++ {
			offsets[p], err = s.offset(topic, all[p], timestamp)
		}
		return err
	})
	return offsets
}

// The special timestamps of ListOffsets.
const latest, earliest = -1, -2

func (s *side) ends(topic string) []int64   { return s.offsets(topic, latest) }
func (s *side) starts(topic string) []int64 { return s.offsets(topic, earliest) }

func (s *side) offset(topic string, p kmsg.MetadataResponseTopicPartition, timestamp int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
		{Partition: p.Partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}
	resp, err := req.RequestWith(s.Ctx, s.client.Broker(int(p.Leader)))
	if err != nil {
		return 0, err
	}
	result := resp.Topics[0].Partitions[0]
	return result.Offset, kerr.ErrorForCode(result.ErrorCode)
}

func (s *side) setting(topic, key string) (value string) {
	s.Await("the settings of "+topic, func() error {
		described, err := s.admin.DescribeTopicConfigs(s.Ctx, topic)
		if err != nil {
			return err
		}
		for _, c := range described[0].Configs {
			if c.Key == key {
				value = c.MaybeValue()
			}
		}
		return described[0].Err
	})
	return value
}

func (s *side) newProducerID() (id int64) {
	s.Await("a producer id", func() error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(s.Ctx, s.client)
		if err != nil {
			return err
		}
		id = resp.ProducerID
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return id
}

const batchRecords = 3 // in each result of newBatch

// newBatch returns the first batch of a producer, which may be batch.NoProducerID.
func (t *trial) newBatch(producerID int64) []byte {
	h := batch.Header{ProducerID: producerID, LeaderEpoch: -1}
	if producerID == batch.NoProducerID {
		h.ProducerEpoch = -1
		h.BaseSequence = batch.NoSequence
	}
	var records []batch.Record
	for i := range int64(batchRecords) {
		now := time.Now()
		records = append(records, batch.Record{
			Offset:    i,
			Timestamp: now.UnixMilli(),
			Key:       fmt.Append(nil, i),
			Value:     fmt.Append(nil, "written at ", now.UnixNano()),
		})
	}
	b, err := batch.Build(nil, h, batch.CodecNone, records)
	t.Must(err)
	return b
}

// tryProduce sends a batch once, and returns its offset.
func (s *side) tryProduce(topic string, partition int32, records []byte) (int64, error) {
	all, err := s.partitions(topic)
	if err := errors.Join(err, e2e.Unless(int(partition) < len(all), "%s has %d partitions", topic, len(all))); err != nil {
		return 0, err
	}
	req := &kmsg.ProduceRequest{
		Acks:          -1,
		TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}}}},
	}
	resp, err := req.RequestWith(s.Ctx, s.client.Broker(int(all[partition].Leader)))
	if err != nil {
		return 0, err
	}
	result := resp.Topics[0].Partitions[0]
	return result.BaseOffset, kerr.ErrorForCode(result.ErrorCode)
}

func (s *side) produce(topic string, partition int32, records []byte) (offset int64) {
	s.Await("a write to "+topic, func() (err error) {
		offset, err = s.tryProduce(topic, partition, records)
		return err
	})
	return offset
}

// fill appends batches without a producer id to partition 0.
func (s *side) fill(topic string, batches int) {
	for range batches {
		s.produce(topic, 0, s.newBatch(batch.NoProducerID))
	}
}

// rejectsWrites returns nil if a write fails with an error that clients do not retry.
func (s *side) rejectsWrites(topic string) error {
	rejected := false
	s.Await("the result of a write to "+topic, func() error {
		_, err := s.tryProduce(topic, 0, s.newBatch(batch.NoProducerID))
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			rejected = true
			err = nil
		}
		return err
	})
	return e2e.Unless(rejected, "%s has accepted a write", topic)
}
