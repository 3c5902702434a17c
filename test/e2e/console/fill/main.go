// Command fill creates topics with 100,000 partitions in all on the broker at the given address, writes a record to
// every 97th partition, and commits offsets on all partitions for one group per topic. See ../scale.sh.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	partitionsTotal = 100_000
	partitionsBatch = 5000 // in one request
	filledEvery     = 97
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: fill HOST:PORT TOPICS")
	}
	topics, err := strconv.Atoi(os.Args[2])
	if err != nil || topics < 1 || partitionsTotal%topics != 0 {
		log.Fatalf("the number of topics must divide %d", partitionsTotal)
	}
	if err := fill(context.Background(), os.Args[1], topics); err != nil {
		log.Fatal(err)
	}
}

func fill(ctx context.Context, address string, topics int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	partitions := partitionsTotal / topics
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprintf("topic-%05d", i))
	}
	if err := create(ctx, admin, names, partitions); err != nil {
		return err
	}
	var records []*kgo.Record
	for i := 0; i < partitionsTotal; i += filledEvery {
		records = append(records, &kgo.Record{
			Topic:     names[i/partitions],
			Partition: int32(i % partitions),
			Value:     []byte("v"),
		})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	for _, name := range names {
		for from := 0; from < partitions; from += partitionsBatch {
			offsets := kadm.Offsets{}
			for p := from; p < min(from+partitionsBatch, partitions); p++ {
				offsets.AddOffset(name, int32(p), 0, -1)
			}
			if err := admin.CommitAllOffsets(ctx, "reads-"+name, offsets); err != nil {
				return err
			}
		}
	}
	return nil
}

func create(ctx context.Context, admin *kadm.Client, names []string, partitions int) error {
	for some := range slices.Chunk(names, max(partitionsBatch/partitions, 1)) {
		created, err := admin.CreateTopics(ctx, int32(min(partitions, partitionsBatch)), 1, nil, some...)
		if err = cmp.Or(err, created.Error()); err != nil {
			return err
		}
		for count := partitionsBatch; count < partitions; count += partitionsBatch {
			grown, err := admin.UpdatePartitions(ctx, min(count+partitionsBatch, partitions), some...)
			if err = cmp.Or(err, grown.Error()); err != nil {
				return err
			}
		}
	}
	return nil
}
