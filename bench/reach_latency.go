package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

// samplePauseMin is the shortest pause between two latency samples. It equals the default of store.commit.interval.ms,
// so that the broker's write to the store for one sample does not delay the next sample.
const samplePauseMin = 100 * time.Millisecond

// storeLatency measures how long franz-go takes to write a single record and to run a transaction, with the default
// store.commit.interval.ms. It only prints the results, and checks no limits.
func storeLatency(ctx context.Context, r *rig) error {
	if _, err := r.startBroker(ctx, deleteSoon...); err != nil {
		return err
	}
	if _, err := r.newWriters(ctx, "latency", 1, 1, nil); err != nil {
		return err
	}
	if err := r.sampleLatencies(ctx, "idle"); err != nil {
		return err
	}
	l, err := r.newWriters(ctx, "busy", r.partitions, r.producers, retain(1024*mib/int64(r.partitions)))
	if err != nil {
		return err
	}
	start := time.Now()
	sampled := make(chan struct{})
	loadErr := make(chan error)
	go func() {
		loadErr <- each(ctx, l, func(ctx context.Context, p *producer) error {
			return p.producePaced(ctx, float64(r.busyRate)*1e6/float64(len(l)), sampled)
		})
	}()
	err = r.sampleLatencies(ctx, "busy")
	close(sampled)
	err = errors.Join(err, <-loadErr)
	fmt.Printf("the load of the busy volume: %s\n", formatRate(l.bytes(), time.Since(start)))
	return err
}

// producePaced produces until stop is closed. It starts at a random time, so that several producers do not send in
// bursts.
func (p *producer) producePaced(ctx context.Context, bytesPerSecond float64, stop <-chan struct{}) error {
	interval := time.Duration(float64(len(p.bulk)*len(p.partitions)) / bytesPerSecond * float64(time.Second))
	next := time.Now().Add(rand.N(interval + 1))
	return p.produce(ctx, func() []byte {
		if isClosed(stop) || !timing.Sleep(ctx, time.Until(next)) {
			return nil
		}
		next = next.Add(interval)
		return p.bulk
	})
}

func (r *rig) sampleLatencies(ctx context.Context, volume string) error {
	record := func(c *kgo.Client) error { return sendSmall(ctx, c) }
	if err := r.sample(ctx, volume+" volume, a record with acks=all", record); err != nil {
		return err
	}
	return r.sample(ctx, volume+" volume, a transaction of one record", func(c *kgo.Client) error {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
		if err := record(c); err != nil {
			return err
		}
		return c.EndTransaction(ctx, kgo.TryCommit)
	}, kgo.TransactionalID(volume))
}

// sample runs an operation repeatedly, and prints the median and the 99th percentile of its duration.
func (r *rig) sample(ctx context.Context, name string, operation func(*kgo.Client) error, opts ...kgo.Opt) error {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(r.cluster.Addresses()...), kgo.ProducerLinger(0))...)
	if err != nil {
		return err
	}
	defer c.Close()
	took, err := timeEach(ctx, samplePauseMin, times(r.samples), func() error { return operation(c) })
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Printf("%s: %s\n", name, took)
	return nil
}

// sendSmall writes a small record to the topic latency, and waits for its acknowledgement.
func sendSmall(ctx context.Context, c *kgo.Client) error {
	return c.ProduceSync(ctx, &kgo.Record{Topic: "latency", Value: make([]byte, smallBytes)}).FirstErr()
}
