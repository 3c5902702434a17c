package main

import (
	"slices"

	"ottla/bench/report"
	"ottla/bench/results"
)

// The names of --sections that select several: the published rows of one broker, its other rows, and the sections of
// reach.
const (
	publishedRows = "published"
	otherRows     = "rest"
	reachSections = "reach"
)

// publishedRounds is the default number of rounds for the manual, and otherRounds that for the other rows.
const publishedRounds, otherRounds = 5, 2

// published lists the rows of the manual by section. Nil stands for all rows. A default run measures exactly these,
// except for the sections quiet, cluster and failover, which have their own commands.
var published = map[string][]string{
	firstSection:           {"Transactions of 10 producers", "Single-use producers"},
	onDiskSection:          {"1 KiB, librdkafka"},
	bulkWrites:             nil,
	"lean":                 {"Batches of 16 KiB"},
	bucketReadsName:        nil,
	demandingName:          nil,
	crowdedName:            nil,
	"latency":              {"2,000 a second"},
	"storm":                {besideStorm},
	"remembered":           {"1,000,000 producers"},
	"deadly":               nil,
	quietSection:           quietRows(),
	results.ClusterSection: nil,
	failoverSection:        nil,
}

// The titles of some rows.
const (
	besideStorm = "A steady producer, 5,000 others a second"
	javaRow     = "Java producer, 12 partitions"
	tunedRow    = "Tuned Java producer, 12 partitions"
	sendRow     = "Send and wait"
)

// leakLine is the first row of the table in README.md.
var leakLine = single("Producer leak, with a heap of 256 MiB for Kafka", "deadly", "Storm", "")

// summary lists the lines of the chart in the manual. Those that are also in README.md include the largest losses of a
// broker and of a cluster.
var summary = []report.Line{
	single("Restart after `kill -9`, with a million producers", "remembered", "1,000,000 producers", "killed"),
	single("Transactions of 10 producers", firstSection, "Transactions of 10 producers", rate.Name),
	limited(single("Latency at 2,000 records a second, median", "latency", "2,000 a second", ackMedian.Name),
		"one durable write", ackMedian, results.NullDisk),
	chartOnly(single("Latency beside 5,000 producers/s, 99th percentile", "storm", besideStorm, p99.Name)),
	single("Produce 1 KiB for 2 s: librdkafka, 1 partition", bulkWrites, "librdkafka, 1 partition", throughput.Name),
	chartOnly(single("Produce 1 KiB for 2 s: Java, 12 partitions",
		bulkWrites, "Java client, 12 partitions", throughput.Name)),
	chartOnly(single("Produce 1 KiB until 2 GB are on disk: librdkafka",
		onDiskSection, "1 KiB, librdkafka", throughput.Name)),
	chartOnly(single("Consume batches of 16 KiB", "lean", "Batches of 16 KiB", throughput.Name)),
	single("Processor time of a fetch, 5,000 idle consumers",
		quietSection, "5,000 consumers of idle partitions", requestCPU.Name),
	chartOnly(clustered("Cluster on a bucket: Java, 12 partitions", results.OttlaBucket, javaRow, throughput)),
	chartOnly(clustered("Cluster on a bucket: tuned Java", results.OttlaBucket, tunedRow, throughput)),
	limited(clustered("Cluster on a bucket: send and wait", results.OttlaBucket, sendRow, rate),
		"one PUT", rateLimit, results.OttlaBucket),
	chartOnly(clustered("Cluster with PostgreSQL: Java, 12 partitions", results.OttlaPostgres, javaRow, throughput)),
	limited(clustered("Cluster with PostgreSQL: send and wait", results.OttlaPostgres, sendRow, rate),
		"a bare `INSERT`", rateLimit, results.OttlaPostgres),
}

// chartOnly returns a line that README.md omits.
func chartOnly(l report.Line) report.Line {
	l.ChartOnly = true
	return l
}

// limited returns a line that also shows the best result that Ottla could have.
func limited(l report.Line, label string, m results.Metric, broker results.Broker) report.Line {
	l.Limit = report.Limit{Label: label, Metric: m.Name, Broker: broker}
	return l
}

func single(label, section, row, metric string) report.Line {
	return report.Line{Label: label, Section: section, Row: row, Metric: metric, Ottla: results.Ottla}
}

// clustered returns a line of the section cluster.
func clustered(label string, ottla results.Broker, row string, m results.Metric) report.Line {
	return report.Line{Label: label, Section: results.ClusterSection, Row: row, Metric: m.Name, Ottla: ottla}
}

func isPublished(section, row string) bool {
	rows, found := published[section]
	return found && (rows == nil || slices.Contains(rows, row))
}

// inManual reports whether the manual shows a sample. It describes one build, so it omits that of --before.
func inManual(s results.Sample) bool {
	return isPublished(s.Section, s.Row) && s.Broker != results.OttlaBefore && s.Broker != results.OttlaBeforeFsync
}

// omitted lists the metrics that only the files of results have, by section.
var omitted = map[string][]results.Metric{
	firstSection:           {cpuEach},
	bulkWrites:             {cpuGigabyte},
	demandingName:          {throughput, rate},
	"latency":              {readMedian, readP99},
	quietSection:           {writeP99},
	results.ClusterSection: {insertTime},
}

// withoutOmitted returns a section as the manual shows it.
func withoutOmitted(s results.Section) results.Section {
	s.Metrics = slices.DeleteFunc(slices.Clone(s.Metrics), func(m results.Metric) bool {
		return slices.Contains(omitted[s.Name], m)
	})
	return s
}

// selectRows returns the section with only the rows that are published, or only those that are not.
func selectRows(s section, shown bool) section {
	s.rows = slices.DeleteFunc(slices.Clone(s.rows), func(r row) bool { return shown != isPublished(s.Name, r.name) })
	return s
}
