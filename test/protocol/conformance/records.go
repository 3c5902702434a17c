package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

const (
	stateTopic = "__transaction_state"
	// internalClient is the one client id that may write to internal topics.
	internalClient = "__admin_client"
	// recordsBack is how many records at the end of a partition showRecords searches.
	recordsBack = 1000
)

// stateOf returns the partition of __transaction_state that stores a transactional id.
func (s *Script) stateOf(ctx context.Context, id string) (int32, error) {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr(stateTopic)
	r.Topics = append(r.Topics, topic)
	resp, err := s.conn.request(ctx, r)
	if err != nil {
		return 0, err
	}
	n := len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions)
	if n == 0 {
		return 0, errors.New(stateTopic + " has no partitions")
	}
	return partition.ForName(id, int32(n)), nil
}

// writeRecord writes a record directly to __transaction_state. The coordinator sees it only after a restart.
func (s *Script) writeRecord(ctx context.Context, a *args) (string, error) {
	id := a.name("id")
	v := kmsg.NewTxnMetadataValue()
	v.Version = int16(a.number("format", 1))
	v.ProducerID, v.ProducerEpoch = a.producer()
	v.PreviousProducerID = a.pid(a.text("previous", "-1"))
	v.NextProducerID = a.pid(a.text("next", "-1"))
	v.ClientTransactionVersion = int16(a.number("version", 2))
	state, known := txn.StateByName(a.text("state", txn.Empty.String()))
	if !known {
		a.fail("unknown state")
	}
	now := time.Now().UnixMilli()
	timeout := int32(a.number("timeout", 60_000))
	v.State = kmsg.TransactionState(state)
	v.TimeoutMillis = timeout
	v.LastUpdateTimestamp = now
	v.StartTimestamp = now
	if state == txn.Empty {
		v.StartTimestamp = -1
	} else {
		v.Topics = []kmsg.TxnMetadataValueTopic{} // Apache Kafka stops loading the partition if this is null
	}
	for _, t := range a.topics() {
		topic := kmsg.NewTxnMetadataValueTopic()
		topic.Topic = t.name
		topic.Partitions = t.partitions()
		v.Topics = append(v.Topics, topic)
	}
	if err := a.done(); err != nil {
		return "", err
	}
	index, err := s.stateOf(ctx, id)
	if err != nil {
		return "", err
	}
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	records, err := batch.Build(nil, h, 0, []batch.Record{{Timestamp: now, Key: txn.Key(id), Value: v.AppendTo(nil)}})
	if err != nil {
		return "", err
	}
	r := kmsg.NewPtrProduceRequest()
	r.Version = 9
	r.Acks = -1
	r.TimeoutMillis = 30_000
	topic := kmsg.NewProduceRequestTopic()
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition = index
	p.Records = records
	topic.Topic = stateTopic
	topic.Partitions = append(topic.Partitions, p)
	r.Topics = append(r.Topics, topic)
	resp, err := s.conn.requestAs(ctx, internalClient, r)
	if err != nil {
		return "", err
	}
	return codeName(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode), nil
}

// showRecords shows the last records that __transaction_state holds for a transactional id.
func (s *Script) showRecords(ctx context.Context, a *args) (string, error) {
	id := a.name("id")
	last := int(a.number("last", 1))
	if err := a.done(); err != nil {
		return "", err
	}
	index, err := s.stateOf(ctx, id)
	if err != nil {
		return "", err
	}
	ends := kmsg.NewPtrListOffsetsRequest()
	ends.Version = 7
	ends.ReplicaID = -1
	ends.Topics = append(ends.Topics, listOffsetsTopic(stateTopic, []int32{index}, -1))
	resp, err := s.conn.request(ctx, ends)
	if err != nil {
		return "", err
	}
	end := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
	var lines []string
	for next := max(end-recordsBack, 0); next < end; {
		records, err := s.fetchFrom(ctx, stateTopic, index, next)
		if err != nil || len(records) == 0 {
			return "", fmt.Errorf("fetch returned %d bytes at offset %d: %w", len(records), next, err)
		}
		for len(records) > 0 {
			b, err := batch.Parse(records)
			if err != nil {
				return "", err
			}
			records = records[b.Size():]
			next = b.Header().LastOffset() + 1
			collect := func(r batch.Record) error {
				key, _, err := txn.ParseKey(r.Key)
				if err != nil || key != id {
					return err
				}
				line, err := s.recordText(r.Value)
				lines = append(lines, line)
				return err
			}
			if err := b.Records(collect); err != nil {
				return "", err
			}
		}
	}
	return strings.Join(lines[max(len(lines)-last, 0):], "\n"), nil
}

func (s *Script) fetchFrom(ctx context.Context, topic string, index int32, offset int64) ([]byte, error) {
	r := kmsg.NewPtrFetchRequest()
	r.Version = 12
	r.ReplicaID = -1
	r.SessionEpoch = -1
	r.MaxBytes = 1 << 20
	r.MinBytes = 0
	t := kmsg.NewFetchRequestTopic()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = index
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 << 20
	t.Topic = topic
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	resp, err := s.conn.request(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches, nil
}

// recordText formats a transaction state record, including its current, previous and next producer id.
func (s *Script) recordText(value []byte) (string, error) {
	if value == nil {
		return "none", nil
	}
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return "", err
	}
	line := fmt.Sprintf("%s %s previous=%s next=%s version=%d",
		txn.State(v.State), s.names.producer(v.ProducerID, v.ProducerEpoch),
		s.names.pid(v.PreviousProducerID), s.names.pid(v.NextProducerID), v.ClientTransactionVersion)
	var places []string
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			places = append(places, fmt.Sprintf(" %s:%d", s.names.shown(t.Topic), p))
		}
	}
	slices.Sort(places)
	return line + strings.Join(places, ""), nil
}

// restart restarts the broker with its data.
func (s *Script) restart(ctx context.Context, a *args) (string, error) {
	if err := a.done(); err != nil {
		return "", err
	}
	if s.Restart == nil {
		return "", errors.New("cannot restart the broker: Script.Restart is not set")
	}
	defer s.conn.close() // Closing the connections before the restart would release the records of share sessions.
	addr, err := s.Restart(ctx)
	if err == nil {
		s.conn.addr = addr
	}
	return "", err
}
