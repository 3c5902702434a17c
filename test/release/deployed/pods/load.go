//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

const (
	partitions    = 12
	writeInterval = 100 * time.Millisecond // for each partition
)

// connect returns a client in another namespace, with default settings and the administrator's login.
func (k *cluster) connect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(k.bootstrap()), kgo.Dialer(k.dialer(k.application, searchPath(clientNamespace))),
		kgo.SASL(k.admin().AsSha512Mechanism()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, options...)...)
}

// load writes the numbers from 0 on to each partition of a topic.
type load struct {
	topic   string
	client  *kgo.Client
	stop    chan struct{}
	writers sync.WaitGroup

	// Each writer owns its element until it has returned.
	written [partitions]int
	pauses  [partitions]time.Duration // the longest time between two acknowledgements
	resumed [partitions]time.Time     // the end of that pause
	errs    [partitions]error
}

// startLoad creates a topic, and returns when each partition has a record. ctx must be cancelled eventually.
func startLoad(ctx context.Context, topic string, client *kgo.Client) (*load, error) {
	context.AfterFunc(ctx, client.Close)
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, -1, nil, topic); err != nil {
		return nil, fmt.Errorf("create the topic %s: %w", topic, err)
	}
	l := &load{topic: topic, client: client, stop: make(chan struct{})}
	var first sync.WaitGroup
	for p := range partitions {
		first.Go(func() { l.write(ctx, p) })
	}
	first.Wait()
	if err := errors.Join(l.errs[:]...); err != nil {
		return nil, err
	}
	for p := range partitions {
		l.writers.Go(func() {
			for last := time.Now(); l.errs[p] == nil && timing.Sleep(ctx, writeInterval); last = time.Now() {
				l.write(ctx, p)
				if pause := time.Since(last); pause > l.pauses[p] {
					l.pauses[p] = pause
					l.resumed[p] = time.Now()
				}
				select {
				case <-l.stop:
					return
				default:
				}
			}
		})
	}
	return l, nil
}

func (l *load) write(ctx context.Context, p int) {
	r := &kgo.Record{Topic: l.topic, Partition: int32(p), Value: []byte(strconv.Itoa(l.written[p]))}
	if err := l.client.ProduceSync(ctx, r).FirstErr(); err != nil {
		l.errs[p] = fmt.Errorf("write to partition %d of %s: %w", p, l.topic, err)
	}
	l.written[p]++
}

// finish waits for one more record in each partition, and returns the longest pause and its end.
func (l *load) finish() (time.Duration, time.Time, error) {
	close(l.stop)
	l.writers.Wait()
	p := slices.Index(l.pauses[:], slices.Max(l.pauses[:]))
	return l.pauses[p].Round(time.Millisecond), l.resumed[p], errors.Join(l.errs[:]...)
}

// verify checks that the topic has each record of a finished load once, in order. It closes the client.
func (l *load) verify(ctx context.Context, client *kgo.Client) (records int, err error) {
	defer client.Close()
	var ends kadm.ListedOffsets
	for {
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, l.topic)
		if err = errors.Join(err, ends.Error()); err == nil {
			break
		}
		if !timing.Sleep(ctx, time.Second) { // A volume may be moving.
			return 0, fmt.Errorf("list the end offsets: %w", err)
		}
	}
	for p, written := range l.written {
		if end, _ := ends.Lookup(l.topic, int32(p)); end.Offset != int64(written) {
			return 0, fmt.Errorf("partition %d has %d records, but %d were acknowledged", p, end.Offset, written)
		}
	}
	client.AddConsumeTopics(l.topic)
	for read := [partitions]int{}; read != l.written; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, fmt.Errorf("read %v of %v records: %w", read, l.written, err)
		}
		for _, r := range fetches.Records() {
			if string(r.Value) != strconv.Itoa(read[r.Partition]) {
				return 0, fmt.Errorf("record %d of partition %d is %q", read[r.Partition], r.Partition, r.Value)
			}
			read[r.Partition]++
			records++
		}
	}
	return records, nil
}
