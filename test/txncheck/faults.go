package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// startMax is the timeout for a broker to start. It allows for a busy machine.
const startMax = 5 * time.Minute

// killRepeatedly injects faults at random intervals, until ctx is done or the load has run for l.duration, not counting
// the time that the faults take. If it returns nil, a broker is serving.
func (l *load) killRepeatedly(ctx context.Context, random *rand.Rand) (err error) {
	left, next := l.duration, l.killAndStart
	if len(l.brokers) > 1 {
		c := &cluster{load: l, random: random, volumes: 1, outages: map[string][]time.Duration{}}
		if c.direct, err = kgo.NewClient(kgo.SeedBrokers(l.brokers...), kgo.Dialer(dial), kgo.DisableClientMetrics(), oldVersions()); err != nil {
			return err
		}
		defer c.direct.Close()
		defer c.summarize()
		if len(l.grow) > 0 {
			return c.growUnderFaults(ctx)
		}
		next = c.injectIntoOwner
	}
	for {
		life := l.killEvery/2 + time.Duration(random.Int64N(int64(l.killEvery)))
		wait(ctx, min(life, left))
		if left -= life; left <= 0 || ctx.Err() != nil {
			return nil
		}
		if err := next(); err != nil {
			return err
		}
	}
}

// killAndStart kills and restarts the broker. It is the only fault in a run with a single broker.
func (l *load) killAndStart() error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	if l.servers.kafka != nil {
		l.kills++
		return l.servers.restartKafka(ctx)
	}
	if err := errors.Join(l.kill(0), l.servers.cluster.Relaunch(0)); err != nil {
		return err
	}
	return awaitBroker(ctx, l.admin)
}

// signal sends a signal to a broker.
func (l *load) signal(broker int, s syscall.Signal) error {
	if err := l.servers.cluster.Brokers[broker].Signal(s); err != nil {
		return fmt.Errorf("failed to send signal %d to the broker at %s: %w", s, l.brokers[broker], err)
	}
	return nil
}

// kill kills brokers together, and returns when they have exited.
func (l *load) kill(brokers ...int) (err error) {
	for _, b := range brokers {
		l.kills++
		err = errors.Join(err, l.signal(b, syscall.SIGKILL))
	}
	for _, b := range brokers {
		l.servers.cluster.Brokers[b].Kill()
		l.servers.exited(b)
	}
	return err
}

// awaitEnd waits until a broker no longer accepts connections.
func (l *load) awaitEnd(broker int) error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	for ctx.Err() == nil {
		c, err := dial(ctx, "tcp", l.brokers[broker])
		if err != nil {
			return nil
		}
		c.Close()
		wait(ctx, 10*time.Millisecond)
	}
	return fmt.Errorf("the broker at %s still accepts connections after SIGTERM", l.brokers[broker])
}

func awaitBroker(ctx context.Context, client *kgo.Client) error {
	for {
		err := client.Ping(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the broker does not respond: %w", err)
		}
		wait(ctx, 50*time.Millisecond)
	}
}
