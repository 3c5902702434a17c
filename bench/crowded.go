package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/protocol/batch"
)

const (
	crowdedName       = "crowded"
	crowdedPartitions = 11_000
	// Each partition gets crowdedBatches batches of crowdedRecords events, which is 1 GB in all.
	crowdedBatches, crowdedRecords = 20, 9
	// requestPartitions keeps a request below the default of max.request.size.
	requestPartitions = 200
	// sessionRamp is how long the incremental fetches run before they are measured, for Kafka's compilers.
	sessionRamp = 10 * time.Second
)

var (
	fetchCPU   = results.Metric{Name: "fetch-cpu", Title: "a fetch, processor time", Unit: "ms", Better: results.Lower}
	killedTime = results.Metric{Name: "killed", Title: "restart after kill -9", Unit: "s", Better: results.Lower}
	killedCPU  = results.Metric{Name: "killed-cpu", Title: "restart, processor time", Unit: "s", Better: results.Lower}
)

// crowdedSection returns the section on a broker with many partitions that all have records.
func (b *bench) crowdedSection() section {
	return section{
		Section: results.Section{
			Name:    crowdedName,
			Title:   "Many partitions with records",
			Metrics: []results.Metric{fetchCPU, killedTime, killedCPU},
			About:   "The partitions get 1 GB. A consumer then follows all of them in a fetch session, and each fetch returns one new record; its time includes that write. Then the broker is killed. The restart ends when a client has the end offset of each partition.",
		},
		brokers: asShipped,
		fresh:   true,
		rows:    []row{{name: "11,000 partitions", load: b.crowded}},
	}
}

func (b *bench) crowded(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
	const topic = "crowded"
	partitions := int(b.number(crowdedPartitions))
	records, err := eventBatch(batch.CodecNone, crowdedRecords)
	if err != nil {
		return s, err
	}
	if err := createReady(ctx, k, topic, partitions); err != nil {
		return s, err
	}
	for part := range slices.Chunk(produceRequest(topic, partitions, records).Topics[0].Partitions, requestPartitions) {
		req := produceRequest(topic, 0, nil)
		req.Topics[0].Partitions = part
		if err := sendTimes(ctx, k.Addr, req, crowdedBatches); err != nil {
			return s, err
		}
	}
	each, err := b.incrementalFetches(ctx, k, topic, partitions)
	if err != nil {
		return s, err
	}
	s = values(map[string]float64{fetchCPU.Name: each.Seconds() * 1000})
	k.Kill()
	began := time.Now()
	if err := k.Start(ctx); err != nil {
		return s, err
	}
	if err := awaitEnds(ctx, k, topic, partitions); err != nil {
		return s, err
	}
	s.Values[killedTime.Name] = time.Since(began).Seconds()
	usage, err := k.Usage()
	s.Values[killedCPU.Name] = usage.CPU.Seconds()
	return s, err
}

// incrementalFetches returns the broker's processor time for writing one record to partition 0, and for the incremental
// fetch that waits for it.
func (b *bench) incrementalFetches(
	ctx context.Context, k *bed.Broker, topic string, partitions int,
) (each time.Duration, err error) {
	one, err := eventBatch(batch.CodecNone, 1)
	if err != nil {
		return 0, err
	}
	err = withConn(ctx, []string{k.Addr}, func(consumer *conn) error {
		return withConn(ctx, []string{k.Addr}, func(producer *conn) error {
			s := &fetchSession{consumer: consumer, producer: producer, write: produceRequest(topic, 1, one)}
			if err := s.open(topic, partitions); err != nil {
				return err
			}
			if _, err := s.follow(time.Now().Add(b.seconds(sessionRamp.Seconds()))); err != nil {
				return err
			}
			first, last, err := b.timed(k, s.follow)
			each = (last.cpu - first.cpu) / time.Duration(max(last.records, 1))
			return err
		})
	})
	return each, err
}

// fetchSession is a consumer with an incremental fetch session, and a producer that feeds its first partition.
type fetchSession struct {
	consumer, producer *conn
	fetch              *kmsg.FetchRequest
	write              *kmsg.ProduceRequest
}

// open starts the session at the end of all partitions.
func (s *fetchSession) open(topic string, partitions int) error {
	s.fetch = kmsg.NewPtrFetchRequest()
	s.fetch.Version = leanVersion
	s.fetch.MaxBytes = 50 * mib
	s.fetch.MinBytes = 1
	s.fetch.MaxWaitMillis = 500
	s.fetch.SessionEpoch = 0
	t := kmsg.FetchRequestTopic{Topic: topic}
	for index := range int32(partitions) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = index
		p.FetchOffset = crowdedBatches * crowdedRecords
		p.PartitionMaxBytes = mib
		t.Partitions = append(t.Partitions, p)
	}
	s.fetch.Topics = []kmsg.FetchRequestTopic{t}
	resp, err := call[*kmsg.FetchResponse](s.consumer, s.fetch)
	if err == nil && resp.SessionID == 0 {
		err = errors.New("the broker has opened no fetch session")
	}
	s.fetch.SessionID = resp.SessionID
	s.fetch.Topics[0].Partitions = t.Partitions[:1]
	return err
}

// follow writes and fetches one record after the other, and returns their number.
func (s *fetchSession) follow(until time.Time) (records int64, err error) {
	for ; time.Now().Before(until); records++ {
		s.fetch.SessionEpoch++
		resp := &kmsg.FetchResponse{Version: leanVersion}
		err := cmp.Or(s.consumer.send(s.fetch), s.producer.send(s.write))
		if err == nil {
			err = cmp.Or(receiveAcks(s.producer), s.consumer.receive(resp), kerr.ErrorForCode(resp.ErrorCode))
		}
		if err != nil {
			return records, err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
			return records, fmt.Errorf("fetch %d of the session has no record", s.fetch.SessionEpoch)
		}
		s.fetch.Topics[0].Partitions[0].FetchOffset++
	}
	return records, nil
}
