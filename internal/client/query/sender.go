package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

const (
	// senderBytesMax limits the memory of the records that a Sender buffers. A larger record is sent alone.
	senderBytesMax = 512 << 10
	// senderRecordBytes is what each record counts for in addition to its contents.
	senderRecordBytes = 100
)

// Sender copies records to an existing topic. Like Send, it uses no producer id, and never repeats a request that may
// have taken effect. It builds its own batches and has one request in flight, so that no record can overtake one that
// failed. It must not be used after an error.
type Sender struct {
	Sent    int64 // records that the brokers acknowledged
	Unknown int64 // records of a failed request that may have been stored nevertheless

	client  *Client
	topic   *Topic
	pending map[int32]batches // by leader
	bytes   int
}

// batches maps partitions to the records of their next batch.
type batches map[int32][]batch.Record

// Sender returns a Sender for a topic. It fails if the topic does not exist.
func (c *Client) Sender(ctx context.Context, topic string) (*Sender, error) {
	t, err := c.Topic(ctx, topic)
	if err != nil {
		return nil, err
	} else if len(t.Partitions) == 0 {
		return nil, kerr.UnknownTopicOrPartition
	}
	return &Sender{client: c, topic: t, pending: map[int32]batches{}}, nil
}

// Partitions returns the number of partitions of the topic.
func (s *Sender) Partitions() int { return len(s.topic.Partitions) }

// Add buffers a copy of the key, value and headers of r, after flushing a full buffer. It goes to r.Partition modulo
// the number of partitions.
func (s *Sender) Add(ctx context.Context, r *kgo.Record) error {
	record := batch.Record{Timestamp: time.Now().UnixMilli(), Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	size := senderRecordBytes + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, batch.RecordHeader{
			Key:   strings.Clone(h.Key),
			Value: bytes.Clone(h.Value),
		})
		size += headerBytes + len(h.Key) + len(h.Value)
	}
	if s.bytes+size > senderBytesMax {
		if err := s.Flush(ctx); err != nil {
			return err
		}
	}
	partition := r.Partition % int32(len(s.topic.Partitions))
	leader := s.topic.Partitions[partition].Leader
	if leader < 0 {
		return fmt.Errorf("partition %d: %w", partition, kerr.LeaderNotAvailable)
	}
	if s.pending[leader] == nil {
		s.pending[leader] = batches{}
	}
	s.pending[leader][partition] = append(s.pending[leader][partition], record)
	s.bytes += size
	return nil
}

// Flush sends the buffered records and waits for the responses.
func (s *Sender) Flush(ctx context.Context) error {
	pending := s.pending
	s.pending = map[int32]batches{}
	s.bytes = 0
	for leader, all := range pending {
		if err := s.produce(ctx, leader, all); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sender) produce(ctx context.Context, leader int32, all batches) error {
	topic := kmsg.ProduceRequestTopic{Topic: s.topic.Name, TopicID: s.topic.ID}
	count := 0
	for partition, records := range all {
		header := batch.Header{LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
		b, err := batch.Build(nil, header, batch.CodecNone, records)
		if err != nil {
			return err
		}
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: b})
		count += len(records)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.Topics = []kmsg.ProduceRequestTopic{topic}
	s.Unknown += int64(count) // until the response settles them
	resp, err := req.RequestWith(ctx, s.client.raw.Broker(int(leader)))
	if err != nil {
		return err
	} else if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != len(all) {
		return errors.New("the Produce response does not match the request")
	}
	for _, p := range resp.Topics[0].Partitions {
		records := all[p.Partition]
		failure := kerr.ErrorForCode(p.ErrorCode)
		// A timeout or a change of leader can come after the append.
		if !kerr.IsRetriable(failure) && !errors.Is(failure, kerr.UnknownServerError) {
			s.Unknown -= int64(len(records))
		}
		if failure == nil {
			s.Sent += int64(len(records))
			continue
		}
		if err != nil { // After a failure, only count.
			continue
		}
		tooLarge := errors.Is(failure, kerr.MessageTooLarge) || errors.Is(failure, kerr.RecordListTooLarge)
		if half := len(records) / 2; half > 0 && tooLarge {
			// The topic's limit applies to the batch, and the user may lack the permission to read that limit.
			err = s.produce(ctx, leader, batches{p.Partition: records[:half]})
			if err == nil {
				err = s.produce(ctx, leader, batches{p.Partition: records[half:]})
			}
		} else {
			err = codeError(p.ErrorCode, p.ErrorMessage)
		}
	}
	return err
}
