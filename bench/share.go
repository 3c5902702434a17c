package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/bench/bed"
	"ottla/bench/results"
)

// javaFetchBytes is the default of fetch.max.bytes in the Java client.
const javaFetchBytes = 50 << 20

// shareGroup returns a load in which the consumers of a share group read and accept the records of one partition. If
// they reach its end early, another group continues the measurement.
func (b *bench) shareGroup(consumers int, fetchBytes int32) load {
	w := with(small, javaBatches, func(w *workload) {
		w.partitions = 1
		w.count = 4_000_000
	})
	return func(ctx context.Context, k *bed.Broker) (results.Sample, error) {
		topic, err := b.prepare(ctx, k, w)
		if err != nil {
			return results.Sample{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, toolMax)
		defer cancel()
		var zero, sum reading
		for left := b.counted(); left > 0; left = b.counted() - sum.at.Sub(zero.at) {
			q, err := newQueue(ctx, k, topic, b.records(w))
			if err != nil {
				return results.Sample{}, err
			}
			q.fetchBytes = fetchBytes
			first, last, err := b.drain(ctx, k, q, consumers, left)
			if err != nil {
				return results.Sample{}, err
			}
			sum = reading{
				at:        sum.at.Add(last.at.Sub(first.at)),
				records:   sum.records + last.records - first.records,
				cpu:       sum.cpu + last.cpu - first.cpu,
				clientCPU: sum.clientCPU + last.clientCPU - first.clientCPU,
			}
		}
		if sum.records == 0 {
			return results.Sample{}, errors.New("no record was delivered during the measurement")
		}
		if err := checkShareFsync(ctx, k); err != nil {
			return results.Sample{}, err
		}
		return sum.withCores(zero, map[string]float64{
			"rate":     float64(sum.records) / sum.at.Sub(zero.at).Seconds(),
			"cpu-each": float64(sum.cpu.Microseconds()) / float64(sum.records),
		}), nil
	}
}

// checkShareFsync returns an error unless Kafka's setting for fsync also applies to its acknowledgements.
func checkShareFsync(ctx context.Context, k *bed.Broker) error {
	const topic = "__share_group_state"
	if !k.Kind.IsKafka() {
		return nil
	}
	return k.Admin(ctx, func(ctx context.Context, admin *kadm.Client) error {
		described, err := admin.DescribeTopicConfigs(ctx, topic)
		for _, t := range described {
			for _, c := range t.Configs {
				if c.Key == "flush.messages" && (c.MaybeValue() == "1") == (k.Kind == results.KafkaFsync) {
					return nil
				}
			}
		}
		return errors.Join(fmt.Errorf("flush.messages of %s does not match %s", topic, k.Kind), err)
	})
}

// queue is a share group on partition 0 of a topic.
type queue struct {
	group          string
	topic          [16]byte
	records        int64 // in the partition
	fetchBytes     int32
	received       atomic.Int64
	started, empty chan struct{} // closed at the first and at the last record
}

// newQueue creates a group that starts at offset 0.
func newQueue(ctx context.Context, k *bed.Broker, topic string, records int64) (*queue, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(k.Addr))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	q := &queue{
		group:   fmt.Sprint("share-", time.Now().UnixNano()),
		records: records,
		started: make(chan struct{}),
		empty:   make(chan struct{}),
	}
	request := &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: q.group,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}},
		},
	}
	var response *kmsg.AlterShareGroupOffsetsResponse
	waited := k.Await(ctx, toolMax, func() bool { // A new broker first has to load its coordinators.
		response, err = request.RequestWith(ctx, client)
		return err != nil || !kerr.IsRetriable(kerr.ErrorForCode(response.ErrorCode))
	})
	if err := errors.Join(err, waited); err != nil {
		return nil, err
	}
	onePartition := len(response.Topics) == 1 && len(response.Topics[0].Partitions) == 1
	if !onePartition || response.Topics[0].Partitions[0].ErrorCode != 0 {
		return nil, fmt.Errorf("failed to create a share group: %+v", response)
	}
	q.topic = response.Topics[0].TopicID
	return q, nil
}

// drain runs consumers. It returns readings at the first record, and when the queue is empty or the time is up.
func (b *bench) drain(
	ctx context.Context, k *bed.Broker, q *queue, consumers int, limit time.Duration,
) (first, last reading, err error) {
	var running, connected sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	connected.Add(consumers)
	for i := range consumers {
		running.Go(func() {
			socket, err := new(net.Dialer).DialContext(ctx, "tcp", k.Addr)
			connected.Done()
			if err == nil {
				context.AfterFunc(ctx, func() { _ = socket.Close() })
				connected.Wait()
				err = q.consume(&conn{Conn: socket}, fmt.Sprint("member-", i))
			}
			cancel(err)
		})
	}
	select {
	case <-q.started:
	case <-ctx.Done():
	}
	b.beginCounting(k)
	if first, err = b.takeReading(k, q.received.Load()); err != nil {
		return first, last, err
	}
	select {
	case <-q.empty:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	last, err = b.takeReading(k, q.received.Load())
	return first, last, errors.Join(err, context.Cause(ctx))
}

// consume fetches with the other defaults of Kafka's Java client until the connection fails. Like that client, it
// accepts the records of each response with its next request. It does not decode them.
func (q *queue) consume(c *conn, member string) error {
	request := &kmsg.ShareFetchRequest{
		Version:       2,
		GroupID:       &q.group,
		MemberID:      &member,
		MaxWaitMillis: 500,
		MinBytes:      1,
		MaxBytes:      q.fetchBytes,
		MaxRecords:    500,
		BatchSize:     500,
		Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: q.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}},
		},
	}
	next := &request.Topics[0].Partitions[0]
	for ; ; request.ShareSessionEpoch++ {
		response, err := call[*kmsg.ShareFetchResponse](c, request)
		if err != nil || response.ErrorCode != 0 {
			return errors.Join(err, kerr.ErrorForCode(response.ErrorCode))
		}
		next.AcknowledgementBatches = next.AcknowledgementBatches[:0]
		for _, t := range response.Topics {
			for i := range t.Partitions {
				if err := q.accept(&t.Partitions[i], next); err != nil {
					return err
				}
			}
		}
	}
}

// accept counts the records of a response, and adds their acknowledgements to the next request.
func (q *queue) accept(p *kmsg.ShareFetchResponseTopicPartition, next *kmsg.ShareFetchRequestTopicPartition) error {
	if p.ErrorCode != 0 || p.AcknowledgeErrorCode != 0 {
		return errors.Join(kerr.ErrorForCode(p.ErrorCode), kerr.ErrorForCode(p.AcknowledgeErrorCode))
	}
	bytes := int64(len(p.Records))
	for _, a := range p.AcquiredRecords {
		count := a.LastOffset - a.FirstOffset + 1
		bytes -= count * int64(small.recordBytes)
		if count < 1 || bytes < 0 || a.DeliveryCount != 1 {
			return fmt.Errorf("the offsets %d to %d have no data or were delivered before", a.FirstOffset, a.LastOffset)
		}
		next.AcknowledgementBatches = append(next.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset:      a.FirstOffset,
				LastOffset:       a.LastOffset,
				AcknowledgeTypes: []int8{int8(kgo.AckAccept)},
			})
		received := q.received.Add(count)
		if received == count {
			close(q.started)
		}
		if received == q.records {
			close(q.empty)
		}
	}
	return nil
}
