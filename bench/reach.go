package main

import (
	"cmp"
	"context"
	"fmt"

	"ottla/bench/results"
)

// reachSections returns the sections that check brokers on a store with the latency of S3.
func (b *bench) reachSections() []section {
	return []section{
		b.onRig("takeover/small", "kill -9 after one small record for each partition", 5000, 0, true, takeover),
		b.onRig("takeover/large", "kill -9 after much data in many partitions", 5000, 4096, true, takeover),
		b.onRig("takeover/segments", "kill -9 after much data in a few active segments", 4, 1200, true, takeover),
		b.onRig("cache/few", "the size of the local copy while a few partitions are written and read", 4, 3072, false, cache),
		b.onRig("cache/many", "the same with many partitions", 2000, 3072, false, cache),
		b.onRig("replay/one", "one consumer reads a partition that is only in the store", 1, 2048, true, replay),
		b.onRig("replay/many", "the same with many partitions", 100, 2048, true, replay),
		b.onRig("upload", "uploaded bytes and the longest wait, with retention and topic deletions", 40, 19074, true, upload),
		b.onRig("tombstone", "the cost of one tombstone in a large compacted topic", 0, 4800, true, tombstone),
		b.onRig("latency/store", "a record and a transaction, on an idle and on a busy volume", 40, 0, false, storeLatency),
		b.onRig("throughput", "the broker compared with the store alone", 0, 0, false, localThroughput),
		b.onRig("scale", "1, 3 and 6 brokers with 5 MB/s each to the store; the sizes are for each broker", 4, 48, true, scale),
		b.onRig("split/small", "the pause when a nearly empty volume is split in three", 6, 0, true, split),
		b.onRig("split/large", "the same with much data in many partitions", 1000, 1024, true, split),
		b.onRig("history", "memory, a takeover and a reset by time with years of weekly segments", 1000, 0, true, history),
		b.onRig("transaction", "a transaction across three brokers compared with one volume", 0, 0, false, transaction),
		b.onRig("producers", "the rate of single-use producers on one volume and on three brokers", 6, 0, false, singleUse),
		b.onRig("steady", "1,000 records a second through a compaction, with and without the database", 0, 400, true, steadyLoad),
		b.onRig("memory/512", "six volumes in 512 MiB, under full load and a stall of the store",
			96, 1024, true, withMemory(512, false)),
		b.onRig("memory/1024", "the same in 1 GiB", 96, 1024, true, withMemory(1024, false)),
		b.onRig("memory/disk", "a single broker on a disk in 512 MiB, under full load",
			96, 1024, false, withMemory(512, true)),
		b.onRig("metrics/10k", "the cost of the series for groups and topics, with 10,000 groups",
			10_000, 0, false, metricsCost(10_000)),
		b.onRig("metrics/100k", "the same with 100,000 groups", 10_000, 0, false, metricsCost(100_000)),
		b.onRig("idle", "the memory of an idle single broker", 0, 0, false, idle),
		b.onRig("quiet/single", "the cost of a request among thousands of quiet clients, and among a tenth of them", 0, 0, false, quietOn(1)),
		b.onRig("quiet/cluster", "the same on three brokers", 0, 0, false, quietOn(clusterBrokers)),
	}
}

// onRig returns a section of reach with its defaults of --partitions and --mib. Each starts its own servers below
// TMPDIR, where upload needs up to 60 GB.
func (b *bench) onRig(
	name, purpose string, partitions int, size int64, counts bool, measure func(context.Context, *rig) error,
) section {
	o := b.options
	o.ottla = cmp.Or(o.ottla, "bin/ottla")
	o.partitions = cmp.Or(o.partitions, partitions)
	o.mib = cmp.Or(o.mib, size)
	return section{
		Section: results.Section{
			Name:  name,
			Title: fmt.Sprintf("%s (--partitions %d --mib %d)", purpose, o.partitions, o.mib),
		},
		reach:  true,
		counts: counts,
		own:    func(ctx context.Context) error { return o.withRig(ctx, measure) },
	}
}
