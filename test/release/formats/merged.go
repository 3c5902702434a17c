package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/harness"
)

// Each run adds slowRecords to each partition of the topic slow. Each record starts a segment, and eight closed
// segments suffice for a merge.
const slow, slowRecords = "slow", 12

// slowTime returns the timestamp of a record of slow. Two of them are further apart than the topic's segment.ms.
func slowTime(offset int64) time.Time {
	return time.Date(2020, time.January, 1+int(offset), 0, 0, 0, 0, time.UTC)
}

// useMerged checks the merged segments of the earlier runs, and then makes the broker merge more.
func useMerged(ctx context.Context, b *harness.Broker, client *kgo.Client, run int) (err error) {
	start := int64(run * slowRecords)
	if run == 0 {
		configs := map[string]*string{"retention.ms": new("-1"), "segment.ms": new("3600000")}
		_, err = kadm.NewClient(client).CreateTopic(ctx, volumes, 1, configs, slow)
	} else {
		err = errors.Join(checkMerged(b.Data, start), verifySlow(ctx, b, client, start))
	}
	if err != nil {
		return err
	}
	end := start + slowRecords
	for offset := start; offset < end; offset++ {
		var records []*kgo.Record
		for p := range int32(volumes) {
			value := []byte(valueAt(slow, p, offset))
			records = append(records, &kgo.Record{Topic: slow, Partition: p, Value: value, Timestamp: slowTime(offset)})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	if err := b.Poll(ctx, func() error { return checkMerged(b.Data, end) }); err != nil {
		return err
	}
	return verifySlow(ctx, b, client, end)
}

// checkMerged fails unless each partition of slow has a merged segment, and fewer segments than one run writes.
func checkMerged(dir string, end int64) error {
	for p := range volumes {
		partition := filepath.Join(dir, fmt.Sprint(slow, "-", p))
		marks, err := filepath.Glob(filepath.Join(partition, "*.merged.tmp"))
		segments, globErr := filepath.Glob(filepath.Join(partition, "*.log"))
		if err := errors.Join(err, globErr); err != nil {
			return err
		}
		if len(marks) == 0 || len(segments) >= slowRecords {
			return fmt.Errorf("%s has %d records in %d segments, of which %d are merged; want fewer than %d, and one merged",
				partition, end, len(segments), len(marks), slowRecords)
		}
	}
	return nil
}

// verifySlow reads the offsets below end, and looks each of them up by its timestamp.
func verifySlow(ctx context.Context, b *harness.Broker, client *kgo.Client, end int64) error {
	for offset := range end {
		found, err := kadm.NewClient(client).ListOffsetsAfterMilli(ctx, slowTime(offset).UnixMilli(), slow)
		if err != nil {
			return err
		}
		for p := range int32(volumes) {
			if got, ok := found.Lookup(slow, p); !ok || got.Err != nil || got.Offset != offset {
				return fmt.Errorf("the timestamp of offset %d in partition %d of %s leads to %+v", offset, p, slow, got)
			}
		}
	}
	return verifySpread(ctx, b.Address, slow, end)
}
