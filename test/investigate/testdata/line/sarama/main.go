// Command sarama BOOTSTRAP PPROF creates a producer for each record, and then serves its profiles.
package main

import (
	"errors"
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"runtime"

	"github.com/IBM/sarama"
)

func main() {
	log.SetFlags(0)
	sarama.Logger = log.Default()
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
	config := sarama.NewConfig()
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer(os.Args[1:2], config) // LEAK
	if err != nil {
		return err
	}
	_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "receipts"})
	return errors.Join(err, producer.Close())
}
