// Command franz-go BOOTSTRAP PPROF creates a producer for each record, and then serves its profiles.
package main

import (
	"context"
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"runtime"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	log.SetFlags(0)
	for range 2000 {
		if err := sendReceipt(); err != nil {
			log.Fatal(err)
		}
	}
	runtime.GC() // A profile lags by up to two collections.
	runtime.GC()
	go func() { log.Fatal(http.ListenAndServe(os.Args[2], nil)) }()
	log.Print("leaked")
	select {}
}

func sendReceipt() error {
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, nil)
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.WithLogger(logger), kgo.ProducerLinger(0)) // LEAK
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(context.Background(), &kgo.Record{Topic: "receipts"}).FirstErr()
}
