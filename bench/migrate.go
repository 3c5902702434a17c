package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/investigate/storm"
)

// copyMax limits the wait for a copy, which normally takes seconds.
const copyMax = 3 * time.Minute

var (
	peakMemory = results.Metric{Name: "peak-rss", Title: "peak resident memory", Unit: "MiB", Better: results.Lower}
	// copyOptions let the brokers delete the backlogs of earlier measurements.
	copyOptions = bed.Options{
		Config: []string{
			"log.segment.bytes=134217728", "log.retention.bytes=134217728", "log.retention.check.interval.ms=5000",
		},
	}
)

// migrateSections returns the sections on `ottla migrate`.
func (b *bench) migrateSections() []section {
	return []section{
		{
			Section: results.Section{
				Name:    "migrate",
				Title:   "Copy from Kafka",
				Metrics: []results.Metric{throughput, peakMemory},
				About: "[`ottla migrate`](../migrate/move.md) and MirrorMaker 2 each copy 12 partitions from the same Kafka to an Ottla as shipped. Records are not compressed, and are in batches of 16 KiB. " +
					"A backlog is one transaction in the source's page cache. The measurement starts when its first records are durable on the target, and ends when all are. " +
					"MirrorMaker is warmed up like Kafka, is [tuned](#method), and does not translate offsets. It has the heap of its script, 256 MiB to 2 GiB. " +
					"Memory is the peak since the start of the process: of the whole broker for Ottla, and of MirrorMaker without its target.",
			},
			brokers: []results.Broker{results.MirrorMaker, results.Ottla}, options: copyOptions, setUp: b.startCopy,
			rows: []row{
				{name: "1,000,000 records of 1 KiB", load: b.copyBacklog(with(kibibyte, javaBatches), 1_000_000)},
				{name: "3,000,000 records of 100 B", load: b.copyBacklog(with(small, javaBatches), 3_000_000)},
			},
		},
		{
			Section: results.Section{
				Name:  "cut-over",
				Title: "Copy many producers and partitions",
				Metrics: []results.Metric{
					{Name: "copy", Title: "copy", Unit: "s", Better: results.Lower},
					{Name: "finish", Title: "cut-over", Unit: "s", Better: results.Lower},
					peakMemory,
				},
				About: "The producers have each written one record to one partition of another Ottla. The idle partitions are on Kafka, each with a record and a committed offset. The copy includes `ottla migrate start`, and the cut-over is the whole run of `ottla migrate finish`. Memory is that of the receiving broker.",
			},
			brokers: []results.Broker{results.Ottla}, fresh: true,
			rows: []row{
				{name: "10,000,000 single-use producers", load: b.move(results.Ottla, b.manyProducers)},
				{name: "1,000 idle partitions", load: b.move(results.Kafka, idlePartitions)},
			},
		},
	}
}

// copiedTopic returns the name of the topic that is copied to k.
func copiedTopic(k *bed.Broker) string { return storm.TopicPrefix + "to-" + string(k.Kind) }

// startCopy makes k follow an empty topic of Kafka.
func (b *bench) startCopy(ctx context.Context, k *bed.Broker) error {
	source, err := b.broker(ctx, results.Kafka, copyOptions)
	if err != nil {
		return err
	}
	if err := source.CreateTopic(ctx, copiedTopic(k), kibibyte.partitions); err != nil {
		return err
	}
	if k.Kind == results.MirrorMaker {
		return k.Mirror(ctx, source, copiedTopic(k))
	}
	return b.migrate(ctx, k, "start", "--from", source.Addr)
}

func (b *bench) migrate(ctx context.Context, k *bed.Broker, args ...string) error {
	command := append([]string{b.bed.Ottla(), "migrate"}, args...)
	command = append(command, "-b", k.Addr, "--topics", copiedTopic(k))
	_, err := b.bed.Output(ctx, command...)
	return err
}

// awaitOffsets waits until the sum of a topic's end offsets is at least want, and returns it.
func awaitOffsets(ctx context.Context, k *bed.Broker, topic string, want int64) (sum int64, err error) {
	err = k.Admin(ctx, func(ctx context.Context, admin *kadm.Client) error {
		return k.Await(ctx, copyMax, func() bool {
			ends, err := admin.ListEndOffsets(ctx, topic)
			sum = 0
			ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
			return err == nil && ends.Error() == nil && sum >= want
		})
	})
	if err != nil {
		return sum, fmt.Errorf("topic %s has %d of %d offsets: %w", topic, sum, want, err)
	}
	return sum, nil
}

// copyBacklog returns a load that gives a running copy a backlog. A transaction hides the records until all are
// written, so that the producer neither limits the copy nor takes its processor time.
func (b *bench) copyBacklog(w workload, records int64) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		source, topic, records := b.running[results.Kafka], copiedTopic(k), b.number(records)
		client, err := newFiller(source, topic, w, kgo.TransactionalID(topic), kgo.TransactionTimeout(copyMax))
		if err != nil {
			return s, err
		}
		defer client.Close()
		err = errors.Join(client.BeginTransaction(), fillWith(ctx, client, w, records), b.bed.Sync(ctx))
		if err != nil {
			return s, err
		}
		before, err := awaitOffsets(ctx, k, topic, 0)
		if err := errors.Join(err, source.CacheTopic(topic)); err != nil {
			return s, err
		}
		b.beginCounting(k)
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return s, err
		}
		// An idle copy takes up to a second to notice new records. That is its latency, and not its throughput.
		first, err := awaitOffsets(ctx, k, topic, before+1)
		if err != nil {
			return s, err
		}
		start := time.Now()
		rest := max(before+records-first, 0)
		if _, err := awaitOffsets(ctx, k, topic, before+records); err != nil {
			return s, err
		}
		s = values(map[string]float64{
			throughput.Name: float64(rest) * float64(w.recordBytes) / 1e6 / time.Since(start).Seconds(),
		})
		used, err := bed.ReadMemory(k.PID())
		s.Values[peakMemory.Name] = used.Peak
		return s, err
	}
}

// move returns a load that moves a topic from a new source. create fills the topic, and returns its number of records.
func (b *bench) move(
	from results.Broker, create func(ctx context.Context, source *bed.Broker, topic string) (int64, error),
) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		source, err := b.bed.NewBroker(ctx, from, bed.Options{})
		if err != nil {
			return s, err
		}
		defer func() { err = errors.Join(err, source.Discard()) }()
		records, err := create(ctx, source, copiedTopic(k))
		if err := errors.Join(err, b.bed.Sync(ctx)); err != nil {
			return s, err
		}
		start := time.Now()
		if err := b.migrate(ctx, k, "start", "--from", source.Addr); err != nil {
			return s, err
		}
		if _, err := awaitOffsets(ctx, k, copiedTopic(k), records); err != nil {
			return s, err
		}
		s = values(map[string]float64{"copy": time.Since(start).Seconds()})
		start = time.Now()
		if err := b.migrate(ctx, k, "finish"); err != nil {
			return s, err
		}
		s.Values["finish"] = time.Since(start).Seconds()
		used, err := bed.ReadMemory(k.PID())
		s.Values[peakMemory.Name] = used.Peak
		return s, err
	}
}

func (b *bench) manyProducers(ctx context.Context, source *bed.Broker, topic string) (int64, error) {
	if err := source.CreateTopic(ctx, topic, 1); err != nil {
		return 0, err
	}
	o := stormOf(source, topic, time.Hour)
	o.Mode = storm.Fast
	o.MaxProducers = b.number(10_000_000)
	o.RecordBytes = 0
	_, err := storm.Run(ctx, o, nil)
	return o.MaxProducers, err
}

func idlePartitions(ctx context.Context, source *bed.Broker, topic string) (int64, error) {
	const n = 1000
	if err := source.CreateTopic(ctx, topic, n); err != nil {
		return 0, err
	}
	err := fill(ctx, source, topic, workload{recordBytes: 100, batchBytes: oneRecord, partitions: n}, n)
	if err != nil {
		return 0, err
	}
	return n, source.Admin(ctx, func(ctx context.Context, admin *kadm.Client) error {
		offsets := kadm.Offsets{}
		for p := range int32(n) {
			offsets.AddOffset(topic, p, 1, -1)
		}
		// The first commit fails until Kafka has created its offsets topic.
		return source.Await(ctx, copyMax, func() bool { return admin.CommitAllOffsets(ctx, "readers", offsets) == nil })
	})
}
