// Command gate stands in for a test suite that uses franz-go: gate ADDRESS leaking|healthy.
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
		log.Fatal("usage: gate ADDRESS leaking|healthy")
	}
	producers := 25
	records := 3
	if os.Args[2] == "leaking" {
		producers = 12
		records = 1
	}
	for range producers {
		if err := useProducer(os.Args[1], records); err != nil {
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
