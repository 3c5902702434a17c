package main

import (
	"cmp"
	"context"
	"errors"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/test/harness"
)

const (
	bucketReadsName = "bucket-reads"
	localCopyRow    = "From the page cache"
	coldBucketRow   = "From the bucket"
	// bucketReadRecords is about 1 GB, which the bucket holds in memory.
	bucketReadRecords = 1_000_000
)

// bucketReadsSection returns the section that compares the reads of a cluster's broker with those of a single one.
func (b *bench) bucketReadsSection() section {
	w := with(kibibyte, javaBatches)
	w.count = bucketReadRecords
	single := section{
		Section: results.Section{
			Name:    bucketReadsName,
			Title:   "Consume from a cluster",
			Metrics: []results.Metric{throughput, cpuGigabyte},
			About:   "The consumers of the table above read 1 GB in batches of 16 KiB. *Ottla, bucket* is a cluster of one broker, which verifies the checksums of its local copy. For the last row, it starts anew with an empty copy, and reads [the benchmark's bucket](#method-for-clusters).",
		},
		brokers: asShipped,
		rows:    []row{{name: localCopyRow, load: b.fetchLean(w)}},
	}
	own := func(ctx context.Context) error {
		if err := errors.Join(b.measure(ctx, single), b.deleteBacklogs(ctx)); err != nil {
			return err
		}
		b.discard()
		o := b.options
		o.log = ""
		o.storeParent = cmp.Or(o.storeParent, memoryDir)
		return o.withRig(ctx, func(ctx context.Context, r *rig) error { return b.readBucket(ctx, r, w) })
	}
	return section{Section: single.Section, rows: single.rows, own: own}
}

// readBucket fills a topic on the rig's bucket. In each round, a new broker then reads it twice.
func (b *bench) readBucket(ctx context.Context, r *rig, w workload) error {
	const topic = "reads"
	broker, err := r.startBroker(ctx)
	if err != nil {
		return err
	}
	k := bed.Attach(results.OttlaBucket, broker)
	if err := k.CreateTopic(ctx, topic, w.partitions); err != nil {
		return err
	}
	if err := fill(ctx, k, topic, w, b.records(w)); err != nil {
		return err
	}
	for round := 1; round <= b.rounds; round++ {
		if broker, err = r.replaceWithEmptyCopy(ctx, broker); err != nil {
			return err
		}
		k = bed.Attach(results.OttlaBucket, broker)
		for _, name := range []string{coldBucketRow, localCopyRow} {
			w.cold = name == coldBucketRow
			read := func(ctx context.Context, k *bed.Broker) (results.Sample, error) {
				return b.readLean(ctx, k, topic, w)
			}
			b.record(ctx, bucketReadsName, row{name: name, load: read}, k, round)
		}
	}
	return nil
}

// replaceWithEmptyCopy stops a broker, and returns a loaded one that has none of the records on its disk.
func (r *rig) replaceWithEmptyCopy(ctx context.Context, old *harness.Broker) (*harness.Broker, error) {
	if err := old.Stop(ctx); err != nil {
		return nil, err
	}
	if err := r.emptyLog(ctx); err != nil {
		return nil, err
	}
	b, err := r.startBroker(ctx)
	if err != nil {
		return nil, err
	}
	_, err = b.Await(ctx, loadedText)
	return b, err
}
