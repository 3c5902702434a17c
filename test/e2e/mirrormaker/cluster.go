package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
)

const (
	topic      = "mail.out"
	group      = "mailer"
	partitions = 3
	// largeBytes is the size of a record above the default limits of producers and topics.
	largeBytes = 2_000_000
	// stateMax limits one reading of a cluster's state.
	stateMax = 30 * time.Second
)

// cluster is a client of Kafka or Ottla.
type cluster struct {
	*kgo.Client
	admin   *kadm.Client
	address string
}

func connect(address string) (*cluster, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("writer"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchMaxBytes(2*largeBytes))
	return &cluster{client, kadm.NewClient(client), address}, err
}

// write adds an aborted transaction between two committed ones, and moves the group to the end. The last record
// has a large key.
func (c *cluster) write(ctx context.Context, label string, to ...int32) error {
	for i, outcome := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		var records []*kgo.Record
		for _, p := range to {
			records = append(records, &kgo.Record{
				Topic:     topic,
				Partition: p,
				Value:     fmt.Appendf(nil, "%s-%d", label, i),
			})
		}
		if i == 2 {
			records[len(records)-1].Key = make([]byte, largeBytes)
		}
		err := errors.Join(c.BeginTransaction(), c.ProduceSync(ctx, records...).FirstErr(),
			c.EndTransaction(ctx, outcome))
		if err != nil {
			return err
		}
	}
	ends, err := c.admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return err
	}
	return query.Retry(ctx, func() error { return c.admin.CommitAllOffsets(ctx, group, ends.Offsets()) })
}

// state describes the topic without offsets: its retention, its committed records, and which the group has not read.
func (c *cluster) state(ctx context.Context) (text string, err error) {
	configs, err := query.On(c.Client).Settings(ctx, topic)
	if err != nil {
		return "", err
	}
	for _, config := range configs {
		if config.Key == "retention.ms" {
			text = "retention.ms=" + config.Value + "\n"
		}
	}
	committed, err := c.admin.FetchOffsets(ctx, group)
	if err != nil {
		return "", err
	}
	records, err := c.read(ctx)
	for p := range records {
		text += fmt.Sprintf("partition %d:", p)
		for _, r := range records[p] {
			text += fmt.Sprintf(" %s/%d", r.Value, len(r.Key))
			if r.Offset >= committed[topic][r.Partition].At {
				text += "(unread)"
			}
		}
		text += "\n"
	}
	return text, err
}

// read returns the committed records of each partition.
func (c *cluster) read(ctx context.Context) (records [partitions][]*kgo.Record, err error) {
	ends, err := c.admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return records, err
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.address), kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return records, err
	}
	defer consumer.Close()
	var next [partitions]int64
	for p, end := range ends[topic] {
		for next[p] < end.Offset && err == nil {
			fetches := consumer.PollFetches(ctx)
			for r := range fetches.RecordsAll() {
				next[r.Partition] = r.Offset + 1
				if !r.Attrs.IsControl() {
					records[r.Partition] = append(records[r.Partition], r)
				}
			}
			err = fetches.Err()
		}
	}
	return records, err
}

// has returns an error unless the cluster has the given state. It outlasts ctx, so that a timeout shows the difference.
func (c *cluster) has(ctx context.Context, want string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stateMax)
	defer cancel()
	got, err := c.state(ctx)
	if err == nil && got != want {
		return fmt.Errorf("%s has\n%swant\n%s", c.address, got, want)
	}
	return err
}
