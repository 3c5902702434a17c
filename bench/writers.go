package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// writers is the set of producers that write to one topic.
type writers []*producer

// withAdmin calls f with a client that waits as long as a slow broker needs.
func withAdmin(brokers []string, f func(*kadm.Client) error) error {
	c, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...), kgo.RequestTimeoutOverhead(10*time.Minute))
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetTimeoutMillis(int32(silenceMax.Milliseconds()))
	return f(c)
}

func (r *rig) admin(f func(*kadm.Client) error) error { return withAdmin(r.cluster.Addresses(), f) }

// newWriters creates a topic, and divides its partitions among at most the given number of producers. That number must
// be a multiple of the number of volumes, because a producer writes to one broker.
func (r *rig) newWriters(
	ctx context.Context, topic string, partitions, producers int, config map[string]*string,
) (writers, error) {
	err := r.admin(func(c *kadm.Client) error {
		_, err := c.CreateTopic(ctx, int32(partitions), 1, config, topic)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("failed to create the topic %s: %w", topic, err)
	}
	l := make(writers, min(producers, partitions))
	for i := range l {
		l[i] = &producer{brokers: r.cluster.Addresses(), topic: topic, inFlight: inFlightMax}
		for partition := i; partition < partitions; partition += len(l) {
			l[i].partitions = append(l[i].partitions, int32(partition))
		}
	}
	return l, each(ctx, l, func(ctx context.Context, p *producer) error { return p.init(ctx, r.requestKiB<<10) })
}

// produce produces at least the given number of bytes to each partition.
func (l writers) produce(ctx context.Context, bytes int64) error {
	return each(ctx, l, func(ctx context.Context, p *producer) error { return p.produceBytes(ctx, bytes) })
}

// verify reads all records back, and prints the result.
func (l writers) verify(ctx context.Context) error {
	start := time.Now()
	if err := each(ctx, l, func(ctx context.Context, p *producer) error { return p.verify(ctx) }); err != nil {
		return err
	}
	records := 0
	for _, p := range l {
		records += int(p.acked) * len(p.partitions)
	}
	fmt.Printf("read back all %d acknowledged records: %s\n", records, formatRate(l.bytes(), time.Since(start)))
	return nil
}

// printWaiting describes the producers that have unacknowledged requests. They must have stopped.
func (l writers) printWaiting() {
	for _, p := range l {
		if len(p.window) > 0 {
			fmt.Printf("  producer %d has %d of %d records acknowledged in each partition; its last error from a broker: %v\n", p.id, p.acked, p.sent, p.lastErr)
		}
	}
}

// bytes returns the size of the acknowledged batches. It may be called while the producers run.
func (l writers) bytes() (total int64) {
	for _, p := range l {
		total += p.bytes.Load()
	}
	return total
}

// longestWait returns the longest wait for an acknowledgement. The producers must have stopped.
func (l writers) longestWait() (longest time.Duration) {
	for _, p := range l {
		longest = max(longest, p.longestWait)
	}
	return longest
}

func formatRate(bytes int64, took time.Duration) string {
	return fmt.Sprintf("%.1f MiB in %.1f s, %.1f MB/s",
		float64(bytes)/mib, took.Seconds(), float64(bytes)/1e6/took.Seconds())
}

// retain returns the configuration of a topic that keeps about the given number of bytes in each partition.
func retain(bytes int64) map[string]*string {
	return map[string]*string{
		"retention.bytes": new(strconv.FormatInt(bytes, 10)),
		"segment.bytes":   new(strconv.FormatInt(min(max(bytes/2, mib), 1<<30), 10)),
	}
}

// deleteSoon holds the settings with which a broker frees space within seconds.
var deleteSoon = []string{
	"store.delete.delay.ms=5000", "log.retention.check.interval.ms=5000", "log.segment.delete.delay.ms=1000",
}
