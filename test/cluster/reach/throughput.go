package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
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
	waitMax     = 2 * time.Minute
	// aloneMax limits how long the store is measured without a broker. A short run suffices, because there are no
	// periodic broker checkpoints to average over.
	aloneMax = 30 * time.Second
)

// retention is a topic configuration that keeps up to about 3 GiB in 12 partitions, so that a long run does not fill
// the store.
var retention = map[string]*string{"segment.bytes": new("134217728"), "retention.bytes": new("134217728")}

// throughput measures the broker's write throughput, and then that of the store alone, with objects as large as the
// broker's. The store is measured twice: through minio-go with its defaults, and through the broker's own S3 client,
// which uses less processor time. The results are only printed, not checked against limits.
func throughput(ctx context.Context, r *run) error {
	// Old data is deleted soon, so that the disk does not fill up.
	b, err := r.startBroker(ctx, "store.commit.interval.ms=0", "store.delete.delay.ms=0",
		"log.retention.check.interval.ms=5000", "log.segment.delete.delay.ms=0")
	if err != nil {
		return err
	}
	return measureThroughput(ctx, r.store.Location+"/alone", b.Address, r.duration)
}

func measureThroughput(ctx context.Context, location, broker string, duration time.Duration) error {
	store, _, err := objects.Open(location)
	if err != nil {
		return err
	}
	connect := func() (*kgo.Client, error) {
		return kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("reach"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(1<<20),
			kgo.MaxBufferedRecords(20_000), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.UniformBytesPartitioner(1<<20, true, true, nil)))
	}
	c, err := connect()
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := kadm.NewClient(c).CreateTopic(ctx, 12, 1, retention, "reach"); err != nil {
		return err
	}
	record, err := measureSingles(func(i int) error {
		return c.ProduceSync(ctx, &kgo.Record{Partition: int32(i % 12), Value: make([]byte, 100)}).FirstErr()
	})
	if err != nil {
		return err
	}
	object, err := measureSingles(func(i int) error {
		return store.Create(ctx, fmt.Sprintf("raw/%d/%d", rand.Uint64(), i), make([]byte, 300))
	})
	if err != nil {
		return err
	}
	fmt.Printf("one at a time: a record with acks=all takes %s (median), %s (p99); an object of 300 bytes takes %s, %s\n", record[0], record[1], object[0], object[1])
	written, err := measureRecords(ctx, connect, duration)
	if err != nil {
		return err
	}
	fmt.Printf("in bulk, for %s: %.0f MB/s of records\n", duration, written/1e6)
	return compare(ctx, location, store, written, min(duration, aloneMax))
}

// compare prints the store's own throughput, and the broker's as a fraction of it.
func compare(ctx context.Context, location string, store objects.Store, written float64, duration time.Duration) error {
	plain, err := plainPut(location)
	if err != nil {
		return err
	}
	for _, way := range []struct {
		name string
		put  put
	}{{"minio-go with its defaults", plain}, {"requests like a broker's", store.Put}} {
		stored, err := measureObjects(ctx, way.put, duration)
		if err != nil {
			return err
		}
		fmt.Printf("the store alone, %s, for %s: %.0f MB/s; the broker reaches %.2f of that\n", way.name, duration, stored/1e6, written/stored)
	}
	return nil
}

type put func(ctx context.Context, name string, data []byte) error

func plainPut(location string) (put, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(location, objects.S3Prefix), "/")
	at, err := url.Parse(os.Getenv("AWS_ENDPOINT_URL"))
	if err != nil {
		return nil, err
	}
	c, err := minio.New(at.Host, &minio.Options{Creds: credentials.NewEnvAWS(), Secure: at.Scheme == "https", Region: os.Getenv("AWS_REGION")})
	if err != nil {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL: %w", err)
	}
	return func(ctx context.Context, name string, data []byte) error {
		_, err := c.PutObject(ctx, bucket, path.Join(prefix, name), bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{})
		return err
	}, nil
}

// measureSingles calls the given function repeatedly, one call at a time, and returns the median and the 99th
// percentile of the call durations.
func measureSingles(one func(i int) error) (out [2]time.Duration, err error) {
	took := make([]time.Duration, singles)
	for i := range took {
		began := time.Now()
		if err := one(i); err != nil {
			return out, err
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	return [2]time.Duration{took[singles/2].Round(10 * time.Microsecond), took[singles*99/100].Round(10 * time.Microsecond)}, nil
}

// measureRecords returns the total throughput of all producers, in acknowledged value bytes per second.
func measureRecords(ctx context.Context, connect func() (*kgo.Client, error), duration time.Duration) (total float64, err error) {
	errs, rates := make([]error, bulkClients), make([]float64, bulkClients)
	var all sync.WaitGroup
	for i := range bulkClients {
		all.Go(func() {
			var c *kgo.Client
			if c, errs[i] = connect(); errs[i] == nil {
				rates[i], errs[i] = produce(ctx, c, duration)
				c.Close()
			}
		})
	}
	all.Wait()
	for _, rate := range rates {
		total += rate
	}
	return total, errors.Join(errs...)
}

func produce(ctx context.Context, c *kgo.Client, duration time.Duration) (float64, error) {
	var failed atomic.Pointer[error]
	var acknowledged atomic.Int64
	value := make([]byte, recordBytes)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	began := time.Now()
	for time.Since(began) < duration && failed.Load() == nil {
		c.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(&err)
				return
			}
			acknowledged.Add(recordBytes)
		})
	}
	limited, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	if err := c.Flush(limited); err != nil {
		return 0, err
	}
	if err := failed.Load(); err != nil {
		return 0, *err
	}
	return float64(acknowledged.Load()) / time.Since(began).Seconds(), nil
}

func measureObjects(ctx context.Context, put put, duration time.Duration) (float64, error) {
	began, sent := time.Now(), atomic.Int64{}
	data := make([]byte, uploadBytes)
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	errs := make([]error, uploads)
	var all sync.WaitGroup
	for i := range uploads {
		all.Go(func() {
			for n := 0; time.Since(began) < duration && errs[i] == nil; n++ {
				name := fmt.Sprintf("raw/%d", i)
				// overwrite one object, so that the disk does not fill up
				if errs[i] = put(ctx, name, data); errs[i] == nil {
					sent.Add(uploadBytes)
				}
			}
		})
	}
	all.Wait()
	for _, err := range errs {
		if err != nil {
			return 0, err
		}
	}
	return float64(sent.Load()) / time.Since(began).Seconds(), nil
}
