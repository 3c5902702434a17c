package main

import (
	"slices"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/internal/investigate/storm"
)

// The metrics that loads report.
var (
	throughput = results.Metric{Name: "throughput", Unit: "MB/s", Better: results.Higher}
	rate       = results.Metric{Name: "rate", Unit: "1/s", Better: results.Higher}
	ackMedian  = results.Metric{
		Name:   "ack-p50",
		Title:  "until acknowledged, median",
		Unit:   "ms",
		Better: results.Lower,
	}
	ackP99 = results.Metric{
		Name:   "ack-p99",
		Title:  "until acknowledged, 99th percentile",
		Unit:   "ms",
		Better: results.Lower,
	}
	readMedian = results.Metric{
		Name:   "consume-p50",
		Title:  "until a consumer has it, median",
		Unit:   "ms",
		Better: results.Lower,
	}
	readP99 = results.Metric{
		Name:   "consume-p99",
		Title:  "until a consumer has it, 99th percentile",
		Unit:   "ms",
		Better: results.Lower,
	}
	stormMedian = results.Metric{Name: "others-p50", Title: "the others' median", Unit: "ms", Better: results.Lower}
	stormP99    = results.Metric{
		Name:   "others-p99",
		Title:  "the others' 99th percentile",
		Unit:   "ms",
		Better: results.Lower,
	}
	p99    = results.Metric{Name: "p99", Title: "99th percentile", Unit: "ms", Better: results.Lower}
	memory = results.Metric{
		Name:   results.ResidentMemory,
		Title:  "resident memory",
		Unit:   "MiB",
		Better: results.Lower,
	}
	syncTime    = results.Metric{Name: "sync", Title: "the disk's time for a sync", Unit: "ms"}
	cpuGigabyte = results.Metric{Name: "cpu", Unit: "s/GB", Better: results.Lower, Detail: true}
	cpuEach     = results.Metric{Name: "cpu-each", Unit: "µs each", Better: results.Lower, Detail: true}
)

var (
	asShipped = []results.Broker{results.Kafka, results.Ottla}
	all       = []results.Broker{results.Kafka, results.KafkaFsync, results.OttlaNoFsync, results.Ottla}
	// withLimit adds the server that only calls fsync. It has no backlog to serve, and no coordinators.
	withLimit       = slices.Concat(all, []results.Broker{results.NullDisk})
	shippedAndLimit = slices.Concat(asShipped, []results.Broker{results.NullDisk})
)

const (
	firstSection  = "first"
	onDiskSection = "on-disk"
	bulkWrites    = "bulk"
)

// sections returns all sections of the benchmark, in the order in which the report shows them.
func (b *bench) sections() []section {
	return slices.Concat(
		b.firstSections(),
		[]section{b.bulkSection()},
		b.produceAndConsumeSections(),
		[]section{b.bucketReadsSection(), b.demandingSection(), b.securedSection(), b.latencySection()},
		b.coordinatorSections(),
		[]section{b.quietClientsSection()},
		b.migrateSections(),
		b.memorySections(),
		[]section{b.crowdedSection(), b.clusterSection(), {Section: failoverTable, own: b.compareFailovers}},
		b.reachSections(),
	)
}

// The base workloads. The functions below derive variants from them.
var (
	kibibyte = workload{recordBytes: 1024, partitions: 12, codec: "none"}
	small    = workload{recordBytes: 100, partitions: 12, codec: "none"}
)

func java(w *workload)        { w.java = true }
func shortLinger(w *workload) { w.shortLinger = true }
func secured(w *workload)     { w.secured = true }
func cold(w *workload)        { w.cold = true }
func javaBatches(w *workload) { w.batchBytes = 16 << 10 }
func unbatched(w *workload)   { w.batchBytes = oneRecord }
func lz4(w *workload)         { w.codec = "lz4" }

func partitioned(n int) func(*workload) {
	return func(w *workload) { w.partitions = n }
}

func with(w workload, changes ...func(*workload)) workload {
	for _, change := range changes {
		change(&w)
	}
	return w
}

// firstSections returns the sections at the top of the benchmark report. It adds a section that runs the same loads
// against the stub servers of package null, to show the limits of the clients.
func (b *bench) firstSections() []section {
	return []section{
		{
			Section: results.Section{
				Name:    firstSection,
				Title:   "Common loads",
				Metrics: []results.Metric{throughput, ackMedian, ackP99, rate, syncTime, memory, cpuGigabyte, cpuEach},
				About:   "A transaction (franz-go) has one record of 1 KiB. A single-use producer of `ottla storm` gets an id, and writes one record of 100 bytes. Ottla's rate of transactions depends on the disk's time for a sync, which varies on a virtual machine. Kafka does not sync.",
			},
			brokers: withLimit,
			rows: []row{
				{name: "Produce, records of 1 KiB, librdkafka", load: b.produce(kibibyte)},
				{name: "Produce, records of 100 B, librdkafka", load: b.produce(small)},
				{name: "Produce, records of 1 KiB, Java client", load: b.produce(with(kibibyte, java))},
				{name: "Produce, records of 100 B, Java client", load: b.produce(with(small, java))},
				{name: "Consume, records of 1 KiB, librdkafka", load: b.fetch(kibibyte), brokers: asShipped},
				{name: "Consume, records of 100 B, Java client", load: b.fetch(with(small, java)), brokers: asShipped},
				{name: "1,000 single records a second", load: b.latency(1000)},
				{name: "Transactions of 10 producers", load: b.transactions(10), brokers: asShipped},
				{name: "Single-use producers", load: b.storm(1, storm.Fast), brokers: shippedAndLimit},
				{name: "After all this", load: residentMemory, brokers: asShipped, idle: true},
			},
		},
		{
			Section: results.Section{
				Name:    onDiskSection,
				Title:   "Until 2 GB are on disk",
				Metrics: []results.Metric{throughput, cpuGigabyte},
				About:   "The time runs from the first acknowledged record until 2 GB more are acknowledged and sync(1) has returned. The topic has 12 partitions.",
			},
			brokers: asShipped,
			rows: []row{
				{name: "1 KiB, librdkafka", load: b.produceToDisk(kibibyte)},
				{name: "1 KiB, librdkafka with `linger.ms=5`", load: b.produceToDisk(with(kibibyte, shortLinger))},
				{name: "100 B, librdkafka", load: b.produceToDisk(small)},
				{name: "1 KiB, Java client", load: b.produceToDisk(with(kibibyte, java))},
				{name: "100 B, Java client", load: b.produceToDisk(with(small, java))},
			},
		},
		{
			Section: results.Section{
				Name:    "limits",
				Title:   "The limits of the clients",
				Metrics: []results.Metric{throughput, ackMedian, ackP99, rate},
				About:   "The loads of the first table run on a server that does nothing. That shows the limit of the client and of loopback.",
			},
			brokers: []results.Broker{results.Null},
			rows: []row{
				{name: "Produce, records of 1 KiB, librdkafka", load: b.produce(kibibyte)},
				{name: "Produce, records of 100 B, librdkafka", load: b.produce(small)},
				{name: "Produce, records of 1 KiB, Java client", load: b.produce(with(kibibyte, java))},
				{name: "Produce, records of 100 B, Java client", load: b.produce(with(small, java))},
				{name: "1,000 single records a second", load: b.latency(1000)},
				{name: "Single-use producers", load: b.storm(1, storm.Fast)},
			},
		},
	}
}

// bulkSection returns the section that compares bulk writes with the limits of the disk.
func (b *bench) bulkSection() section {
	return section{
		Section: results.Section{
			Name:    bulkWrites,
			Title:   "Bulk writes and the limit of a log",
			Metrics: []results.Metric{throughput, cpuGigabyte},
			About:   "One producer writes records of 1 KiB for two seconds, so a broker without fsync never waits for the disk. Over TLS 1.3, it logs in with SCRAM-SHA-512.",
		},
		brokers: []results.Broker{results.Kafka, results.Ottla, results.NullDisk, results.NullLog},
		rows: []row{
			{name: "librdkafka, 12 partitions", load: b.produce(kibibyte)},
			{name: "librdkafka, 1 partition", load: b.produce(with(kibibyte, partitioned(1)))},
			{name: "Java client, 12 partitions", load: b.produce(with(kibibyte, java))},
			{name: "Java client over TLS, 12 partitions", load: b.produce(with(kibibyte, secured, java)),
				brokers: []results.Broker{results.Kafka, results.OttlaNoFsync, results.Ottla}},
		},
	}
}

// produceAndConsumeSections returns the sections that vary partitions, codecs and consumers.
func (b *bench) produceAndConsumeSections() []section {
	return []section{
		{
			Section: results.Section{
				Name:    "produce",
				Title:   "Produce: partitions and compression",
				Metrics: []results.Metric{throughput, cpuGigabyte},
				About:   "librdkafka's tool sends the same bytes in each record, so that a compressed batch is almost empty: that row measures requests. The Java tool sends random letters, which hardly shrink.",
			},
			brokers: asShipped,
			rows: []row{
				{name: "1 KiB, 1 partition, librdkafka", load: b.produce(with(kibibyte, partitioned(1)))},
				{name: "1 KiB, 1 partition, Java client", load: b.produce(with(kibibyte, partitioned(1), java))},
				{name: "1 KiB, 100 partitions, librdkafka", load: b.produce(with(kibibyte, partitioned(100)))},
				{name: "1 KiB, 100 partitions, Java client", load: b.produce(with(kibibyte, partitioned(100), java))},
				{name: "1 KiB, librdkafka, as received by a consumer that follows", load: b.produceAndFollow(kibibyte)},
				{name: "100 B, lz4, librdkafka", load: b.produce(with(small, lz4))},
				{name: "100 B, lz4, Java client", load: b.produce(with(small, lz4, java))},
			},
		},
		{
			Section: results.Section{
				Name:    "lean",
				Title:   "Consume, with clients that cost little",
				Metrics: []results.Metric{throughput, cpuGigabyte},
				About:   "Four consumers read three partitions each, with records of 1 KiB. They fetch with the Java client's default sizes, and decode only the headers of the batches. The records are in the page cache, unless a row says otherwise.",
			},
			brokers: asShipped,
			rows: []row{
				{name: "Batches of 1 MB", load: b.fetchLean(kibibyte)},
				{name: "Batches of 16 KiB", load: b.fetchLean(with(kibibyte, javaBatches))},
				{name: "Batches of one record", load: b.fetchLean(with(kibibyte, unbatched))},
				// These drop the page cache, which needs root, and read 2.5 GB once. The host of a virtual disk may
				// still cache them.
				{name: "Batches of 1 MB, from disk", load: b.fetchLean(with(kibibyte, cold))},
				{name: "Batches of 16 KiB, from disk", load: b.fetchLean(with(kibibyte, javaBatches, cold))},
			},
		},
		{
			Section: results.Section{
				Name:    "fetch",
				Title:   "Consume, with real clients",
				Metrics: []results.Metric{throughput, cpuGigabyte},
				About:   "librdkafka reads all partitions. The Java client is the only member of a group. Records come from the page cache, except in the last row.",
			},
			brokers: asShipped,
			rows: []row{
				{name: "1 KiB, Java client", load: b.fetch(with(kibibyte, java))},
				{name: "100 B, librdkafka", load: b.fetch(small)},
				{name: "1 KiB, 100 partitions, librdkafka", load: b.fetch(with(kibibyte, partitioned(100)))},
				{name: "100 B, lz4, librdkafka", load: b.fetch(with(small, lz4))},
				{name: "1 KiB, librdkafka, from disk", load: b.fetch(with(kibibyte, cold))},
			},
		},
	}
}

// securedSection returns the section on clients that connect over TLS and log in.
func (b *bench) securedSection() section {
	return section{
		Section: results.Section{
			Name:    "secured",
			Title:   "Over TLS, with a login",
			Metrics: []results.Metric{throughput, cpuGigabyte},
			About:   "The clients connect with `SASL_SSL`: SCRAM-SHA-512, TLS 1.3 with TLS_AES_128_GCM_SHA256, and an ECDSA certificate. Records are not compressed and go to 12 partitions.",
		},
		brokers: all,
		rows: []row{
			{name: "Produce, 1 KiB, librdkafka", load: b.produce(with(kibibyte, secured))},
			{name: "Produce, 100 B, librdkafka", load: b.produce(with(small, secured))},
			{name: "Produce, 1 KiB, Java client", load: b.produce(with(kibibyte, secured, java))},
			{name: "Consume, 1 KiB, librdkafka", load: b.fetch(with(kibibyte, secured)), brokers: asShipped},
			{name: "Consume, 1 KiB, Java client", load: b.fetch(with(kibibyte, secured, java)), brokers: asShipped},
		},
	}
}

// latencySection returns the section on single records at fixed rates.
func (b *bench) latencySection() section {
	return section{
		Section: results.Section{
			Name:    "latency",
			Title:   "Latency",
			Metrics: []results.Metric{ackMedian, ackP99, readMedian, readP99},
			About:   "Ten idempotent producers (franz-go, `acks=all`, no linger) send single records of 1 KiB to 12 partitions at a fixed rate. One consumer reads them.",
		},
		brokers: withLimit,
		rows:    []row{{name: "200 a second", load: b.latency(200)}, {name: "2,000 a second", load: b.latency(2000)}},
	}
}

// coordinatorSections returns the sections on transactions, consumer groups, share groups and single-use producers.
func (b *bench) coordinatorSections() []section {
	return []section{
		{
			Section: results.Section{
				Name:    "transactions",
				Title:   "Transactions",
				Metrics: []results.Metric{rate, p99, cpuEach},
				About:   "Each producer (franz-go) commits one transaction after the other, with one record of 1 KiB.",
			},
			brokers: all,
			rows: []row{
				{name: "1 producer", load: b.transactions(1)}, {name: "100 producers", load: b.transactions(100)},
			},
		},
		{
			Section: results.Section{
				Name:    "groups",
				Title:   "Consumer groups",
				Metrics: []results.Metric{rate, p99, cpuEach},
				About:   "32 clients (franz-go) run at a time. A single-use consumer connects, joins a group of its own, reads a record, commits and leaves.",
			},
			brokers: all,
			rows: []row{
				{name: "Offsets committed", load: b.commitOffsets}, {name: "Single-use consumers", load: b.consumeOnce},
			},
		},
		{
			Section: results.Section{
				Name:    "share",
				Title:   "Share groups",
				Metrics: []results.Metric{rate, cpuEach},
				About: "The rows count the records that the consumers of one share group get from one partition. Records have 100 B, in batches of 16 KiB. " +
					"With the Java client's defaults, a consumer fetches about 500 records, and accepts them with its next request. Both brokers allow 2,000 records in flight, so further consumers wait. " +
					"Kafka scans all batches within `fetch.max.bytes` for each fetch, so the last row lowers that from 50 MiB. " +
					"The consumers cost little: they receive all bytes, but decode no records and send no heartbeats. Ottla always fsyncs acknowledgements. Kafka with fsync does so in `__share_group_state`.",
			},
			brokers: []results.Broker{results.Kafka, results.KafkaFsync, results.Ottla},
			rows: []row{
				{name: "1 consumer", load: b.shareGroup(1, javaFetchBytes)},
				{name: "10 consumers", load: b.shareGroup(10, javaFetchBytes)},
				{name: "50 consumers", load: b.shareGroup(50, javaFetchBytes)},
				{name: "10 consumers, fetches of 1 MiB", load: b.shareGroup(10, 1<<20)},
			},
		},
		{
			Section: results.Section{
				Name:    "storm",
				Title:   "Producers that write once, and others",
				Metrics: []results.Metric{rate, p99, stormMedian, stormP99, cpuEach},
				About:   "A steady producer writes a record every 5 ms, beside single-use producers. Its latency shows their effect on other clients. On Ottla, the others wait up to 4 ms to share an fsync.",
			},
			brokers: asShipped,
			rows: []row{
				{name: "Each writes to 100 partitions", load: b.storm(100, storm.Wide)},
				{name: "A steady producer, alone", load: b.bystander(0)},
				{name: "A steady producer, 1,000 others a second", load: b.bystander(1000)},
				{name: besideStorm, load: b.bystander(5000), brokers: shippedAndLimit},
			},
		},
	}
}

// memorySections returns the sections on the cost of many producers and partitions.
func (b *bench) memorySections() []section {
	return []section{
		{
			Section: results.Section{
				Name:    "remembered",
				Title:   "Memory and restart",
				Metrics: rememberedMetrics,
				About:   "First, each producer writes once. Then 1,000 producers write five batches each, the broker restarts, and they send these batches again. Finally, the broker is killed. A restart ends when a partition accepts a record. After a kill, Kafka's controller waits 9 s for the old session to expire.",
			},
			brokers: asShipped, fresh: true, options: rememberedOptions,
			rows: []row{
				{name: "1,000,000 producers", load: b.remembered(1_000_000, storm.Fast)},
				{
					name:    "10,000,000 producers",
					load:    b.remembered(10_000_000, storm.Fast),
					brokers: []results.Broker{results.Ottla},
				},
				{name: "100,000 transactional ids", load: b.remembered(100_000, storm.TxnChurn)},
			},
		},
		{
			Section: results.Section{
				Name:  "partitions",
				Title: "Many partitions",
				About: "All partitions belong to one topic. Idle time is measured for five seconds, starting five seconds after the topic was created. A restart ends when a client has the end offset of each partition.",
				Metrics: []results.Metric{
					{Name: "create", Title: "create", Unit: "s", Better: results.Lower},
					memory,
					{Name: "idle", Title: "processor, idle", Unit: "% of a core", Better: results.Lower},
					{Name: "restart", Title: "restart", Unit: "s", Better: results.Lower},
				},
			},
			brokers: asShipped, fresh: true,
			rows: []row{
				{name: "1 partition", load: b.partitions(1)}, {name: "10,000 partitions", load: b.partitions(10_000)},
			},
		},
		{
			Section: results.Section{
				Name:  "deadly",
				Title: "The storm that ends a broker",
				About: "This is the run of [the chart](../benchmarks.md#memory-during-a-leak). With `ottla storm --mode wide -p 1000`, each producer writes one batch to each of 1,000 partitions, for two minutes. Kafka has a heap of 256 MiB, and 8 MiB instead of 128 for its log cleaner, which leaves more for producers.",
				Metrics: []results.Metric{
					{Name: "end", Title: "the end"},
					{Name: "cause", Title: "the error of its JVM"},
					{Name: "entries", Title: "producer entries"},
					memory,
				},
			},
			brokers: asShipped, fresh: true,
			options: bed.Options{Heap: deadlyHeap, Config: []string{"log.cleaner.dedupe.buffer.size=8388608"}},
			rows:    []row{{name: "Storm", load: b.deadly}},
		},
		{
			Section: results.Section{
				Name:    "entries",
				Title:   "100 million entries",
				Metrics: entriesMetrics(),
				About:   "An entry is the state of one producer on one partition. Each producer of `ottla storm --mode wide` writes one record of 16 bytes to each of 200 partitions. The rows show the new entries a second while the store grows.",
			},
			brokers: []results.Broker{results.Ottla}, fresh: true,
			rows: []row{{name: "Entries", load: b.entries(100_000_000)}},
		},
		{
			Section: results.Section{
				Name:    hundredMillion,
				Title:   "100 million producers",
				Metrics: rememberedMetrics,
				About:   "As in *Memory and restart*, for Ottla alone.",
			},
			brokers: []results.Broker{results.Ottla}, fresh: true, options: rememberedOptions,
			rows: []row{{name: "100,000,000 producers", load: b.remembered(100_000_000, storm.Fast)}},
		},
	}
}

// hundredMillion is a section that runs only on request, because it takes 15 minutes.
const hundredMillion = "100m"

var (
	rememberedOptions = bed.Options{
		Config: []string{
			"log.retention.bytes=1073741824", "log.segment.bytes=134217728", "log.retention.check.interval.ms=5000",
		},
	}
	rememberedMetrics = []results.Metric{
		memory,
		{Name: "restart", Title: "restart", Unit: "s", Better: results.Lower},
		killedTime,
		{Name: "known", Title: "batches sent again that are recognized", Unit: "%", Better: results.Higher},
		{Name: "known-old", Title: "the same, records dated two days ago", Unit: "%", Better: results.Higher},
		{Name: "known-old-twice", Title: "of these, written a second time", Unit: "%", Better: results.Lower},
	}
)
