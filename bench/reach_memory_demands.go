package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/bench/bed"
	"ottla/internal/investigate/storm"
	"ottla/internal/protocol/batch"
)

// The fleets have 200,000 entries in all. Each has its own connection, because a bucket makes one too slow.
const demandFleets, demandFleetProducers, largeWritersPerCodec = 20, 100, 2

// demand is a load that runs until it fails, or until stop is closed.
type demand func(ctx context.Context, stop <-chan struct{}) error

// prepareDemands returns the writers of the section demanding, and a storm. The fleets have already made the broker's
// hot table grow.
func prepareDemands(ctx context.Context, k *bed.Broker) (demands []demand, err error) {
	const fleetTopic, largeTopic, stormTopic = "fleet", "large", storm.TopicPrefix + "memory"
	for _, topic := range []string{fleetTopic, largeTopic, stormTopic} {
		if err := createReady(ctx, k, topic, fleetPartitions); err != nil {
			return nil, err
		}
	}
	fleets := make([]*fleet, demandFleets)
	var places []**fleet
	for i := range fleets {
		places = append(places, &fleets[i])
	}
	start := time.Now()
	err = each(ctx, places, func(ctx context.Context, f **fleet) (err error) {
		*f, err = newFleet(ctx, k, fleetTopic, demandFleetProducers)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("failed to start the fleets: %w", err)
	}
	fmt.Printf("the fleets have written their first %d batches in %.1f s\n",
		demandFleets*demandFleetProducers*fleetPartitions*fleetRampRounds, time.Since(start).Seconds())
	for _, f := range fleets {
		demands = append(demands, func(ctx context.Context, stop <-chan struct{}) error {
			return f.write(ctx, k, func() bool { return !isClosed(stop) })
		})
	}
	for codec := batch.CodecGzip; codec <= batch.CodecZstd; codec++ {
		records, err := eventBatch(codec, largeRecords)
		if err != nil {
			return nil, err
		}
		for range largeWritersPerCodec {
			demands = append(demands, repeatRequest(k, produceRequest(largeTopic, 1, records)))
		}
	}
	return append(demands, stormDemand(k, stormTopic)), nil
}

func repeatRequest(k *bed.Broker, req *kmsg.ProduceRequest) demand {
	return func(ctx context.Context, stop <-chan struct{}) error {
		return pipeline(ctx, k.Addr, func() (*kmsg.ProduceRequest, error) {
			if isClosed(stop) {
				return nil, nil
			}
			return req, nil
		})
	}
}

func stormDemand(k *bed.Broker, topic string) demand {
	return func(ctx context.Context, stop <-chan struct{}) error {
		o := stormOf(k, topic, 5*time.Second)
		o.Mode = storm.Wide
		o.Partitions = fleetPartitions
		o.Connections = 4
		o.Keep = true
		for !isClosed(stop) {
			if _, err := storm.Run(ctx, o, nil); err != nil {
				return fmt.Errorf("the storm has failed: %w", err)
			}
		}
		return nil
	}
}

// beside runs the demands until load returns.
func beside(ctx context.Context, demands []demand, load func() error) error {
	stop := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		ended <- each(ctx, demands, func(ctx context.Context, d demand) error { return d(ctx, stop) })
	}()
	err := load()
	close(stop)
	return errors.Join(err, <-ended)
}
