package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

const (
	compactedTopic       = "accounts"
	compactedSegments    = 75 // of 64 MiB at the default size
	compactedValueBytes  = 500
	tombstonePercentMax  = 5
	tombstoneSlowdownMax = 1.5
)

// tombstone measures what it costs a broker with an empty local copy to remove one key of a large compacted topic, and
// then the tombstone.
func tombstone(ctx context.Context, r *rig) error {
	records := r.mib * mib / compactedValueBytes
	if err := r.fillCompacted(ctx, records); err != nil {
		return err
	}
	b, err := r.startBroker(ctx, "log.cleaner.backoff.ms=500")
	if err != nil {
		return err
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer c.Close()
	before := r.store.Delayed.Counts()
	usual, err := medianLatency(ctx, c, times(min(r.samples, 30)))
	if err == nil {
		key := []byte(strconv.FormatInt(records/2, 10))
		err = c.ProduceSync(ctx, &kgo.Record{Topic: compactedTopic, Key: key}).FirstErr()
	}
	if err != nil {
		return err
	}
	during, err := medianLatency(ctx, c, func(int) bool { return hasLogged(b, " superseded=1 ") })
	if err == nil {
		_, err = medianLatency(ctx, c, func(int) bool { return hasLogged(b, " tombstones=1 ") })
	}
	if err == nil {
		err = r.awaitCheckpoint(ctx, c)
	}
	if err != nil {
		return err
	}
	counts := r.store.Delayed.Counts().Since(before)
	percent := func(kind delayed.Kind) float64 { return 100 * float64(counts.Total(kind).Bytes) / float64(r.mib*mib) }
	r.limit("read", percent(delayed.Get), tombstonePercentMax, "%")
	r.limit("uploaded", percent(delayed.Put), tombstonePercentMax, "%")
	fmt.Printf("  requests: %s\n  another topic's median latency: usually %s, until the key was removed %s\n", counts, usual, during)
	ratio := during.Seconds() / usual.Seconds()
	r.limitRatio("another topic's median latency", ratio, tombstoneSlowdownMax, ratio <= tombstoneSlowdownMax)
	return nil
}

// fillCompacted writes records with distinct keys through a broker of its own, which compacts them and stops.
func (r *rig) fillCompacted(ctx context.Context, records int64) error {
	b, err := r.startBroker(ctx, "log.cleaner.backoff.ms=500")
	if err != nil {
		return err
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(50_000))
	if err != nil {
		return err
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	_, err = admin.CreateTopic(ctx, 1, 1, map[string]*string{
		"cleanup.policy": new("compact"), "delete.retention.ms": new("3000"),
		"segment.bytes": new(strconv.FormatInt(max(r.mib*mib/compactedSegments, mib), 10)),
	}, compactedTopic)
	if _, other := admin.CreateTopic(ctx, 1, 1, nil, "latency"); err != nil || other != nil {
		return errors.Join(err, other)
	}
	value := make([]byte, compactedValueBytes)
	promise := kgo.AbortingFirstErrPromise(c)
	for i := range records {
		record := &kgo.Record{Topic: compactedTopic, Key: strconv.AppendInt(nil, i, 10), Value: value}
		c.Produce(ctx, record, promise.Promise())
	}
	if err := promise.Err(); err != nil {
		return err
	}
	compactSoon := []kadm.AlterConfig{{Name: "max.compaction.lag.ms", Value: new("1000")}}
	if _, err := admin.AlterTopicConfigs(ctx, compactSoon, compactedTopic); err != nil {
		return err
	}
	for !hasLogged(b, fmt.Sprintf(" up_to=%d ", records)) {
		if !timing.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
	return errors.Join(r.awaitCheckpoint(ctx, c), b.Stop(ctx))
}

// awaitCheckpoint writes small records until the next checkpoint is stored. Until then, the next owner would replay
// the recent writes, and their last upload is still to come.
func (r *rig) awaitCheckpoint(ctx context.Context, c *kgo.Client) error {
	if !timing.Sleep(ctx, settleTime) { // for a checkpoint that has started earlier
		return context.Cause(ctx)
	}
	for before := r.store.Delayed.Counts()[checkpointPuts]; r.store.Delayed.Counts()[checkpointPuts] == before; {
		if err := sendSmall(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func hasLogged(b *harness.Broker, text string) bool {
	_, found := b.Find(text)
	return found
}

// medianLatency writes single records until done, which gets their number, reports true.
func medianLatency(ctx context.Context, c *kgo.Client, done func(samples int) bool) (time.Duration, error) {
	took, err := timeEach(ctx, samplePauseMin, done, func() error { return sendSmall(ctx, c) })
	if err != nil {
		return 0, err
	}
	return took.percentile(50), nil
}
