package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/test/harness"
)

const (
	topic, group, retention = "orders", "billing", "123456789000"
	// Each run writes batches of batchBytes, one at a time. The first count is for a data directory, and fills several
	// segments. The second is for a cluster's store, and exceeds the 1,000 writes to the store's log after which a
	// broker makes a checkpoint.
	batches, storeBatches, batchBytes = 150, 1100, 16 << 10
)

// data tracks everything that the brokers have acknowledged so far.
type data struct {
	format
	values     []string // the records that a read_committed consumer sees
	committed  int64    // the group's offset
	producer   int64
	sequence   int32  // the sequence number of the producer's next batch
	last       []byte // the producer's last batch
	lastOffset int64
	run        int               // the number of earlier runs
	checkpoint bool              // whether this run must leave a checkpoint in the store for the next one
	source     string            // the address of the broker from which topics are copied
	postgres   *harness.Postgres // nil unless the store has its log there
	newestEnd  int64             // the end offset of each partition of newest
	imported   bool              // whether this run serves a store that this version has imported
}

func (d *data) use(ctx context.Context, b *harness.Broker) error {
	seed := kgo.SeedBrokers(b.Address)
	client, err := kgo.NewClient(seed, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	if d.values == nil {
		err = d.create(ctx, client)
	} else {
		err = d.verify(ctx, client, seed)
	}
	if err == nil && d.transactions {
		err = d.transact(ctx, seed)
	}
	if err == nil && d.shares {
		err = useQueue(ctx, b, client, d.run)
	}
	if err == nil && d.copies {
		err = d.useCopies(ctx, b, client)
	}
	if err == nil && d.merged {
		err = useMerged(ctx, b, client, d.run)
	}
	if err == nil && d.database {
		err = d.useNewest(ctx, b, client)
	}
	if err != nil {
		return err
	}
	if err := d.write(ctx, client); err != nil {
		return err
	}
	return d.verify(ctx, client, seed)
}

func (d *data) create(ctx context.Context, client *kgo.Client) error {
	configs := map[string]*string{"retention.ms": new(retention), "segment.bytes": new("1048576")}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, configs, topic); err != nil {
		return err
	}
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
	if err != nil {
		return err
	}
	d.producer = resp.ProducerID
	return kerr.ErrorForCode(resp.ErrorCode)
}

// write produces more batches, and commits a group offset. It keeps the same producer id and continues its sequence
// numbers across broker restarts.
func (d *data) write(ctx context.Context, client *kgo.Client) (err error) {
	count := batches
	if d.checkpoint {
		count = storeBatches
	}
	for range count {
		value := fmt.Sprint("record ", len(d.values), strings.Repeat(" ", batchBytes))
		records := []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}}
		d.last, err = batch.Build(nil, batch.Header{ProducerID: d.producer, BaseSequence: d.sequence}, 0, records)
		if err != nil {
			return err
		}
		if d.lastOffset, err = produce(ctx, client, d.last); err != nil {
			return err
		}
		d.values = append(d.values, value)
		d.sequence++
	}
	d.committed = d.lastOffset - 7
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, d.committed, -1)
	return kadm.NewClient(client).CommitAllOffsets(ctx, group, offsets)
}

func produce(ctx context.Context, client *kgo.Client, records []byte) (offset int64, err error) {
	metadata, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err != nil {
		return 0, err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: metadata[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
	}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.BaseOffset, kerr.ErrorForCode(p.ErrorCode)
}

// transact aborts one transaction and commits another, with the same transactional id in each run.
func (d *data) transact(ctx context.Context, seed kgo.Opt) error {
	client, err := kgo.NewClient(seed, kgo.TransactionalID("payments"), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		value := fmt.Sprint("transaction ", len(d.values), commit)
		err := errors.Join(
			client.BeginTransaction(),
			client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(),
			client.EndTransaction(ctx, commit),
		)
		if err != nil {
			return err
		}
		if commit {
			d.values = append(d.values, value)
		}
	}
	return nil
}

func (d *data) verify(ctx context.Context, client *kgo.Client, seed kgo.Opt) error {
	admin := kadm.NewClient(client)
	configs, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == retention }) {
		return errors.New("the topic has lost its retention.ms")
	}
	offsets, err := admin.FetchOffsets(ctx, group)
	if got, _ := offsets.Lookup(topic, 0); err != nil || got.At != d.committed {
		return errors.Join(fmt.Errorf("the group's offset is %d, want %d", got.At, d.committed), err)
	}
	if offset, err := produce(ctx, client, d.last); err != nil || offset != d.lastOffset {
		return errors.Join(fmt.Errorf("a retried batch got offset %d, want %d", offset, d.lastOffset), err)
	}
	return d.verifyRecords(ctx, seed)
}

func (d *data) verifyRecords(ctx context.Context, seed kgo.Opt) error {
	consumer, err := kgo.NewClient(seed, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer consumer.Close()
	var values []string
	for offset := int64(-1); offset < d.lastOffset; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("after offset %d: %w", offset, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			values = append(values, string(r.Value))
			offset = r.Offset
		})
	}
	if !slices.Equal(values, d.values) {
		return fmt.Errorf("read %d records that differ from the %d that were acknowledged", len(values), len(d.values))
	}
	return nil
}
