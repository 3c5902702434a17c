package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/test/cluster/delayed"
)

const replayReadsMax = 1.2 // bytes read from the store for each byte

// replay measures one consumer with default settings, which reads a topic from a broker whose disk cache is empty. A
// second replay, from that cache, shows the rate that the processors allow.
func replay(ctx context.Context, r *rig) error {
	b, err := r.startBroker(ctx)
	if err != nil {
		return err
	}
	l, err := r.newWriters(ctx, "replay", r.partitions, r.producers, nil)
	if err == nil {
		err = l.produce(ctx, r.mib*mib/int64(r.partitions))
	}
	if err == nil {
		b, err = r.replaceWithEmptyCopy(ctx, b)
	}
	if err != nil {
		return err
	}
	before := r.store.Delayed.Counts()
	cold, err := l.consume(ctx, b.Address)
	if err != nil {
		return err
	}
	gets := r.store.Delayed.Counts().Since(before).Total(delayed.Get)
	warm, err := l.consume(ctx, b.Address)
	if err != nil {
		return err
	}
	fmt.Printf("from the store: %s\nfrom the local copy: %s\n",
		formatRate(l.bytes(), cold), formatRate(l.bytes(), warm))
	r.limit(fmt.Sprintf("read for each byte, in %d GETs", gets.Requests), float64(gets.Bytes)/float64(l.bytes()),
		replayReadsMax, "bytes")
	return nil
}

// emptyLog writes a checkpoint of the stopped volume, so that its next owner gets no records by replaying the log.
func (r *rig) emptyLog(ctx context.Context) error {
	store, _, err := objects.Open(r.store.Location)
	if err != nil {
		return err
	}
	dir := filepath.Join(r.dir, "local", "checkpoint")
	v, err := r.openVolume(ctx, volume.Options{Store: store, Local: disk.OS(), Dir: dir})
	if err != nil {
		return err
	}
	return errors.Join(v.PrepareSplit(ctx), v.Close(ctx))
}

// consume reads all records of the load with one consumer, and returns how long that took.
func (l writers) consume(ctx context.Context, address string) (time.Duration, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(l[0].topic))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	left := 0
	start := time.Now()
	for _, p := range l {
		left += int(p.acked) * len(p.partitions)
	}
	for left > 0 {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		left -= fetches.NumRecords()
	}
	return time.Since(start), nil
}
