package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/bench/bed"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

const historyMiBMax = 300

// history measures a store whose partitions have years of small weekly segments. It does so twice: when a broker meets
// all the files, and after it has merged them. The limit applies to the second time.
func history(ctx context.Context, r *rig) error {
	store, _, err := objects.Open(r.store.Location)
	if err != nil {
		return err
	}
	h := &pastLoad{rig: r, objects: store, first: time.Now().Add(-time.Duration(r.weeks) * week)}
	if err := h.generate(ctx); err != nil {
		return fmt.Errorf("failed to generate the history: %w", err)
	}
	fmt.Println("before merging:")
	start := time.Now()
	counts := r.store.Delayed.Counts()
	b, err := r.addBroker(ctx) // The wait for the tail would count in the time and the requests.
	if err == nil {
		err = h.measure(ctx, b, "the start", start, counts)
	}
	if err == nil {
		err = b.Stop(ctx)
	}
	if err == nil {
		err = h.merge(ctx)
	}
	if err == nil {
		fmt.Println("after merging:")
		err = h.checkpoint(ctx, nil) // The broker itself would write it within ten minutes.
	}
	if err != nil {
		return err
	}
	return h.measureSettled(ctx)
}

// merge runs a broker until it has merged all segments. That stands for years of work, so neither the broker nor the
// store has its usual delays.
func (h *pastLoad) merge(ctx context.Context) error {
	h.store.Delayed.SetDelays(delayed.Delays{})
	defer h.store.Delayed.SetDelays(h.delays)
	b, err := h.startBroker(ctx, "log.retention.check.interval.ms=2000", "store.commit.interval.ms=0")
	if err != nil {
		return err
	}
	return errors.Join(h.awaitQuiet(ctx), printMemory("memory of the broker that has merged", b), b.Stop(ctx))
}

func (h *pastLoad) measureSettled(ctx context.Context) error {
	first, err := h.startBroker(ctx)
	if err != nil {
		return err
	}
	if _, err := first.Await(ctx, loadedText); err != nil {
		return err
	}
	standby, err := h.startBroker(ctx)
	if err != nil {
		return err
	}
	killedAt := time.Now()
	counts := h.store.Delayed.Counts()
	first.Kill()
	if err := h.measure(ctx, standby, "the kill", killedAt, counts); err != nil {
		return err
	}
	used, err := bed.ReadMemory(standby.Pid())
	h.limit("peak resident memory", used.Peak, historyMiBMax, "MiB")
	return err
}

// measure reports the takeover by b, since an event with the given time and counts, and a reset by time.
func (h *pastLoad) measure(
	ctx context.Context, b *harness.Broker, event string, at time.Time, counts delayed.Counts,
) error {
	loaded, err := b.Await(ctx, loadedText)
	if err != nil {
		return err
	}
	if !strings.Contains(loaded.Text, " failed=0 ") {
		return fmt.Errorf("some partitions were not loaded: %s", loaded.Text)
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RequestTimeoutOverhead(10*time.Minute))
	if err != nil {
		return err
	}
	defer c.Close()
	records := make([]*kgo.Record, h.partitions)
	for i := range records {
		records[i] = &kgo.Record{Topic: historyTopic, Partition: int32(i), Value: []byte("new")}
	}
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	printTime("from "+event+" until each partition has acknowledged a new record", time.Since(at))
	fmt.Println("  requests:", h.store.Delayed.Counts().Since(counts))
	if err := printMemory("memory after the takeover", b); err != nil {
		return err
	}
	counts = h.store.Delayed.Counts()
	at = time.Now()
	if err := h.resetByTime(ctx, kadm.NewClient(c)); err != nil {
		return err
	}
	printTime("a reset by time of all partitions", time.Since(at))
	fmt.Println("  requests:", h.store.Delayed.Counts().Since(counts))
	return printMemory("memory after the reset", b)
}

// resetByTime looks up a recent week in all partitions, and commits the offsets for a group.
func (h *pastLoad) resetByTime(ctx context.Context, c *kadm.Client) error {
	target := h.weeks - 2
	listed, err := c.ListOffsetsAfterMilli(ctx, h.millis(target), historyTopic)
	if err != nil {
		return err
	}
	for i := range int32(h.partitions) {
		if got, want := listed[historyTopic][i], int64(target*weeklyRecords); got.Err != nil || got.Offset != want {
			return errors.Join(fmt.Errorf("partition %d: got the offset %d, want %d", i, got.Offset, want), got.Err)
		}
	}
	return c.CommitAllOffsets(ctx, historyTopic, listed.Offsets())
}

// awaitQuiet waits until the volume has had no commit for the time of -quiet.
func (h *pastLoad) awaitQuiet(ctx context.Context) error {
	start := time.Now()
	for position, changed := uint64(0), start; timing.Sleep(ctx, time.Second); {
		last, err := volume.Last(ctx, h.objects)
		switch {
		case err != nil:
			return err
		case last.Position != position:
			position = last.Position
			changed = time.Now()
		case time.Since(changed) >= h.quiet:
			fmt.Printf("merging took %.0f s\n", changed.Sub(start).Seconds())
			return nil
		}
	}
	return context.Cause(ctx)
}

func printMemory(name string, b *harness.Broker) error {
	used, err := bed.ReadMemory(b.Pid())
	fmt.Printf("%s: %.0f MiB resident, %.0f MiB at the peak\n", name, used.Resident, used.Peak)
	return err
}
