package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/base/timing"
	"ottla/internal/investigate/measure"
)

// repeat runs one worker per client. Each worker calls the given function in a loop, and repeat measures how fast these
// calls are. It excludes each worker's first call, which sets up connections and coordinators, and the following half
// second.
func (b *bench) repeat(
	ctx context.Context, k *bed.Broker, clients []*kgo.Client, once func(ctx context.Context, worker, times int) error,
) (results.Sample, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	for worker := range clients {
		workers.Go(func() {
			if err := once(ctx, worker, 0); err != nil {
				cancel(err)
			}
		})
	}
	if err := wait(ctx, &workers); err != nil {
		return results.Sample{}, err
	}
	begin := time.Now().Add(b.seconds(0.5))
	end := begin.Add(b.counted())
	took := make([]measure.Histogram, len(clients))
	for worker := range clients {
		workers.Go(func() {
			for times := 1; ctx.Err() == nil; times++ {
				began := time.Now()
				if began.After(end) {
					return
				}
				if err := once(ctx, worker, times); err != nil {
					cancel(err)
				}
				if began.After(begin) {
					took[worker].Record(time.Since(began))
				}
			}
		})
	}
	timing.Sleep(ctx, time.Until(begin))
	b.beginCounting(k)
	before, err := b.takeReading(k, 0)
	if err := wait(ctx, &workers); err != nil {
		return results.Sample{}, err
	}
	seconds := time.Since(begin).Seconds()
	after, err2 := b.takeReading(k, 0)
	var all measure.Histogram
	for i := range took {
		all.Add(&took[i])
	}
	if err := errors.Join(err, err2); err != nil {
		return results.Sample{}, err
	}
	if all.Count == 0 {
		return results.Sample{}, errors.New("no operation completed during the measurement")
	}
	return after.withCores(before, map[string]float64{
		"rate":     float64(all.Count) / seconds,
		"p99":      all.Quantile(0.99).Seconds() * 1000,
		"cpu-each": float64((after.cpu - before.cpu).Microseconds()) / float64(all.Count),
	}), nil
}

// wait waits for all workers, or returns the cause of ctx if that is done first. A worker can block forever if the
// broker has died, because a producer does not abandon a record in flight without a response.
func wait(ctx context.Context, workers *sync.WaitGroup) error {
	done := make(chan struct{})
	go func() {
		workers.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// clients creates n clients, and returns them with a function that closes them.
func clients(n int, options func(i int) []kgo.Opt) (all []*kgo.Client, end func(), err error) {
	end = func() {
		for _, c := range all {
			c.Close()
		}
	}
	for i := range n {
		c, err := kgo.NewClient(options(i)...)
		if err != nil {
			end()
			return nil, nil, err
		}
		all = append(all, c)
	}
	return all, end, nil
}

// transactions returns a load in which each producer commits transactions in a loop, each with one record of 1 KiB.
func (b *bench) transactions(producers int) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		err = withTopic(ctx, k, 12, func(topic string) error {
			all, end, err := clients(producers, func(i int) []kgo.Opt {
				return []kgo.Opt{
					kgo.SeedBrokers(k.Addr), kgo.DefaultProduceTopic(topic),
					kgo.TransactionalID(fmt.Sprintf("%s-%d", topic, i)), kgo.ProducerLinger(0),
				}
			})
			if err != nil {
				return err
			}
			defer end()
			value := make([]byte, 1<<10)
			s, err = b.repeat(ctx, k, all, func(ctx context.Context, worker, _ int) error {
				c := all[worker]
				return errors.Join(c.BeginTransaction(), c.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(),
					c.EndTransaction(ctx, kgo.TryCommit))
			})
			return err
		})
		if err != nil || k.Kind != results.Ottla {
			return s, err
		}
		took, err := b.bed.TimeSync()
		s.Values[syncTime.Name] = took.Seconds() * 1000
		return s, err
	}
}

const groupWorkers = 32

// commitOffsets measures how fast the broker handles offset commits. Each request commits the offset of one partition
// for a group without members.
func (b *bench) commitOffsets(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
	err = withTopic(ctx, k, 1, func(topic string) error {
		all, end, err := clients(groupWorkers, func(int) []kgo.Opt { return []kgo.Opt{kgo.SeedBrokers(k.Addr)} })
		if err != nil {
			return err
		}
		defer end()
		s, err = b.repeat(ctx, k, all, func(ctx context.Context, worker, times int) error {
			offsets := kadm.Offsets{}
			offsets.AddOffset(topic, 0, int64(times), -1)
			group := fmt.Sprintf("%s-%d-%d", topic, worker, times%16)
			return kadm.NewClient(all[worker]).CommitAllOffsets(ctx, group, offsets)
		})
		return err
	})
	return s, err
}

// consumeOnce measures single-use consumers. Each joins a new group, reads a record, commits, and leaves.
func (b *bench) consumeOnce(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
	err = withTopic(ctx, k, 1, func(topic string) error {
		all, end, err := clients(groupWorkers, func(int) []kgo.Opt {
			return []kgo.Opt{kgo.SeedBrokers(k.Addr), kgo.DefaultProduceTopic(topic)}
		})
		if err != nil {
			return err
		}
		defer end()
		if err := all[0].ProduceSync(ctx, &kgo.Record{Value: []byte("read me")}).FirstErr(); err != nil {
			return err
		}
		s, err = b.repeat(ctx, k, all, func(ctx context.Context, worker, times int) error {
			c, err := kgo.NewClient(kgo.SeedBrokers(k.Addr), kgo.ConsumeTopics(topic),
				kgo.ConsumerGroup(fmt.Sprintf("%s-%d-%d", topic, worker, times)), kgo.DisableAutoCommit())
			if err != nil {
				return err
			}
			defer c.Close()
			return errors.Join(c.PollFetches(ctx).Err(), c.CommitUncommittedOffsets(ctx), c.LeaveGroupContext(ctx))
		})
		return err
	})
	return s, err
}
