// Command fill creates 10,000 topics with 10 partitions each, and a group for each topic, on the broker at the given
// address. See ../measure.sh.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const topics, partitions = 10_000, 10

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: fill HOST:PORT")
	}
	if err := fill(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func fill(ctx context.Context, address string) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer admin.Close()
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprintf("topic-%05d", i))
	}
	for some := range slices.Chunk(names, 500) {
		created, err := admin.CreateTopics(ctx, partitions, 1, nil, some...)
		if err == nil {
			err = created.Error()
		}
		if err != nil {
			return err
		}
	}
	for _, name := range names {
		offsets := kadm.Offsets{}
		for p := range int32(partitions) {
			offsets.AddOffset(name, p, 0, -1)
		}
		if err := admin.CommitAllOffsets(ctx, "reads-"+name, offsets); err != nil {
			return err
		}
	}
	return nil
}
