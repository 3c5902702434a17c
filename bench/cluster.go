package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/test/harness"
	"ottla/test/kit/relay"
)

const (
	clusterBrokers = 3
	// memoryDir holds the bucket, which must not share the disk of the database.
	memoryDir = "/dev/shm"
	// joinAtOnce only shortens the time before a measurement.
	joinAtOnce = "group.initial.rebalance.delay.ms=0"
	// deleteAtOnce frees the disk of a row's three replicas before the next row fills it. The default is a minute.
	deleteAtOnce = "log.segment.delete.delay.ms=100"
)

// replicated restores Kafka's defaults, which the harness lowers for a single broker.
var replicated = []string{
	"offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3",
	"transaction.state.log.min.isr=2",
}

// The systems of the section cluster.
const (
	onBefore   = "before" // another build of Ottla on a bucket alone
	onBucket   = "bucket"
	onPostgres = "postgres"
	onKafka    = "kafka"
)

var (
	systemNames = []string{onBefore, onBucket, onPostgres, onKafka} // in the order of their measurement
	systemKinds = map[string]results.Broker{
		onBefore:   results.OttlaBeforeFsync,
		onBucket:   results.OttlaBucket,
		onPostgres: results.OttlaPostgres,
		onKafka:    results.Kafka,
	}
)

// The limits of a row; see system.rateLimit.
var (
	throughputLimit = results.Metric{Name: "throughput-limit", Title: "its limit", Unit: "MB/s"}
	rateLimit       = results.Metric{Name: "rate-limit", Title: "its limit", Unit: "1/s"}
)

var insertTime = results.Metric{Name: "insert", Title: "a bare `INSERT`", Unit: "ms"}

var clusterTable = results.Section{
	Name:  results.ClusterSection,
	Title: "A cluster with default clients",
	About: "Each cluster has three brokers. [The method](#method-for-clusters) describes the servers and the loads.",
	Metrics: []results.Metric{
		throughput, rate, throughputLimit, rateLimit, insertTime,
		{Name: cpuEach.Name, Unit: "ms for each unit", Better: results.Lower, Detail: true},
	},
}

func (b *bench) clusterSection() section {
	return section{Section: clusterTable, own: b.compareClusters, counts: true}
}

// compareClusters measures the systems one after the other. A failure of one does not stop the others.
func (b *bench) compareClusters(ctx context.Context) error {
	classPath, err := installClients(ctx)
	if err != nil {
		return err
	}
	b.run.Sections = append(b.run.Sections, b.clusterResultsTable())
	all := clusterResults{}
	for _, name := range systemNames {
		if b.measures(name) && ctx.Err() == nil {
			fmt.Printf("-- %s, with a delay of %s\n", name, b.delay)
			s := &system{name: name, classPath: classPath, totals: all}
			err = errors.Join(err, s.measure(ctx, b.options))
			b.run.Samples = append(b.run.Samples, s.measured...)
		}
	}
	return errors.Join(err, all.checkLimits(b.untimed || !b.isPublishedSetup(), floors), b.addEarlier())
}

func (o options) measures(system string) bool {
	return listed(o.systems, system) || (system == onBefore && o.before != "")
}

// addEarlier completes the run with the samples in the file of --results, and stores it there. It skips the rows that
// this run was to measure, so that an earlier result does not stand in for a failed one.
func (b *bench) addEarlier() error {
	if b.earlier == "" {
		return nil
	}
	earlier, err := results.Read(b.earlier)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return b.run.Save(b.earlier)
	case err != nil:
		return err
	case earlier.Began == "":
		return fmt.Errorf("--results: %s holds no run", b.earlier)
	}
	for _, s := range earlier.Samples {
		row := slices.ContainsFunc(clusterLoads, func(l clusterLoad) bool {
			return l.title == s.Row && listed(b.rows, l.name)
		})
		kind := slices.ContainsFunc(systemNames, func(name string) bool {
			return systemKinds[name] == s.Broker && b.measures(name)
		})
		if s.Section != b.clusterResultsTable().Name || !row || !kind {
			b.run.Samples = append(b.run.Samples, s)
		}
	}
	for _, s := range earlier.Sections {
		if !slices.ContainsFunc(b.run.Sections, func(known results.Section) bool { return known.Name == s.Name }) {
			b.run.Sections = append(b.run.Sections, s)
		}
	}
	return b.run.Save(b.earlier)
}

// system is a cluster that is being measured. For Kafka, the rig has no brokers.
type system struct {
	*rig
	name, classPath string
	addresses       []string
	kafkas          []*harness.Kafka
	lines           []*relay.Line // one to each of kafkas, with --delay

	totals   clusterResults   // shared by all systems
	measured []results.Sample // one for each round of each row
}

// measure starts the servers, measures the rows, and stops the servers.
func (s *system) measure(ctx context.Context, o options) error {
	o.log = ""
	o.duration = cmp.Or(o.duration, 5*time.Second)
	o.settings = append([]string{joinAtOnce}, o.settings...)
	o.storeParent = cmp.Or(o.storeParent, memoryDir)
	switch s.name {
	case onKafka:
		return o.withRig(ctx, func(ctx context.Context, r *rig) error {
			s.rig = r
			err := s.startKafka(ctx, bed.KafkaJVM())
			if err == nil {
				err = s.measureRows(ctx)
			}
			return errors.Join(err, s.killKafka())
		})
	case onBefore:
		o.ottla = o.before
	case onPostgres:
		o.log = logPostgres
	}
	return o.withCluster(ctx, clusterBrokers, 0, func(ctx context.Context, r *rig) error {
		s.rig = r
		s.addresses = r.cluster.Addresses()
		return s.measureRows(ctx)
	})
}

func (s *system) startKafka(ctx context.Context, jvm []string, settings ...string) error {
	controller := ""
	for id := 1; id <= clusterBrokers; id++ {
		o := harness.KafkaOptions{
			ID:         id,
			Dir:        filepath.Join(s.dir, fmt.Sprint("kafka", id)),
			Controller: controller,
			Settings:   slices.Concat(replicated, []string{joinAtOnce, deleteAtOnce}, settings),
			JVM:        jvm,
		}
		if s.delay > 0 {
			if err := s.delayReplication(&o); err != nil {
				return err
			}
		}
		k, err := harness.NewKafka(ctx, o)
		if err != nil {
			return err
		}
		if err := k.Launch(ctx); err != nil {
			return err
		}
		controller = k.Controller
		s.kafkas = append(s.kafkas, k)
		s.addresses = append(s.addresses, k.Address)
	}
	for _, k := range s.kafkas {
		if err := k.AwaitMetadata(ctx, k.Address); err != nil {
			return err
		}
	}
	return withAdmin(s.addresses, func(admin *kadm.Client) error {
		return s.kafkas[0].Poll(ctx, func() error {
			m, err := admin.BrokerMetadata(ctx)
			if err == nil && len(m.Brokers) != clusterBrokers {
				err = fmt.Errorf("the metadata lists %d brokers", len(m.Brokers))
			}
			return err
		})
	})
}

// killKafka fails if a broker has exited before.
func (s *system) killKafka() (err error) {
	for _, k := range s.kafkas {
		if !k.Alive() {
			err = errors.Join(err, k.Failure("has exited by itself", k.Wait()))
		}
		k.Kill()
	}
	for _, line := range s.lines {
		line.Close()
	}
	return err
}

// serverCPU is the processor time that the servers have taken. That of the brokers includes their compilers.
type serverCPU struct{ brokers, compilers, database time.Duration }

func (s *system) serverCPU() (u serverCPU, err error) {
	var pids []int
	for _, b := range s.cluster.Brokers {
		pids = append(pids, b.Pid())
	}
	for _, k := range s.kafkas {
		compilers, err := bed.CompilerCPU(k.Pid())
		if err != nil {
			return u, err
		}
		pids = append(pids, k.Pid())
		u.compilers += compilers
	}
	if u.brokers, err = bed.ProcessCPU(pids); err == nil && s.database != nil {
		u.database, err = bed.ProcessCPU(s.database.Pids())
	}
	return u, err
}
