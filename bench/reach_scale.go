package main

import (
	"context"
	"fmt"
	"time"
)

const (
	// linkBytesPerSecond is each broker's bandwidth to the store. It is so low that six brokers on two cores are
	// limited by their links, as they would be on separate machines.
	linkBytesPerSecond = 5_000_000
	// scaleProducers is the number of producers for each broker. Their requests in flight fill its link for 2 s.
	scaleProducers = 2
)

// scale compares the throughput of three and six brokers with that of one. Each broker gets the same load, and the time
// runs until the slowest has acknowledged all of it.
func scale(ctx context.Context, r *rig) error {
	single, err := r.throughputOf(ctx, 1)
	if err != nil {
		return err
	}
	for _, c := range []struct {
		brokers  int
		ratioMin float64
	}{{3, 2.7}, {6, 5}} {
		got, err := r.throughputOf(ctx, c.brokers)
		if err != nil {
			return err
		}
		ratio := got / single
		r.limitRatio(fmt.Sprintf("throughput of %d brokers compared with one", c.brokers), ratio, c.ratioMin,
			ratio >= c.ratioMin)
	}
	return nil
}

func (r *rig) throughputOf(ctx context.Context, brokers int) (bytesPerSecond float64, err error) {
	err = r.withCluster(ctx, brokers, linkBytesPerSecond, func(ctx context.Context, r *rig) error {
		l, err := r.newWriters(ctx, "scale", brokers*r.partitions, brokers*scaleProducers, nil)
		if err != nil {
			return err
		}
		if _, err := r.pin(ctx, l); err != nil {
			return err
		}
		before := r.store.Delayed.Counts()
		start := time.Now()
		if err := l.produce(ctx, r.mib*mib/int64(r.partitions)); err != nil {
			return err
		}
		took := time.Since(start)
		counts := r.store.Delayed.Counts().Since(before)
		bytesPerSecond = float64(l.bytes()) / took.Seconds()
		fmt.Printf("a cluster of %d: %s; checkpoints completed in that time: %d\n  requests: %s\n",
			brokers, formatRate(l.bytes(), took), counts[checkpointPuts].Requests, counts)
		return l.verify(ctx)
	})
	return bytesPerSecond, err
}
