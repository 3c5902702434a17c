package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"ottla/bench/results"
	"ottla/test/cluster/delayed"
)

const usage = `Compares Ottla with Apache Kafka, and checks the limits of a cluster. Run it in the root of the repository.

  go run ./bench                                       the published rows of one broker, for the manual: 40 minutes
  go run ./bench --sections cluster --save             the published rows of a cluster, for the manual: 20 minutes
  go run ./bench --sections quiet --save               the published rows of quiet clients, for the manual: 13 minutes
  go run ./bench --sections failover --save            the pauses when a broker fails, for the manual: 5 minutes
  go run ./bench --sections rest                       the other rows of one broker but 100m, in two rounds: an hour
  go run ./bench --sections cluster                    default clients on three brokers: 10 to 30 minutes
  go run ./bench --sections cluster --delay 1ms        the same between zones, in a separate table
  go run ./bench --mib 1024 takeover upload            some sections of reach; they need make build
  go run ./bench --profile members quiet/cluster       quiet clients on three brokers, with CPU profiles
  go run ./bench --profile "100 B"                     a CPU profile of Ottla for the matching rows of the first table
  go run ./bench --sections first --before bin/ottla   another build of Ottla as well
  go run ./bench --only Java --before bin/ottla        only the two builds, and only the matching rows
  go run ./bench --render                              only write the pages again
  go run ./bench --render --out old.md FILE            the pages of one run, however old

An argument names a section of reach, such as takeover/small, or takeover for all with that prefix.

`

// manualPage is the page of the manual. Only its results also go to README.md.
const manualPage = "docs/benchmarks.md"

// allSystems is the default of --systems.
const allSystems = onBucket + "," + onPostgres + "," + onKafka

// options holds the flags. Their help texts describe them.
type options struct {
	names, only, profileOf   string
	page, earlier            string
	render, quick, publish   bool
	ottla, before            string
	settings                 []string
	rounds, samples, scale   int
	duration, timeout        time.Duration
	untimed, keep            bool
	storeKind, log           string
	delays                   delayed.Delays
	storeParent, localParent string

	systems, rows     string
	warmMax, javaRamp time.Duration
	delay             time.Duration

	partitions, producers, requestKiB, busyRate, weeks int
	mib, cacheMiB                                      int64
	steady, quiet                                      time.Duration
}

// parse sets the options from a command line, and returns its arguments.
func (o *options) parse(args []string) ([]string, error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		f.PrintDefaults()
	}
	o.defineRun(f)
	o.defineServers(f)
	o.defineLoads(f)
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	return f.Args(), o.validate()
}

func (o *options) defineRun(f *flag.FlagSet) {
	f.StringVar(&o.names, "sections", "", `comma-separated sections to measure; "published" selects the manual's rows of one broker, "rest" its other rows but 100m, "reach" all sections of reach, and "list" prints all names (default published; with --profile, first; with --only, first,on-disk)`)
	f.StringVar(&o.only, "only", "", "measure only Ottla as shipped, under the loads whose names match this `regexp`")
	f.StringVar(&o.profileOf, "profile", "", "profile Ottla under the loads whose names contain this `text`, without fsync except in quiet; nothing is written to the page")
	f.StringVar(&o.page, "out", manualPage, "the `page`; results go to the directory of the same name. It is below bin with --quick, --only or --ottla, and for --sections without --save")
	f.BoolVar(&o.publish, "save", false, "measure the published rows of the sections that --sections selects, and replace their tables in the manual")
	f.StringVar(&o.earlier, "results", "", "cluster: add the results to this JSON `file`, and show all that it holds on the page")
	f.BoolVar(&o.render, "render", false, "only regenerate the page, from all stored results or from the files given as arguments")
	f.IntVar(&o.rounds, "rounds", 0, "the number of measured rounds (default 5 for the manual, 3 for quiet, 1 for cluster and failover, otherwise 2)")
	f.BoolVar(&o.quick, "quick", false, "run one round, with small loads on one broker; its numbers are meaningless")
	f.BoolVar(&o.untimed, "untimed", false, "check only counts, and no ratios of times, for a machine that is not idle")
	f.DurationVar(&o.timeout, "timeout", 30*time.Minute,
		"cluster, reach: the time after which a system or a section fails")
	f.BoolVar(&o.keep, "keep", false, "cluster, reach: keep the store and the local copies; the logs of a failure are always kept")
}

func (o *options) defineServers(f *flag.FlagSet) {
	o.delays = delayed.S3()
	f.StringVar(&o.ottla, "ottla", "", "the broker's `binary` (default bin/ottla for reach, otherwise a new build)")
	f.StringVar(&o.before, "before", "", "another `binary` of Ottla to compare with; in cluster and failover, it runs on a bucket alone; in metrics, it replaces version 0.6")
	f.Func("set", "cluster, failover, reach: a setting of Ottla's brokers, as `KEY=VALUE`; may be repeated",
		func(s string) error {
			o.settings = append(o.settings, s)
			return nil
		})
	f.StringVar(&o.systems, "systems", allSystems, "cluster, failover: the comma-separated `systems` to measure; failover omits postgres")
	f.DurationVar(&o.delay, "delay", 0, "cluster: the delay in each direction between brokers and database, primary and standby, and Kafka's leaders and followers")
	f.StringVar(&o.storeKind, "store", "delayed", "reach: delayed, or s3 for versitygw, which counts no requests")
	f.StringVar(&o.log, "log", "", "reach: postgres keeps the log in PostgreSQL, with a synchronous standby")
	f.DurationVar(&o.delays.Put, "put", o.delays.Put, "the store's delay of each PUT")
	f.DurationVar(&o.delays.PutPerMiB, "put-per-mib", o.delays.PutPerMiB, "the additional delay of a PUT for each MiB")
	f.DurationVar(&o.delays.Other, "other", o.delays.Other, "the store's delay of each other request")
	f.StringVar(&o.storeParent, "store-dir", "", "the `directory` below which the store keeps its objects, such as /dev/shm (default /dev/shm for cluster, otherwise TMPDIR)")
	f.StringVar(&o.localParent, "local-dir", "",
		"the `directory` below which the brokers keep their local copies (default TMPDIR)")
}

func (o *options) defineLoads(f *flag.FlagSet) {
	f.StringVar(&o.rows, "rows", strings.Join(clusterRows(), ","), "cluster: the comma-separated `rows` to measure")
	f.DurationVar(&o.duration, "for", 0, "the measured time of each round of cluster and of quiet/single and quiet/cluster (default 5s), of throughput (default 1m), and of metrics (default 2m)")
	f.DurationVar(&o.javaRamp, "java-ramp", 5*time.Second,
		"cluster: how long the Java producer runs at least before it is measured")
	f.DurationVar(&o.warmMax, "warm", 3*time.Minute, "cluster: the longest warm-up of the JVMs for each row")
	f.IntVar(&o.scale, "scale", 100, "quiet: the `percentage` of the clients that each load has")
	f.IntVar(&o.partitions, "partitions", 0, "reach: the number of partitions; --sections list prints the defaults")
	f.Int64Var(&o.mib, "mib", 0, "reach: the MiB to produce; --sections list prints the defaults")
	f.IntVar(&o.producers, "producers", 16, "reach: the maximum number of producers; each has five requests in flight")
	f.IntVar(&o.requestKiB, "request-kib", 1000,
		"reach: the size of a produce request, if that is at least 1 KiB for each partition")
	f.Int64Var(&o.cacheMiB, "cache-mib", 64, "cache: store.cache.bytes in MiB")
	f.IntVar(&o.samples, "samples", 200, "latency/store: the samples for each figure")
	f.IntVar(&o.busyRate, "busy", 30, "latency/store: the load of the busy volume in MB/s")
	f.DurationVar(&o.steady, "steady", 36*time.Second, "steady: the measured time; the compaction starts after a third")
	f.IntVar(&o.weeks, "weeks", 260, "history: the segments of each partition")
	f.DurationVar(&o.quiet, "quiet", 20*time.Second,
		"history: the time without a commit after which merging has settled")
}

func (o *options) validate() error {
	switch {
	case o.storeKind != "delayed" && o.storeKind != "s3":
		return fmt.Errorf("--store is delayed or s3, not %q", o.storeKind)
	case o.log != "" && o.log != logPostgres:
		return fmt.Errorf("--log is postgres or empty, not %q", o.log)
	case o.scale < quickScale || o.scale > 100:
		return fmt.Errorf("--scale must be between %d and 100", quickScale)
	case o.weeks < 2:
		return errors.New("--weeks must be at least 2")
	case o.partitions < 0 || o.mib < 0 || o.rounds < 0 || o.duration < 0:
		return errors.New("--partitions, --mib, --rounds and --for must not be negative")
	case o.delay < 0 || (o.delay > 0 && o.names != results.ClusterSection):
		return errors.New("--delay must not be negative, and needs --sections cluster")
	case min(o.producers, o.requestKiB, o.samples, o.busyRate) < 1:
		return errors.New("--producers, --request-kib, --samples and --busy must be at least 1")
	case o.publish && (o.ottla != "" || o.earlier != ""):
		return errors.New("--save stores one run of the work tree, so it excludes --ottla and --results")
	case o.publish && !o.publishable():
		return errors.New("--save replaces whole tables of the manual, so it needs published sections, with all their rows and systems, and no --delay or --scale")
	case listed(o.names, failoverSection) && o.systems == onPostgres:
		return errors.New("the section failover measures the systems bucket, before and kafka, but not postgres")
	case o.before == "" && listed(o.systems, onBefore):
		return errors.New("the system before needs --before")
	}
	return errors.Join(checkNames("--systems", o.systems, systemNames), checkNames("--rows", o.rows, clusterRows()))
}

// publishable reports whether the run measures only sections of the manual, and each of them in full.
func (o *options) publishable() bool {
	for name := range strings.SplitSeq(o.names, ",") {
		if _, found := published[name]; !found && name != "" && name != publishedRows {
			return false
		}
	}
	return o.delay == 0 && o.scale == 100 && o.rows == strings.Join(clusterRows(), ",") && o.systems == allSystems
}

// listed reports whether a comma-separated list has a name.
func listed(list, name string) bool { return slices.Contains(strings.Split(list, ","), name) }

func checkNames(option, list string, known []string) error {
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%s has %q, which is not one of %s", option, name, strings.Join(known, ", "))
		}
	}
	return nil
}

// outputPage returns the page to write. Only a full measurement of the work tree goes to the manual.
func (o *options) outputPage() string {
	unpublishedRows := !o.publish && o.names != "" && o.names != publishedRows
	switch {
	case o.page != manualPage:
	case o.quick:
		return "bin/bench-quick/benchmarks.md"
	case listed(o.names, results.ClusterSection) && !o.publish:
		return "bin/bench-cluster/benchmarks.md"
	case o.only != "" || o.ottla != "" || unpublishedRows:
		return "bin/bench-only/benchmarks.md"
	}
	return o.page
}
