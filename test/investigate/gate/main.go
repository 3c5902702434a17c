// Command gate stands in for a test suite that uses franz-go: gate ADDRESS leaking|healthy|batches|repaired.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: gate ADDRESS leaking|healthy|batches|repaired")
	}
	suite := map[string]struct{ producers, records int }{
		"leaking":  {12, 1},
		"healthy":  {25, 3},
		"batches":  {12, 10},
		"repaired": {1, 120},
	}[os.Args[2]]
	for range suite.producers {
		if err := useProducer(os.Args[1], suite.records); err != nil {
			log.Fatal(err)
		}
	}
}

func useProducer(address string, count int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		return err
	}
	defer client.Close()
	var records []*kgo.Record
	for i := range count {
		records = append(records, kgo.KeyStringRecord(fmt.Sprint("key-", i), "2 apples"))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}
