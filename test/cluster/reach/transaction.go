package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

const (
	// transactionMax and transactionRestedMax limit the median time, back to back and after a rest.
	transactionMax, transactionRestedMax = 520 * time.Millisecond, 330 * time.Millisecond

	transactionBrokers = 3
	transactionTopic   = "transaction"
	// transactionSamples is small, because the times consist of the store's fixed delays.
	transactionSamples = 11
	// transactionRest is long enough for the markers and the final record of a transaction to be committed.
	transactionRest = 400 * time.Millisecond
)

type transactionCase struct {
	name    string
	version int16
	rest    time.Duration // before each transaction; without it, the time includes the markers of the previous one
}

var transactionCases = []transactionCase{
	{"version 2, after a rest", 2, transactionRest}, {"version 2, back to back", 2, 0},
	{"version 1, after a rest", 1, transactionRest}, {"version 1, back to back", 1, 0},
}

// transaction times franz-go's transactions on one volume and across three brokers. Each writes a record to each of
// three partitions.
func transaction(ctx context.Context, r *run) error {
	single, err := r.transactionMedians(ctx, 1)
	if err != nil {
		return err
	}
	spread, err := r.transactionMedians(ctx, transactionBrokers)
	if err != nil {
		return err
	}
	for i, c := range transactionCases {
		limit := transactionMax
		if c.rest > 0 {
			limit = transactionRestedMax
		}
		r.limitTime(c.name+", one volume", single[i], limit)
		r.limitTime(c.name+", three brokers", spread[i], limit)
	}
	return nil
}

// transactionMedians returns the median time of each of transactionCases.
func (r *run) transactionMedians(ctx context.Context, brokers int) (medians []time.Duration, err error) {
	err = r.withCluster(ctx, brokers, 0, func(ctx context.Context, r *run) error {
		l, err := r.newLoad(ctx, transactionTopic, transactionBrokers, transactionBrokers, nil)
		if err != nil {
			return err
		}
		if _, err := r.pin(ctx, l); err != nil { // checks that every broker has a partition
			return err
		}
		for _, c := range transactionCases {
			took, err := r.timeTransactions(ctx, c)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			slices.Sort(took)
			medians = append(medians, took[len(took)/2])
			fmt.Printf("a cluster of %d, %s: median %s of %v\n", brokers, c.name, took[len(took)/2], took)
		}
		return nil
	})
	return medians, err
}

func (r *run) timeTransactions(ctx context.Context, c transactionCase) (took []time.Duration, err error) {
	if err := r.lowerTransactionVersion(ctx, c.version); err != nil {
		return nil, err
	}
	var adds addCounter
	client, err := kgo.NewClient(kgo.SeedBrokers(r.cluster.Addresses()...), kgo.TransactionalID(c.name), kgo.WithHooks(&adds),
		kgo.DefaultProduceTopic(transactionTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for range 1 + transactionSamples {
		if !timing.Sleep(ctx, c.rest) {
			return nil, context.Cause(ctx)
		}
		start := time.Now()
		if err := transact(ctx, client); err != nil {
			return nil, err
		}
		took = append(took, time.Since(start).Round(time.Millisecond))
	}
	if n := adds.Load(); (n > 0) != (c.version < 2) {
		return nil, fmt.Errorf("the client used another version: it sent %d AddPartitionsToTxn requests", n)
	}
	return took[1:], nil // The first sample includes connecting and getting a producer id.
}

func transact(ctx context.Context, c *kgo.Client) error {
	if err := c.BeginTransaction(); err != nil {
		return err
	}
	results := kgo.AbortingFirstErrPromise(c)
	for partition := range int32(transactionBrokers) {
		c.Produce(ctx, &kgo.Record{Partition: partition, Value: make([]byte, smallBytes)}, results.Promise())
	}
	if err := c.Flush(ctx); err != nil {
		return err
	}
	return errors.Join(results.Err(), c.EndTransaction(ctx, kgo.TryCommit))
}

func (r *run) lowerTransactionVersion(ctx context.Context, version int16) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(r.cluster.Addresses()...))
	if err != nil {
		return err
	}
	defer c.Close()
	const safeDowngrade = 2
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "transaction.version", MaxVersionLevel: version, UpgradeType: safeDowngrade}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// addCounter counts a client's AddPartitionsToTxn requests, which only version 1 has.
type addCounter struct{ atomic.Int64 }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (a *addCounter) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.AddPartitionsToTxn.Int16() {
		a.Add(1)
	}
}
