package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/protocol/batch"
)

const (
	demandingName = "demanding"

	// A batch of largeRecords events compresses to less than the default of message.max.bytes with each codec.
	eventBytes, largeRecords = 500, 8000
	fleetPartitions          = 100
	// fleetRampRounds gives each entry its five batches, and lets the broker adapt to their number.
	fleetRampRounds = 8
	// The backlog has backlogSegments closed segments, and one that is active.
	backlogSegmentBytes, backlogSegments = 32 * mib, 8
)

// demandingSection returns the section on common settings that are just beyond a broker's internal thresholds.
func (b *bench) demandingSection() section {
	s := section{
		Section: results.Section{
			Name:    demandingName,
			Title:   "Demanding clients",
			Metrics: []results.Metric{throughput, rate, cpuGigabyte, cpuEach},
			About:   "A large batch holds 4 MB of JSON, which counts as its size. Each of the many producers writes one small batch to every partition, in a random order. The consumer reads closed segments of one partition, and may get 1 MiB at a time. Ottla has a memory limit of 1 GiB, the size of Kafka's heap.",
		},
		brokers: asShipped,
		options: bed.Options{Config: []string{"memory.limit.bytes=1073741824"}},
	}
	for codec := batch.CodecGzip; codec <= batch.CodecZstd; codec++ {
		s.rows = append(s.rows, row{name: "Large batches, " + batch.CodecName(codec), load: b.largeBatches(codec)})
	}
	s.rows = append(s.rows,
		row{name: "100 producers on 100 partitions", load: b.fleetWrites(100)},
		row{name: "2,000 producers on 100 partitions", load: b.fleetWrites(2000)},
		row{name: "A backlog with `fetch.min.bytes` of 2 MiB", load: b.backlogWithMinBytes()})
	return s
}

// eventBatch returns a compressed batch of JSON records, without a producer id.
func eventBatch(codec int8, records int) ([]byte, error) {
	random := rand.New(rand.NewPCG(1, 1))
	recs := make([]batch.Record, records)
	for i := range recs {
		event := fmt.Appendf(nil, `{"id":"%016x%016x","time":%d,"user":%d,"url":"https://shop.example/products/%d","note":"`,
			random.Uint64(), random.Uint64(), 1798761600000+7*i, random.IntN(1_000_000), random.IntN(50_000))
		for len(event) < eventBytes {
			event = append(event, "request handled without an error; "...)
		}
		recs[i] = batch.Record{Timestamp: time.Now().UnixMilli(), Value: append(event[:eventBytes-2], `"}`...)}
	}
	h := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LeaderEpoch: -1}
	return batch.Build(nil, h, codec, recs)
}

// produceRequest returns a request with the same batch for the first partitions of a topic.
func produceRequest(topic string, partitions int, records []byte) *kmsg.ProduceRequest {
	t := kmsg.ProduceRequestTopic{Topic: topic}
	for p := range int32(partitions) {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: records})
	}
	return &kmsg.ProduceRequest{
		Version:       produceVersion,
		Acks:          -1,
		TimeoutMillis: int32(toolMax.Milliseconds()),
		Topics:        []kmsg.ProduceRequestTopic{t},
	}
}

// pipeline sends the requests that next returns until it returns nil, with inFlightMax in flight. It does not retry.
// Each response has its own timeout, because the caller decides how long the load lasts.
func pipeline(ctx context.Context, address string, next func() (*kmsg.ProduceRequest, error)) (failure error) {
	err := withConn(ctx, []string{address}, func(c *conn) error {
		failure = c.SetDeadline(time.Now().Add(toolMax))
		for waiting, more := 0, true; failure == nil && (more || waiting > 0); {
			if !more || waiting == inFlightMax {
				failure = cmp.Or(receiveAcks(c), c.SetDeadline(time.Now().Add(toolMax)))
				waiting--
				continue
			}
			req, err := next()
			more = req != nil
			if more {
				err = c.send(req)
				waiting++
			}
			failure = err
		}
		return nil
	})
	return cmp.Or(err, failure)
}

func receiveAcks(c *conn) error {
	resp := &kmsg.ProduceResponse{Version: produceVersion}
	if err := c.receive(resp); err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("partition %d: %w", p.Partition, err)
			}
		}
	}
	return nil
}

// sendTimes sends a request a number of times.
func sendTimes(ctx context.Context, address string, req *kmsg.ProduceRequest, times int) error {
	return pipeline(ctx, address, func() (*kmsg.ProduceRequest, error) {
		times--
		if times < 0 {
			return nil, nil
		}
		return req, nil
	})
}

// timed calls run with the time at which to stop. It returns the readings before and after, with the count from run.
func (b *bench) timed(k *bed.Broker, run func(until time.Time) (int64, error)) (first, last reading, err error) {
	b.beginCounting(k)
	if first, err = b.takeReading(k, 0); err != nil {
		return first, last, err
	}
	count, err := run(first.at.Add(b.counted()))
	if err != nil {
		return first, last, err
	}
	last, err = b.takeReading(k, count)
	return first, last, err
}

// perItem returns the rate and the broker's processor time for each item, since an earlier reading.
func (r reading) perItem(first reading) results.Sample {
	items := float64(r.records - first.records)
	return r.withCores(first, map[string]float64{
		rate.Name:    items / r.at.Sub(first.at).Seconds(),
		cpuEach.Name: float64((r.cpu - first.cpu).Microseconds()) / items,
	})
}

// largeBatches returns a load that writes compressed batches, which the broker must decompress to check them.
func (b *bench) largeBatches(codec int8) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		records, err := eventBatch(codec, largeRecords)
		if err != nil {
			return s, err
		}
		err = withTopic(ctx, k, 1, func(topic string) error {
			if err := awaitEnds(ctx, k, topic, 1); err != nil {
				return err
			}
			req := produceRequest(topic, 1, records)
			first, last, err := b.timed(k, func(until time.Time) (sent int64, err error) {
				err = pipeline(ctx, k.Addr, func() (*kmsg.ProduceRequest, error) {
					if time.Now().After(until) {
						return nil, nil
					}
					sent += largeRecords
					return req, nil
				})
				return sent, err
			})
			if err == nil {
				s = last.since(first, workload{recordBytes: eventBytes})
			}
			return err
		})
		return s, err
	}
}

// fleet is a set of long-lived idempotent producers, which write in rounds.
type fleet struct {
	topic string
	ids   []int64
	sent  int // requests
}

// newFleet returns a fleet that has written its first rounds to a topic with fleetPartitions.
func newFleet(ctx context.Context, k *bed.Broker, topic string, producers int) (*fleet, error) {
	f := &fleet{topic: topic}
	err := withConn(ctx, []string{k.Addr}, func(c *conn) error {
		for len(f.ids) < producers {
			resp, err := call[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 1})
			if err := cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
				return err
			}
			f.ids = append(f.ids, resp.ProducerID)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, f.write(ctx, k, func() bool { return f.sent < fleetRampRounds*producers })
}

// write sends requests while more returns true. Each has one producer's batches for all partitions.
func (f *fleet) write(ctx context.Context, k *bed.Broker, more func() bool) error {
	return pipeline(ctx, k.Addr, func() (*kmsg.ProduceRequest, error) {
		if !more() {
			return nil, nil
		}
		round := f.sent / len(f.ids)
		i := f.sent % len(f.ids)
		if i == 0 {
			rand.Shuffle(len(f.ids), func(a, b int) { f.ids[a], f.ids[b] = f.ids[b], f.ids[a] })
		}
		f.sent++
		h := batch.Header{ProducerID: f.ids[i], BaseSequence: int32(round), LeaderEpoch: -1}
		record := batch.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, smallBytes)}
		records, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{record})
		if err != nil {
			return nil, err
		}
		return produceRequest(f.topic, fleetPartitions, records), nil
	})
}

// fleetWrites returns a load that measures a batch of a fleet. Each broker keeps its fleet for all rounds.
func (b *bench) fleetWrites(producers int64) load {
	fleets := map[*bed.Broker]*fleet{}
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		if fleets[k] == nil {
			topic := fmt.Sprint("fleet-", producers)
			if err := createReady(ctx, k, topic, fleetPartitions); err != nil {
				return s, err
			}
			if fleets[k], err = newFleet(ctx, k, topic, int(b.number(producers))); err != nil {
				return s, err
			}
		}
		f := fleets[k]
		before := f.sent
		first, last, err := b.timed(k, func(until time.Time) (int64, error) {
			err := f.write(ctx, k, func() bool { return time.Now().Before(until) })
			return int64(f.sent-before) * fleetPartitions, err
		})
		if err != nil {
			return s, err
		}
		return last.perItem(first), nil
	}
}

// backlogWithMinBytes returns a load whose consumer wants more bytes than its partition may return.
func (b *bench) backlogWithMinBytes() load {
	const topic, batchRecords = "backlog", 500
	const segmentBatches = backlogSegmentBytes / (batchRecords * eventBytes)
	filled := map[*bed.Broker]bool{}
	fill := func(ctx context.Context, k *bed.Broker) error {
		records, err := eventBatch(batch.CodecNone, batchRecords)
		if err != nil {
			return err
		}
		err = k.Admin(ctx, func(ctx context.Context, admin *kadm.Client) error {
			config := map[string]*string{"segment.bytes": new(fmt.Sprint(backlogSegmentBytes))}
			_, err := admin.CreateTopic(ctx, 1, 1, config, topic)
			return err
		})
		if err := cmp.Or(err, awaitEnds(ctx, k, topic, 1)); err != nil {
			return err
		}
		return sendTimes(ctx, k.Addr, produceRequest(topic, 1, records), (backlogSegments+1)*segmentBatches)
	}
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		if !filled[k] {
			filled[k] = true
			err = fill(ctx, k)
		}
		if err := cmp.Or(err, k.CacheTopic(topic)); err != nil {
			return s, err
		}
		first, last, err := b.timed(k, func(until time.Time) (int64, error) {
			c := leanConsumer{
				topic:      topic,
				partitions: []int32{0},
				until:      until,
				minBytes:   2 * mib,
				end:        backlogSegments * segmentBatches * batchRecords,
				records:    new(atomic.Int64),
			}
			err := c.run(ctx, k.Addr)
			return c.records.Load(), err
		})
		if err != nil {
			return s, err
		}
		return last.since(first, workload{recordBytes: eventBytes}), nil
	}
}

// createReady creates a topic, and calls awaitEnds.
func createReady(ctx context.Context, k *bed.Broker, topic string, partitions int) error {
	if err := k.CreateTopic(ctx, topic, partitions); err != nil {
		return err
	}
	return awaitEnds(ctx, k, topic, partitions)
}

// awaitEnds waits until each partition of a topic reports its end offset, and so is ready for requests.
func awaitEnds(ctx context.Context, k *bed.Broker, topic string, partitions int) error {
	return k.Admin(ctx, func(ctx context.Context, admin *kadm.Client) error {
		return k.Await(ctx, 3*time.Minute, func() bool {
			ends, err := admin.ListEndOffsets(ctx, topic)
			return err == nil && ends.Error() == nil && len(ends[topic]) == partitions
		})
	})
}
