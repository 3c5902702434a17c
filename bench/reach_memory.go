package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/base/timing"
	"ottla/test/harness"
)

const (
	// residentShareMax is the part of its memory limit that a broker may have resident.
	residentShareMax = 0.9
	// idleMBMax limits the private memory of a broker with one partition, idleTime after that was created.
	idleMBMax, idleTime = 20, 10 * time.Second
	// stallTime is longer than the time after which a request to the store fails.
	stallTime = 12 * time.Second
	// largestPartitions is the number of full batches that almost fill socket.request.max.bytes.
	largestPartitions        = 100
	consumers, memoryVolumes = 24, 6
)

// idle measures the memory of a single broker without clients.
func idle(ctx context.Context, r *rig) error {
	r.cluster.Store = ""
	b, err := r.cluster.AddWith(ctx, harness.Options{HTTP: "127.0.0.1:0", Settings: r.settings})
	if err != nil {
		return err
	}
	err = r.admin(func(c *kadm.Client) error {
		_, err := c.CreateTopic(ctx, 1, 1, nil, "idle")
		return err
	})
	if err != nil || !timing.Sleep(ctx, idleTime) {
		return err
	}
	used, err := bed.ReadMemory(b.Pid())
	if err != nil {
		return err
	}
	fmt.Printf("resident memory, with the pages of the binary: %.1f MB\n", used.Resident*mib/1e6)
	r.limit("private memory", used.Private*mib/1e6, idleMBMax, "MB")
	return nil
}

// withMemory returns a section that overloads one broker with the given limit. Unless it keeps its data on a disk, it
// serves six volumes.
func withMemory(limitMiB int64, disk bool) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error {
		settings := []string{fmt.Sprint("memory.limit.bytes=", limitMiB*mib)}
		if disk {
			r.cluster.Store = ""
			r.log = ""
		} else { // The cache is small, so that consumers also read from the store.
			settings = append(settings, fmt.Sprint("store.volumes=", memoryVolumes),
				fmt.Sprint("store.cache.bytes=", 256*mib))
		}
		b, err := r.startBroker(ctx, settings...)
		if err == nil && !disk {
			err = r.awaitSpread(ctx, memoryVolumes)
		}
		if err != nil {
			return err
		}
		checkPeak := func(name string) error {
			used, err := bed.ReadMemory(r.cluster.Brokers[0].Pid())
			r.limit("peak resident memory "+name, used.Peak, residentShareMax*float64(limitMiB), "MiB")
			return err
		}
		demands, err := prepareDemands(ctx, bed.Attach(results.Ottla, b))
		if err != nil {
			return err
		}
		var l writers
		err = beside(ctx, demands, func() (err error) {
			l, err = r.overload(ctx, !disk)
			return err
		})
		if err == nil {
			err = checkPeak("under load")
		}
		if err == nil { // The records must survive a crash, and the recovery must fit too.
			err = r.cluster.Relaunch(0)
		}
		if err == nil {
			err = l.verify(ctx)
		}
		if err != nil {
			return err
		}
		return checkPeak("after kill -9")
	}
}

// overload produces and consumes as fast as possible. After half of the bytes it sends the largest request, and may
// stall the store. It returns when all records are acknowledged.
func (r *rig) overload(ctx context.Context, stall bool) (writers, error) {
	l, err := r.newWriters(ctx, "load", r.partitions, r.partitions, nil)
	if err != nil {
		return nil, err
	}
	largest, err := r.newWriters(ctx, "largest", largestPartitions, 1, nil)
	if err == nil {
		err = largest[0].init(ctx, largestPartitions*batchBytesMax)
	}
	if err != nil {
		return nil, err
	}
	var reading sync.WaitGroup
	var read atomic.Int64
	consuming, stop := context.WithCancel(ctx)
	defer reading.Wait()
	defer stop()
	for range consumers {
		reading.Go(func() {
			err := l.reread(consuming, &read)
			if consuming.Err() == nil {
				r.abort(fmt.Errorf("failed to consume: %w", err))
			}
		})
	}
	start := time.Now()
	err = each(ctx, []func(context.Context) error{
		func(ctx context.Context) error { return l.produce(ctx, r.mib*mib/int64(r.partitions)) },
		func(ctx context.Context) error {
			for l.bytes() < r.mib*mib/2 && timing.Sleep(ctx, 10*time.Millisecond) {
			}
			if stall {
				time.AfterFunc(stallTime, r.store.Delayed.Stall())
				fmt.Printf("the store stalls for %s after %d MiB\n", stallTime, l.bytes()/mib)
			}
			return largest.produce(ctx, 1)
		},
	}, func(ctx context.Context, f func(context.Context) error) error { return f(ctx) })
	fmt.Printf("produced %s, and one request of %d bytes\n", formatRate(l.bytes(), time.Since(start)), largest.bytes())
	fmt.Println("consumed", formatRate(read.Load(), time.Since(start)))
	if err == nil && read.Load() == 0 {
		err = errors.New("the consumers have received nothing")
	}
	return append(l, largest...), err
}

// reread reads all partitions again and again with the fetch sizes of the Java client, and counts the bytes. Each
// producer must have one partition. It returns only with an error, or when ctx is cancelled.
func (l writers) reread(ctx context.Context, bytes *atomic.Int64) error {
	topic := kmsg.FetchRequestTopic{Topic: l[0].topic}
	offsets := make([]int64, len(l))
	return withConn(ctx, l[0].brokers, func(c *conn) error {
		for first := 0; ; first += 7 { // The order changes, because the first partitions fill the response.
			topic.Partitions = topic.Partitions[:0]
			for i := range l {
				p := (first + i) % len(l)
				topic.Partitions = append(topic.Partitions, kmsg.FetchRequestTopicPartition{
					Partition:          int32(p),
					CurrentLeaderEpoch: -1,
					FetchOffset:        offsets[p],
					PartitionMaxBytes:  mib,
				})
			}
			resp, err := call[*kmsg.FetchResponse](c, &kmsg.FetchRequest{
				Version:       11,
				ReplicaID:     -1,
				MaxWaitMillis: 500,
				MinBytes:      1,
				MaxBytes:      50 * mib,
				SessionEpoch:  -1,
				Topics:        []kmsg.FetchRequestTopic{topic},
			})
			if err != nil {
				return err
			}
			for _, t := range resp.Topics {
				for _, got := range t.Partitions {
					p := got.Partition
					if offsets[p], err = l[p].verifyBatches(p, offsets[p], got.RecordBatches); err != nil {
						return err
					}
					bytes.Add(int64(len(got.RecordBatches)))
					if offsets[p] == got.HighWatermark {
						offsets[p] = 0
					}
				}
			}
		}
	})
}
