package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/bench/bed"
	"ottla/bench/results"
)

// leanConsumers is the number of leanConsumer instances that read a topic. They divide its partitions among themselves,
// as the members of a group would.
const leanConsumers = 4

// backlog identifies a topic that was filled for consumers.
type backlog struct {
	broker                              *bed.Broker
	recordBytes, batchBytes, partitions int
	codec                               string
}

// records returns how many records to write to a topic before consumers are measured on it. By default, that is more
// than a real client can read in one measurement.
func (b *bench) records(w workload) int64 {
	perSecond := 1_250_000.0
	switch {
	case w.count > 0:
		return b.number(w.count)
	case w.batchBytes == oneRecord:
		// Single-record batches are slow to write, so write fewer. Only leanConsumer reads them, and it starts over at
		// the end of the topic.
		perSecond = 100_000
	case w.recordBytes < 1024:
		perSecond = 4_000_000
	}
	return int64(perSecond * b.seconds(2).Seconds())
}

// prepare returns a topic that contains the records of the workload, and creates it on first use. The topic is in the
// page cache unless w.cold is set. Later measurements in the same section of the benchmark reuse it.
func (b *bench) prepare(ctx context.Context, k *bed.Broker, w workload) (string, error) {
	key := backlog{k, w.recordBytes, w.batchBytes, w.partitions, w.codec}
	topic := b.backlogs[key]
	if topic == "" {
		topic = fmt.Sprintf("fetch-%d-%d", len(b.run.Samples), len(b.backlogs))
		if err := k.CreateTopic(ctx, topic, w.partitions); err != nil {
			return "", err
		}
		if err := errors.Join(fill(ctx, k, topic, w, b.records(w)), b.bed.Sync(ctx)); err != nil {
			return "", err
		}
		b.backlogs[key] = topic
	}
	if w.cold {
		return topic, b.bed.DropCache(ctx)
	}
	return topic, k.CacheTopic(topic)
}

// deleteBacklogs deletes the topics that prepare created.
func (b *bench) deleteBacklogs(ctx context.Context) (err error) {
	for key, topic := range b.backlogs {
		if key.broker.Alive() {
			err = errors.Join(err, key.broker.DeleteTopic(ctx, topic))
		}
	}
	clear(b.backlogs)
	return err
}

// fill writes count records.
func fill(ctx context.Context, k *bed.Broker, topic string, w workload, count int64) error {
	client, err := newFiller(k, topic, w)
	if err != nil {
		return err
	}
	defer client.Close()
	return fillWith(ctx, client, w, count)
}

// newFiller returns a producer for fillWith.
func newFiller(k *bed.Broker, topic string, w workload, opts ...kgo.Opt) (*kgo.Client, error) {
	codec := kgo.NoCompression()
	if w.codec == "lz4" {
		codec = kgo.Lz4Compression()
	}
	opts = append(opts,
		kgo.SeedBrokers(k.Addr), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(int32(cmp.Or(w.batchBytes, 1_000_000))),
		kgo.MaxBufferedRecords(200_000))
	return kgo.NewClient(opts...)
}

// fillWith writes count records. Each partition gets about a megabyte in turn, so that batches are full.
func fillWith(ctx context.Context, client *kgo.Client, w workload, count int64) error {
	const turnBytes = 950_000
	turn := int64(turnBytes / (w.recordBytes + 10))
	if w.batchBytes > 0 {
		// Switch partitions after each record, because a request can carry only one batch per partition.
		turn = 1
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	value := bytes.Repeat([]byte("ottla "), w.recordBytes)[:w.recordBytes]
	for i := int64(0); i < count && ctx.Err() == nil; i++ {
		record := &kgo.Record{Partition: int32(i / turn % int64(w.partitions)), Value: value}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil {
				cancel(err)
			}
		})
	}
	return errors.Join(client.Flush(ctx), context.Cause(ctx))
}

// fetch returns a load that reads a topic with librdkafka's or Kafka's performance tool.
func (b *bench) fetch(w workload) load {
	return func(ctx context.Context, k *bed.Broker) (results.Sample, error) {
		topic, err := b.prepare(ctx, k, w)
		if err != nil {
			return results.Sample{}, err
		}
		n := strconv.FormatInt(b.records(w), 10)
		if w.java {
			command := b.bed.Java(k, w.secured, "ConsumerPerformance",
				slices.Concat([]string{"--topic", topic, "--num-records", n}, javaConsumer)...)
			return b.watch(ctx, k, command, fetchedRecords, w)
		}
		args := append([]string{"-t", topic, "-c", n}, rdkafkaConsumer...)
		for p := range w.partitions {
			args = append(args, "-p", strconv.Itoa(p))
		}
		return b.watch(ctx, k, b.bed.Rdkafka(k, w.secured, args...), column("msgs"), w)
	}
}

// fetchLean returns a load that reads a topic with minimal consumers (see leanConsumer). It reads the topic repeatedly
// from the page cache or, if w.cold is set, once from disk.
func (b *bench) fetchLean(w workload) load {
	return func(ctx context.Context, k *bed.Broker) (results.Sample, error) {
		topic, err := b.prepare(ctx, k, w)
		if err != nil {
			return results.Sample{}, err
		}
		return b.readLean(ctx, k, topic, w)
	}
}

// readLean is the measurement of fetchLean, for a topic that has the records of w.
func (b *bench) readLean(ctx context.Context, k *bed.Broker, topic string, w workload) (results.Sample, error) {
	first, last, err := b.timed(k, func(until time.Time) (int64, error) {
		var (
			consumers sync.WaitGroup
			records   atomic.Int64
			errs      [leanConsumers]error
		)
		for i := range leanConsumers {
			c := leanConsumer{topic: topic, records: &records}
			for p := i; p < w.partitions; p += leanConsumers {
				c.partitions = append(c.partitions, int32(p))
			}
			if !w.cold {
				c.until = until
			}
			consumers.Go(func() { errs[i] = c.run(ctx, k.Addr) })
		}
		consumers.Wait()
		return records.Load(), errors.Join(errs[:]...)
	})
	if err == nil && w.cold && last.records != b.records(w) {
		err = fmt.Errorf("read %d of %d records", last.records, b.records(w))
	}
	if err != nil {
		return results.Sample{}, err
	}
	return last.since(first, w), nil
}

// produceAndFollow returns a load in which a leanConsumer follows a producer that writes as fast as it can. It counts
// the records that the consumer has received.
func (b *bench) produceAndFollow(w workload) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		err = withTopic(ctx, k, w.partitions, func(topic string) error {
			c := leanConsumer{topic: topic, follows: true, records: new(atomic.Int64)}
			for p := range int32(w.partitions) {
				c.partitions = append(c.partitions, p)
			}
			following, stop := context.WithCancel(ctx)
			defer stop()
			ended := make(chan error, 1)
			go func() { ended <- c.run(following, k.Addr) }()
			command, sent := b.producer(k, w, topic, endless)
			s, err = b.watch(ctx, k, command, func(line string) (int64, bool) {
				_, ok := sent(line)
				return c.records.Load(), ok
			}, w)
			stop()
			if failed := <-ended; !errors.Is(failed, context.Canceled) {
				return errors.Join(err, fmt.Errorf("the consumer failed: %w", failed))
			}
			return err
		})
		return s, err
	}
}
