package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// volumes is the number of volumes of a store that starts at level 2.
const volumes = 3

// createSpread creates a topic with a partition for each volume.
func createSpread(ctx context.Context, client *kgo.Client, name string) error {
	_, err := kadm.NewClient(client).CreateTopic(ctx, volumes, 1, nil, name)
	return err
}

func valueAt(name string, partition int32, offset int64) string {
	return fmt.Sprintf("%s/%d/%d", name, partition, offset)
}

// writeSpread appends the offsets in [start, end) to each partition. The client must use kgo.ManualPartitioner.
func writeSpread(ctx context.Context, client *kgo.Client, name string, start, end int64) error {
	var records []*kgo.Record
	for p := range int32(volumes) {
		for offset := start; offset < end; offset++ {
			records = append(records, &kgo.Record{Topic: name, Partition: p, Value: []byte(valueAt(name, p, offset))})
		}
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// verifySpread waits until it has read the offsets below end from each partition, and checks their values.
func verifySpread(ctx context.Context, address, name string, end int64) error {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(name))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for left := volumes * end; left > 0; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%s lacks %d records: %w", name, left, err)
		}
		for _, r := range fetches.Records() {
			left--
			if r.Offset >= end || string(r.Value) != valueAt(name, r.Partition, r.Offset) {
				return fmt.Errorf("partition %d of %s has %q at offset %d", r.Partition, name, r.Value, r.Offset)
			}
		}
	}
	return nil
}
