package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/sharecheck/history"
)

const (
	// poison starts the values that every consumer releases.
	poison = "poison-"
	// bufferedMax limits the backlog of a producer during an outage, in records.
	bufferedMax        = 200
	transactionTimeout = 5 * time.Second
)

// send starts to write a few records to a partition, and returns their values. done receives the result of each.
func (l *load) send(
	ctx context.Context, client *kgo.Client, partition int, random *rand.Rand, done func(value string, err error),
) (values []string) {
	for range 1 + random.IntN(6) {
		value := fmt.Sprint(l.ids.Add(1))
		sent := l.now()
		if random.IntN(50) == 0 {
			value = poison + value
		}
		values = append(values, value)
		record := &kgo.Record{Topic: topic, Partition: int32(partition), Value: []byte(value)}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			w := history.Write{Span: history.Span{Sent: sent, Done: l.now()}, Acknowledged: err == nil}
			l.update(func(h *history.History) { h.Writes[value] = w })
			done(value, err)
		})
	}
	return values
}

// decide records the outcome of writes.
func (l *load) decide(committed, aborted bool, values ...string) {
	l.update(func(h *history.History) {
		for _, value := range values {
			w := h.Writes[value]
			w.Committed = committed
			w.Aborted = aborted
			h.Writes[value] = w
		}
	})
}

// produce writes to each partition in turn, without transactions. It continues while some partitions are unavailable.
func (l *load) produce(ctx context.Context, random *rand.Rand) {
	client := newClient(l.Brokers, kgo.MaxBufferedRecords(bufferedMax))
	defer client.Close()
	for p := 0; ctx.Err() == nil && !l.draining.Load(); p = (p + 1) % l.Partitions {
		l.send(ctx, client, p, random, func(value string, err error) { l.decide(err == nil, false, value) })
		timing.Sleep(ctx, l.pause/time.Duration(l.Partitions))
	}
	_ = client.Flush(ctx) // It fails only if the run is aborted.
}

// transact commits and aborts transactions. After an error, a new client fences the old one. The last transaction must
// end without an error, so that none remains open.
func (l *load) transact(ctx context.Context, id string, random *rand.Rand) {
	for ctx.Err() == nil {
		client := newClient(l.Brokers, kgo.WithContext(ctx), kgo.TransactionalID(id),
			kgo.TransactionTimeout(transactionTimeout))
		for l.transaction(ctx, client, random) == nil {
			if l.draining.Load() {
				client.Close()
				return
			}
			timing.Sleep(ctx, 2*l.pause)
		}
		client.Close()
		timing.Sleep(ctx, l.pause)
	}
}

func (l *load) transaction(ctx context.Context, client *kgo.Client, random *rand.Rand) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var values []string
	var failed atomic.Bool
	for range 2 {
		values = append(values, l.send(ctx, client, random.IntN(l.Partitions), random, func(_ string, err error) {
			failed.CompareAndSwap(false, err != nil)
		})...)
	}
	if err := client.Flush(ctx); err != nil {
		return err
	}
	if failed.Load() {
		l.decide(false, true, values...)
		return errors.New("failed to write a record")
	}
	timing.Sleep(ctx, l.pause/4) // Consumers find the transaction open.
	commit := random.IntN(3) > 0
	err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	l.decide(commit && err == nil, !commit, values...)
	return err
}
