package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/cluster/objects"
)

const (
	singles     = 500 // the number of records or objects that are written sequentially
	recordBytes = 1 << 10
	uploadBytes = 8 << 20 // the size of the objects into which a broker splits a large upload
	uploads     = 16      // concurrent uploads
	bulkClients = 8       // one client is too slow: its few requests in flight all wait for a store write
	// aloneMax limits how long the store is measured without a broker. A short run suffices, because there are no
	// periodic broker checkpoints to average over.
	aloneMax = 30 * time.Second
)

// retention is a topic configuration that keeps up to about 3 GiB in 12 partitions, so that a long run does not fill
// the store.
var retention = map[string]*string{"segment.bytes": new("134217728"), "retention.bytes": new("134217728")}

// localThroughput measures the broker's write throughput, and then that of the store alone, with the broker's client
// and objects as large as the broker's. It checks no limits.
func localThroughput(ctx context.Context, r *rig) error {
	// Old data is deleted soon, so that the disk does not fill up.
	b, err := r.startBroker(ctx, "store.commit.interval.ms=0", "store.delete.delay.ms=0",
		"log.retention.check.interval.ms=5000", "log.segment.delete.delay.ms=0")
	if err != nil {
		return err
	}
	store, _, err := objects.Open(r.store.Location + "/alone")
	if err != nil {
		return err
	}
	producers, end, err := clients(bulkClients, func(int) []kgo.Opt {
		return []kgo.Opt{
			kgo.SeedBrokers(b.Address), kgo.DefaultProduceTopic("latency"),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerBatchMaxBytes(mib), kgo.MaxBufferedRecords(20_000), kgo.ProducerLinger(0),
			kgo.RecordPartitioner(kgo.UniformBytesPartitioner(mib, true, true, nil)),
		}
	})
	if err != nil {
		return err
	}
	defer end()
	if _, err := kadm.NewClient(producers[0]).CreateTopic(ctx, 12, 1, retention, "latency"); err != nil {
		return err
	}
	if err := compareSingles(ctx, producers[0], store); err != nil {
		return err
	}
	duration := cmp.Or(r.duration, time.Minute)
	written, err := measureRecords(ctx, producers, duration)
	if err != nil {
		return err
	}
	stored, err := measureObjects(ctx, store, min(duration, aloneMax))
	if err != nil {
		return err
	}
	fmt.Printf("in bulk, for %s: %.0f MB/s of records, which is %.2f of the %.0f MB/s of the store alone\n",
		duration, written/1e6, written/stored, stored/1e6)
	return nil
}

// compareSingles prints the latencies of small records and of small objects, which it writes one at a time.
func compareSingles(ctx context.Context, c *kgo.Client, store objects.Store) error {
	record, err := timeEach(ctx, 0, times(singles), func() error { return sendSmall(ctx, c) })
	if err != nil {
		return err
	}
	object, err := timeEach(ctx, 0, times(singles), func() error {
		return store.Create(ctx, fmt.Sprintf("raw/%d/0", rand.Uint64()), make([]byte, 300))
	})
	if err != nil {
		return err
	}
	fmt.Printf("a record with acks=all: %s\nan object of 300 bytes: %s\n", record, object)
	return nil
}

// measureRecords returns the total throughput of all producers, in acknowledged value bytes per second.
func measureRecords(ctx context.Context, producers []*kgo.Client, duration time.Duration) (float64, error) {
	var sent atomic.Int64
	value := randomBytes(recordBytes)
	began := time.Now()
	err := each(ctx, producers, func(ctx context.Context, c *kgo.Client) error {
		promise := kgo.AbortingFirstErrPromise(c)
		for time.Since(began) < duration && ctx.Err() == nil {
			c.Produce(ctx, &kgo.Record{Value: value}, promise.Promise())
			sent.Add(recordBytes)
		}
		if err := c.Flush(ctx); err != nil {
			return err
		}
		return promise.Err()
	})
	return float64(sent.Load()) / time.Since(began).Seconds(), err
}

// measureObjects returns the throughput of concurrent uploads, in bytes per second.
func measureObjects(ctx context.Context, store objects.Store, duration time.Duration) (float64, error) {
	var sent atomic.Int64
	data := randomBytes(uploadBytes)
	began := time.Now()
	err := each(ctx, make([]struct{}, uploads), func(ctx context.Context, _ struct{}) error {
		name := fmt.Sprint("raw/", rand.Uint64()) // It is overwritten, so that the disk does not fill up.
		for time.Since(began) < duration {
			if err := store.Put(ctx, name, data); err != nil {
				return err
			}
			sent.Add(uploadBytes)
		}
		return nil
	})
	return float64(sent.Load()) / time.Since(began).Seconds(), err
}
