package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness/faults"
)

// checkAtRest checks a cluster whose clients have finished. It stops the brokers.
func checkAtRest(ctx context.Context, o options, out io.Writer) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(o.brokers...), kgo.Dialer(faults.Dial))
	if err != nil {
		return err
	}
	err = faults.Retry(ctx, o.stallMax(), func(ctx context.Context) error {
		return checkNothingOpen(ctx, kadm.NewClient(client), out)
	})
	client.Close()
	return errors.Join(err, o.servers.CheckStore(ctx, out, true))
}

// checkNothingOpen fails if a coordinator or a partition, including those of internal topics, has an open transaction.
func checkNothingOpen(ctx context.Context, admin *kadm.Client, out io.Writer) error {
	open, err := admin.ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	if err != nil {
		return err
	}
	if len(open) > 0 {
		return fmt.Errorf("unfinished transactions: %+v", open.Sorted())
	}
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err = errors.Join(err, topics.Error()); err != nil {
		return err
	}
	described, err := admin.DescribeProducers(ctx, topics.TopicsSet())
	if err != nil {
		return err
	}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if d, found := described[p.Topic].Partitions[p.Partition]; !found || d.Err != nil {
			err = errors.Join(fmt.Errorf("failed to describe the producers of %s-%d", p.Topic, p.Partition), d.Err)
		}
	})
	described.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset >= 0 {
			err = errors.Join(err, fmt.Errorf("hanging transaction: %+v", p))
		}
	})
	if err == nil {
		fmt.Fprintf(out, "no transaction is open on any of %d partitions\n", len(described.SortedPartitions()))
	}
	return err
}
