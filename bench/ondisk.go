package main

import (
	"context"
	"fmt"
	"time"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/measure"
)

const (
	onDiskBytes  = 2_000_000_000
	warmingBytes = onDiskBytes / 10 // enough for Kafka's compiler
	onDiskMax    = 10 * time.Minute
)

// produceToDisk writes onDiskBytes as fast as the broker takes them, and stops the clock when they are on disk. So a broker that
// leaves them in the page cache pays for the write too.
func (b *bench) produceToDisk(w workload) load {
	return func(ctx context.Context, k *bed.Broker) (s results.Sample, err error) {
		bytes := b.number(onDiskBytes)
		if b.warming {
			bytes = warmingBytes
		}
		err = withTopic(ctx, k, w.partitions, func(topic string) error {
			s, err = b.untilOnDisk(ctx, k, w, topic, bytes/int64(w.recordBytes))
			return err
		})
		return s, err
	}
}

// untilOnDisk measures from the first line in which the tool reports a record, which leaves the start of the tool out.
func (b *bench) untilOnDisk(ctx context.Context, k *bed.Broker, w workload, topic string, count int64) (results.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, onDiskMax)
	defer cancel()
	var (
		began       time.Time
		before      measure.Process
		usageErr    error
		first, last int64
	)
	command, records := b.producer(k, w, topic, endless)
	err := b.bed.Follow(ctx, command, func(line string) bool {
		n, ok := records(line)
		if !ok || n == 0 {
			return true
		}
		if last = n; first == 0 {
			began, first = time.Now(), n
			before, usageErr = k.Usage()
		}
		return usageErr == nil && last-first < count
	})
	switch {
	case err != nil:
		return results.Sample{}, err
	case usageErr != nil:
		return results.Sample{}, usageErr
	case last-first < count:
		return results.Sample{}, fmt.Errorf("the tool ended after %d of %d records", last-first, count)
	}
	if err := b.bed.Sync(ctx); err != nil {
		return results.Sample{}, err
	}
	took, megabytes := time.Since(began).Seconds(), float64(last-first)*float64(w.recordBytes)/1e6
	after, err := k.Usage()
	if err != nil {
		return results.Sample{}, err
	}
	return values(map[string]float64{"throughput": megabytes / took, "cpu": (after.CPU - before.CPU).Seconds() / (megabytes / 1000)}), nil
}
