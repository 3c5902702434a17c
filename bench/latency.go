package main

import (
	"context"
	"encoding/binary"
	"errors"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"ottla/bench/bed"
	"ottla/bench/results"
)

const (
	latencyProducers   = 10
	latencyPartitions  = 12
	latencyRecordBytes = 1 << 10
	latencyBegin       = 500 * time.Millisecond // time for the consumer to start fetching
	latencyRest        = 20 * time.Second       // time for the last records to arrive
)

// latency returns a load that sends single records of 1 KiB at a fixed rate, without waiting for responses. A record's
// latency is measured from its scheduled send time, so a stall of the broker affects all records that should have been
// sent during it.
func (b *bench) latency(rate int) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		// Disable garbage collection. The load is short, so its garbage fits in memory.
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		runtime.GC()
		err = withTopic(ctx, k, latencyPartitions, func(topic string) error {
			warm := int(float64(rate) * b.seconds(0.5).Seconds())
			n := warm + int(float64(rate)*b.seconds(3).Seconds())
			acked, consumed, err := sendAtRate(ctx, k, topic, rate, n)
			if err != nil {
				return err
			}
			s = values(map[string]float64{})
			quantiles(s.Values, "ack", acked[warm:])
			quantiles(s.Values, "consume", consumed[warm:])
			return nil
		})
		return s, err
	}
}

// quantiles stores the median and the 99th percentile of the durations in the map, in milliseconds. The keys are
// name+"-p50" and name+"-p99".
func quantiles(to map[string]float64, name string, took latencies) {
	to[name+"-p50"] = took.percentile(50).Seconds() * 1000
	to[name+"-p99"] = took.percentile(99).Seconds() * 1000
}

// sendAtRate sends n records, and returns how long each took to be acknowledged and to be consumed.
func sendAtRate(
	ctx context.Context, k *bed.Broker, topic string, rate, n int,
) (acked, consumed []time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	missing := time.AfterFunc(time.Duration(n)*time.Second/time.Duration(rate)+latencyRest, func() {
		cancel(errors.New("records are missing"))
	})
	defer missing.Stop()
	producers, end, err := clients(latencyProducers, func(int) []kgo.Opt {
		return []kgo.Opt{
			kgo.SeedBrokers(k.Addr), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		}
	})
	if err != nil {
		return nil, nil, err
	}
	defer end()
	for i, p := range producers { // a first record makes each producer connect and get its id
		if err := p.ProduceSync(ctx, &kgo.Record{Partition: int32(i % latencyPartitions)}).FirstErr(); err != nil {
			return nil, nil, err
		}
	}
	began := time.Now().Add(latencyBegin)
	due := func(i int) time.Time { return began.Add(time.Duration(i) * time.Second / time.Duration(rate)) }
	var left sync.WaitGroup
	consumed = make([]time.Duration, n)
	left.Add(n)
	stop, err := consume(ctx, k, topic, func(i int) {
		consumed[i] = time.Since(due(i))
		left.Done()
	})
	if err != nil {
		return nil, nil, err
	}
	defer stop()
	acked = make([]time.Duration, n)
	left.Add(n)
	for i := range n {
		sleepUntil(ctx, due(i))
		value := make([]byte, latencyRecordBytes)
		binary.BigEndian.PutUint64(value, uint64(i))
		record := &kgo.Record{Partition: int32(i % latencyPartitions), Value: value}
		producers[i%latencyProducers].Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil {
				cancel(err)
			}
			acked[i] = time.Since(due(i))
			left.Done()
		})
	}
	return acked, consumed, wait(ctx, &left)
}

// sleepUntil sleeps in select(2), because Go's timers may fire a millisecond late.
func sleepUntil(ctx context.Context, due time.Time) {
	for wait := time.Until(due); wait > 0 && ctx.Err() == nil; wait = time.Until(due) {
		pause := unix.NsecToTimeval(int64(wait))
		_, _ = unix.Select(0, nil, nil, nil, &pause)
	}
}

// consume reads the topic in the background, and calls received with the number of each record. The returned function
// closes the consumer.
func consume(ctx context.Context, k *bed.Broker, topic string, received func(i int)) (end func(), err error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(k.Addr), kgo.ConsumeTopics(topic))
	if err != nil {
		return nil, err
	}
	go func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if len(r.Value) == latencyRecordBytes {
					received(int(binary.BigEndian.Uint64(r.Value)))
				}
			})
		}
	}()
	return consumer.Close, nil
}
