package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

const (
	splitVolumes = 3
	// splitProducers is a multiple of splitVolumes, so that the partitions of a producer remain in one volume.
	splitProducers = 6
	// splitAftermath is how long the producers continue after the split, while the volumes remove each other's data.
	splitAftermath = 2 * time.Second
)

// split grows three brokers from one volume to three under load. Each producer sends its next request as soon as the
// last one is acknowledged, so its longest wait is the pause of its slowest partition.
func split(ctx context.Context, r *rig) error {
	for range splitVolumes {
		if _, err := r.startBroker(ctx); err != nil {
			return err
		}
	}
	l, err := r.newWriters(ctx, "split", r.partitions, splitProducers, nil)
	if err != nil {
		return err
	}
	perPartition := max(r.mib*mib/int64(r.partitions), 1)
	if err := errors.Join(l.produce(ctx, perPartition), r.useCoordinators(ctx, "split")); err != nil {
		return err
	}
	start := time.Now()
	filled := l.bytes()
	before := r.store.Delayed.Counts()
	fmt.Printf("before the split: %d partitions, %.0f MiB\n", r.partitions, float64(filled)/mib)
	grown := make(chan struct{})
	loadErr := make(chan error)
	go func() {
		loadErr <- each(ctx, l, func(ctx context.Context, p *producer) error {
			return p.produceUntil(ctx, grown, r.mib == 0)
		})
	}()
	err = r.grow(ctx)
	close(grown)
	if err := errors.Join(err, <-loadErr); err != nil {
		l.printWaiting()
		return err
	}
	fmt.Printf("produced during the split: %s\n  requests: %s\n",
		formatRate(l.bytes()-filled, time.Since(start)), r.store.Delayed.Counts().Since(before))
	byLeader, err := r.pin(ctx, l)
	if err != nil {
		return err
	}
	for i, name := range [splitVolumes]string{"the parent", "the first child", "the second child"} {
		printTime("longest wait for an acknowledgement on "+name, byLeader[r.cluster.Brokers[i].Address].longestWait())
	}
	return l.verify(ctx)
}

func (r *rig) grow(ctx context.Context) error {
	_, err := r.command(ctx, "cluster", "grow", "--store", r.store.Location,
		"--volumes", fmt.Sprint(splitVolumes), "--yes")
	if err != nil {
		return err
	}
	if err := harness.AwaitSpread(ctx, r.cluster.Brokers, splitVolumes); err != nil {
		return err
	}
	timing.Sleep(ctx, splitAftermath)
	return context.Cause(ctx)
}

// useCoordinators stores a transactional id and a group's offset, so that a split must close and open their state too.
func (r *rig) useCoordinators(ctx context.Context, topic string) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(r.cluster.Addresses()...), kgo.TransactionalID(topic))
	if err != nil {
		return err
	}
	defer c.Close()
	if _, _, err := c.ProducerID(ctx); err != nil {
		return err
	}
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 0, -1)
	return kadm.NewClient(c).CommitAllOffsets(ctx, topic, offsets)
}

// produceUntil resets longestWait, and sends one request at a time until stop is closed.
func (p *producer) produceUntil(ctx context.Context, stop <-chan struct{}, small bool) error {
	p.inFlight = 1
	p.longestWait = 0
	return p.produce(ctx, func() []byte {
		switch {
		case isClosed(stop):
			return nil
		case small:
			return p.small
		}
		return p.bulk
	})
}
