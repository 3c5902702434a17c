package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/cluster/flaky"
	"ottla/test/harness"
	"ottla/test/harness/faults"
)

const importRecords, importValueBytes, importPartitions = 20_000, 1000, 6

// openMax is the timeout for a broker that is ready to open its further volumes.
const openMax = time.Minute

// place is the position of a record.
type place struct {
	partition int32
	offset    int64
}

// digests holds a hash of the timestamp, key and value of each record.
type digests map[place][sha256.Size]byte

func (d digests) add(r *kgo.Record) {
	text := fmt.Appendf(nil, "%d %q %s", r.Timestamp.UnixMilli(), r.Key, r.Value)
	d[place{r.Partition, r.Offset}] = sha256.Sum256(text)
}

func (r *run) importFromS3(ctx context.Context) error {
	exported := filepath.Join(r.dir, "exported")
	want, err := r.exportFromS3(ctx, exported)
	if err != nil {
		return err
	}
	for _, kind := range r.kinds {
		s, err := r.startStore(ctx, kind, flaky.Usual())
		if err != nil {
			return err
		}
		if err := r.command(ctx, s, "import", exported); err != nil {
			return err
		}
		b, client, err := r.startBroker(ctx, s, harness.Options{})
		if err != nil {
			return err
		}
		got, err := readAll(ctx, client)
		if err := errors.Join(err, b.Stop(ctx)); err != nil {
			return err
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the %d records on %s differ from the %d that were written to S3", len(got), kind, len(want))
		}
		fmt.Printf("%s: the same %d records as on S3; %s\n", kind, len(got), s.Proxy)
	}
	return nil
}

// exportFromS3 writes records to three volumes on S3, exports them to dir, and returns their digests.
func (r *run) exportFromS3(ctx context.Context, dir string) (digests, error) {
	s, err := r.startStore(ctx, "s3", nil)
	if err != nil {
		return nil, err
	}
	b, client, err := r.startBroker(ctx, s, harness.Options{Settings: []string{"store.volumes=3"}})
	if err != nil {
		return nil, err
	}
	if err := createTopic(ctx, client, importPartitions); err != nil {
		return nil, err
	}
	records := make([]*kgo.Record, importRecords)
	for i := range records {
		records[i] = randomRecord(importValueBytes)
	}
	if err := errors.Join(client.ProduceSync(ctx, records...).FirstErr(), b.Stop(ctx)); err != nil {
		return nil, err
	}
	written := digests{}
	for _, record := range records {
		written.add(record)
	}
	return written, r.command(ctx, s, "export", dir)
}

func randomRecord(valueBytes int) *kgo.Record {
	r := &kgo.Record{Key: []byte(rand.Text()), Value: make([]byte, valueBytes)}
	_, _ = rand.Read(r.Value) // never fails
	return r
}

// readAll reads the topic to its end.
func readAll(ctx context.Context, client *kgo.Client) (digests, error) {
	var ends kadm.ListedOffsets
	err := faults.Retry(ctx, openMax, func(ctx context.Context) (err error) {
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, topic)
		return errors.Join(err, ends.Error())
	})
	if err != nil {
		return nil, err
	}
	total := 0
	ends.Each(func(o kadm.ListedOffset) { total += int(o.Offset) })
	client.AddConsumeTopics(topic)
	read := digests{}
	for len(read) < total {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(read.add)
	}
	return read, nil
}
