package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

const (
	steadyInterval = time.Millisecond // between two records
	steadyP99Max   = 5                // times that of a bare INSERT
	steadyPutsMax  = 0.2              // times those on a bucket alone
	// steadyOverrunMax is how long the load may continue after -steady, for the compaction and its checkpoint.
	steadyOverrunMax = 2 * time.Minute
	// bareConnections lets each INSERT start on schedule, unless the database stalls.
	bareConnections = 16
	// settledAfter is the time without an upload after which the checkpoints of earlier writes are complete.
	settledAfter = 3 * time.Second
)

var (
	checkpointPuts = delayed.Class{Kind: delayed.Put, Prefix: "base/"}
	dataPuts       = delayed.Class{Kind: delayed.Put, Prefix: "data/"}
	bytesWritten   = regexp.MustCompile(` bytes_written=(\d+) `)
)

// steadyResult is what the load has measured on one store.
type steadyResult struct {
	p99, bareP99    time.Duration
	puts, quietPuts float64 // a second; the latter before the compaction
}

// steadyLoad measures 1,000 small records a second, while the same volume compacts a topic and writes checkpoints. It
// does so with the database and on a bucket alone, regardless of -log.
func steadyLoad(ctx context.Context, r *rig) error {
	var with, without steadyResult
	for _, system := range []struct {
		title, log string
		result     *steadyResult
	}{{"with the database:", logPostgres, &with}, {"on a bucket alone:", "", &without}} {
		fmt.Println(system.title)
		o := r.options
		o.log = system.log
		err := o.withRig(ctx, func(ctx context.Context, r *rig) (err error) {
			*system.result, err = r.measureSteady(ctx)
			return err
		})
		if err != nil {
			return err
		}
	}
	ratio := with.p99.Seconds() / with.bareP99.Seconds()
	r.limitRatio("the 99th percentile, compared with a bare INSERT", ratio, steadyP99Max, ratio <= steadyP99Max)
	quiet := with.quietPuts / without.quietPuts
	r.limit("PUTs before the compaction, compared with a bucket alone", quiet, steadyPutsMax, "times")
	r.limit("PUTs in all, compared with a bucket alone", with.puts/without.puts, steadyPutsMax, "times")
	return nil
}

func (r *rig) measureSteady(ctx context.Context) (result steadyResult, err error) {
	b, err := r.startBroker(ctx, "log.cleaner.backoff.ms=500")
	if err != nil {
		return result, err
	}
	if err := r.fillWithRepeats(ctx); err != nil {
		return result, err
	}
	if r.database != nil {
		if result.bareP99, err = r.measureBare(ctx); err != nil {
			return result, err
		}
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.DefaultProduceTopic("latency"), kgo.ProducerLinger(0))
	if err != nil {
		return result, err
	}
	defer c.Close()
	value := make([]byte, smallBytes)
	if err := c.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil { // It gets a producer id.
		return result, err
	}
	before := r.store.Delayed.Counts()
	start := time.Now()
	putRate := func() float64 {
		return float64(r.store.Delayed.Counts().Since(before).Total(delayed.Put).Requests) / time.Since(start).Seconds()
	}
	result.p99, err = onSchedule(ctx, "a record", func(ctx context.Context, done func(error)) {
		c.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { done(err) })
	}, func(ctx context.Context) error {
		timing.Sleep(ctx, r.steady/3)
		result.quietPuts = putRate()
		err := r.compact(ctx, b, start.Add(r.steady+steadyOverrunMax))
		timing.Sleep(ctx, r.steady-time.Since(start))
		return err
	})
	result.puts = putRate()
	counts := r.store.Delayed.Counts().Since(before)
	fmt.Printf("  %.0f s with %d checkpoints; %.1f PUTs a second, and %.1f before the compaction\n  requests: %s\n",
		time.Since(start).Seconds(), counts[checkpointPuts].Requests, result.puts, result.quietPuts, counts)
	return result, err
}

// fillWithRepeats creates the topics, and fills the one to be compacted. Every fourth record supersedes the one before
// it, so a compaction must rewrite every segment. It returns when the broker has come to rest.
func (r *rig) fillWithRepeats(ctx context.Context) error {
	const segments = 16
	c, err := kgo.NewClient(kgo.SeedBrokers(r.cluster.Addresses()...),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	config := map[string]*string{"segment.bytes": new(fmt.Sprint(max(r.mib*mib/segments, mib)))}
	_, err = admin.CreateTopic(ctx, 1, 1, config, compactedTopic)
	if _, other := admin.CreateTopic(ctx, 1, 1, nil, "latency"); err != nil || other != nil {
		return errors.Join(err, other)
	}
	value := make([]byte, recordBytes)
	promise := kgo.AbortingFirstErrPromise(c)
	for i := range r.mib * mib / recordBytes {
		key := strconv.AppendInt(nil, i*3/4, 10)
		c.Produce(ctx, &kgo.Record{Topic: compactedTopic, Key: key, Value: value}, promise.Promise())
	}
	if err := promise.Err(); err != nil {
		return err
	}
	for before := (delayed.Count{Requests: -1}); before != r.store.Delayed.Counts()[dataPuts]; {
		before = r.store.Delayed.Counts()[dataPuts]
		if !timing.Sleep(ctx, settledAfter) {
			return context.Cause(ctx)
		}
	}
	syscall.Sync() // The page cache would otherwise be written back in the measured time.
	return nil
}

// compact turns compaction on, and returns when that has rewritten the topic and a checkpoint has been stored.
func (r *rig) compact(ctx context.Context, b *harness.Broker, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	before, start := r.store.Delayed.Counts()[checkpointPuts], time.Now()
	err := r.admin(func(c *kadm.Client) error {
		policy := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}
		responses, err := c.AlterTopicConfigs(ctx, policy, compactedTopic)
		if err != nil {
			return err
		}
		return responses[0].Err
	})
	if err != nil {
		return err
	}
	line, err := b.Await(ctx, "msg=compacted")
	if err != nil {
		return err
	}
	var written int64
	if match := bytesWritten.FindStringSubmatch(line.Text); match != nil {
		written, _ = strconv.ParseInt(match[1], 10, 64) // After an error, the check below fails.
	}
	if written < r.mib*mib/2 {
		return fmt.Errorf("the compaction has rewritten less than half of the topic: %s", line.Text)
	}
	fmt.Printf("  the compaction wrote %s\n", formatRate(written, line.At.Sub(start)))
	return b.Poll(ctx, func() error {
		if r.store.Delayed.Counts()[checkpointPuts] == before {
			return errors.New("no checkpoint was stored in the measured time; -mib may be too small")
		}
		return nil
	})
}

// measureBare returns the 99th percentile of a bare INSERT at the rate of the records, while the broker is idle.
func (r *rig) measureBare(ctx context.Context) (time.Duration, error) {
	table, err := newBareTable(ctx, r.database.URL, bareConnections)
	if err != nil {
		return 0, err
	}
	defer table.Close()
	return onSchedule(ctx, "a bare INSERT", func(ctx context.Context, done func(error)) {
		go func() { done(table.Insert(ctx)) }()
	}, func(ctx context.Context) error {
		timing.Sleep(ctx, r.steady/3)
		return nil
	})
}

// onSchedule starts an operation every steadyInterval while during runs. It prints their latencies, and returns the
// 99th percentile. Each counts from its scheduled time, so a stall counts for all operations that it delays.
func onSchedule(ctx context.Context, name string, begin func(ctx context.Context, done func(error)),
	during func(context.Context) error,
) (time.Duration, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := during(ctx); err != nil {
			cancel(err)
		}
	}()
	var mu sync.Mutex
	var took latencies // guarded by mu
	var pending sync.WaitGroup
	for next := time.Now(); ctx.Err() == nil; next = next.Add(steadyInterval) {
		timing.Sleep(ctx, time.Until(next))
		due := next
		pending.Add(1)
		begin(ctx, func(err error) {
			defer pending.Done()
			if err != nil {
				cancel(err)
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(due))
		})
		if isClosed(ended) {
			break
		}
	}
	<-ended
	pending.Wait()
	if ctx.Err() != nil {
		return 0, fmt.Errorf("%s: %w", name, context.Cause(ctx))
	}
	fmt.Printf("  %s: %s\n", name, took)
	return took.percentile(99), nil
}
