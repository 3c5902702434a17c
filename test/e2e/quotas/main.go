// Command quotas is the franz-go client of run.sh:
//
//	quotas produce BROKER NAME         writes to the topic NAME with the client id NAME, as fast as allowed
//	quotas consume BROKER NAME         reads that topic from its start
//	quotas steady BROKER NAME [USER]   writes a record about every 10 ms for 10 s, and prints the median latency
//	                                   in ms; the user's password is in $PASSWORD
//	quotas sources BROKER TOPIC        creates ten million producers with 100,000 client ids
//	quotas compare OTTLA KAFKA         runs the scenarios of scenarios.go against both brokers, and prints a table
//
// produce and consume print the throughput of record values in MB/s, measured over 30 s. They skip the first 15 s, in
// which a broker may allow a burst. Rate.java and rate.py do the same.
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const (
	valueBytes       = 10_000
	settle, measured = 15 * time.Second, 30 * time.Second
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "quotas:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 3 {
		return errors.New("usage: quotas produce|consume|steady|sources BROKER NAME [USER], or quotas compare OTTLA KAFKA")
	}
	mode := args[0]
	name := args[2]
	if mode == "compare" {
		return compare(args[1], args[2])
	}
	if mode == "sources" {
		return manySources(args[1], name)
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(args[1]), kgo.ClientID(name), kgo.DefaultProduceTopic(name),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
	}
	if mode == "consume" {
		opts = append(opts, kgo.ConsumeTopics(name))
	}
	if len(args) > 3 {
		opts = append(opts, kgo.SASL(scram.Auth{User: args[3], Pass: os.Getenv("PASSWORD")}.AsSha512Mechanism()))
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if mode == "steady" {
		return steady(ctx, c)
	}
	var records atomic.Int64
	go func() {
		for value := make([]byte, valueBytes); ctx.Err() == nil; {
			if mode == "consume" {
				records.Add(int64(c.PollFetches(ctx).NumRecords()))
				continue
			}
			c.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				if err == nil {
					records.Add(1)
				}
			})
		}
	}()
	<-time.After(settle)
	before := records.Load()
	<-time.After(measured)
	fmt.Printf("%.2f\n", float64(records.Load()-before)*valueBytes/1e6/measured.Seconds())
	return nil
}

func steady(ctx context.Context, c *kgo.Client) error {
	var took []time.Duration
	// The pauses are random. With a fixed interval, an application would either always or never wait for another
	// application's fsync.
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); <-time.After(rand.N(20 * time.Millisecond)) {
		began := time.Now()
		if err := c.ProduceSync(ctx, kgo.StringRecord("steady")).FirstErr(); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	fmt.Printf("%.3f\n", took[len(took)/2].Seconds()*1000)
	return nil
}
