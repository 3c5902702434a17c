package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/txncheck/history"
	"ottla/test/harness/faults"
)

// pollInterval is the time between two fetches of the group's offsets.
const pollInterval = 300 * time.Millisecond

// fetchOffsets fetches the group's committed offsets, and adds them to the history. It requires stable offsets, so the
// broker returns an error while an open transaction has pending ones.
func (l *load) fetchOffsets(ctx context.Context) (map[string]int64, error) {
	o := history.Operation{
		Kind:    history.GroupOffsets,
		Name:    "look",
		Begin:   l.now(),
		Outcome: history.OK,
		Offsets: map[string]int64{},
	}
	responses, err := kadm.NewClient(l.admin).FetchOffsets(kadm.RequireStable(ctx), l.group)
	if err == nil {
		err = responses.Error()
	}
	if err != nil {
		return nil, err
	}
	responses.Each(func(r kadm.OffsetResponse) {
		if r.At >= 0 && r.Topic == l.inputs {
			o.Offsets[l.keys[r.Topic][r.Partition]] = r.At
		}
	})
	o.End = l.now()
	l.add(o)
	return o.Offsets, nil
}

// watchGroup polls the group's offsets until ctx is done.
func (l *load) watchGroup(ctx context.Context) {
	for ctx.Err() == nil {
		_, err := l.fetchOffsets(ctx)
		l.failed(err)
		timing.Sleep(ctx, pollInterval)
	}
}

// markEnds writes a sentinel record (endMark) to each partition of a topic, and returns the offsets of these records.
func (l *load) markEnds(ctx context.Context, topic string) (map[string]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, l.settle)
	defer cancel()
	ends := map[string]int64{}
	for p, key := range l.keys[topic] {
		mark := &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte(endMark)}
		r, err := l.admin.ProduceSync(ctx, mark).First()
		if err != nil {
			return nil, fmt.Errorf("failed to write the end mark of %s: %w", key, err)
		}
		ends[key] = r.Offset
	}
	return ends, nil
}

// awaitCopies waits until the consumer group that copies the input topic has reached the end of that topic. If the
// group stops making progress, that is recorded in the history.
func (l *load) awaitCopies(ctx context.Context) error {
	ends, err := l.markEnds(ctx, l.inputs)
	if err != nil {
		return err
	}
	o := history.Operation{Kind: history.GroupOffsets, Name: "end", Begin: l.now(), Outcome: history.Unknown}
	var before map[string]int64
	for progress := time.Now(); time.Since(progress) < l.stallMax(); timing.Sleep(ctx, pollInterval) {
		offsets, err := l.fetchOffsets(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			o.Error = err.Error()
		case reached(offsets, ends):
			return nil
		case !maps.Equal(offsets, before):
			before = offsets
			progress = time.Now()
			o.Error = fmt.Sprint("still at ", offsets)
		}
	}
	l.mu.Lock()
	if l.mu.failure != nil {
		o.Error += "; the last error of a client was: " + l.mu.failure.Error()
	}
	l.mu.Unlock()
	o.End = l.now()
	l.add(o)
	return nil
}

// reached reports whether the group's offset in each partition is past that partition's last record, whose offset is in
// the second map.
func reached(offsets, ends map[string]int64) bool {
	for key, end := range ends {
		if offsets[key] <= end {
			return false
		}
	}
	return true
}

// stallMax returns how long an open transaction may block readers. It allows for the timeout and the abort that
// follows.
func (o options) stallMax() time.Duration { return 2*o.timeout + 20*time.Second }

// readAgain reads both topics from the beginning at both isolation levels. All clients must have stopped writing.
func (l *load) readAgain(ctx context.Context) error {
	if _, err := l.markEnds(ctx, l.copies); err != nil {
		return err
	}
	return errors.Join(l.readLog(ctx, history.LogCommitted, kgo.ReadCommitted()),
		l.readLog(ctx, history.LogUncommitted, kgo.ReadUncommitted()))
}

// readLog reads each partition up to its final sentinel record, or until reading stalls, and adds the records to the
// history.
func (l *load) readLog(ctx context.Context, kind history.Kind, isolation kgo.IsolationLevel) error {
	from := map[string]map[int32]kgo.Offset{}
	unfinished := map[string]int64{}
	for topic, keys := range l.keys {
		from[topic] = map[int32]kgo.Offset{}
		for p, key := range keys {
			from[topic][int32(p)] = kgo.NewOffset().At(0)
			unfinished[key] = 0
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(l.brokers...), kgo.Dialer(faults.Dial), kgo.DisableClientMetrics(),
		kgo.FetchIsolationLevel(isolation), kgo.ConsumePartitions(from))
	if err != nil {
		return err
	}
	defer client.Close()
	o := history.Operation{Kind: kind, Name: "end", Begin: l.now(), Outcome: history.OK}
	for len(unfinished) > 0 {
		reading, cancel := context.WithTimeout(ctx, l.stallMax())
		records := client.PollFetches(reading).Records()
		idle := reading.Err() != nil
		cancel()
		if idle && len(records) == 0 {
			o.Outcome = history.Unknown
			o.Offsets = unfinished
			break
		}
		o.Read = append(o.Read, l.seen(records)...)
		for _, r := range records {
			key := l.keys[r.Topic][r.Partition]
			unfinished[key] = r.Offset + 1
			if string(r.Value) == endMark {
				delete(unfinished, key)
			}
		}
	}
	o.End = l.now()
	l.add(o)
	return ctx.Err()
}
