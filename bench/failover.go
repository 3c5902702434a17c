package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"ottla/bench/results"
)

const failoverSection = "failover"

// firstCommit is how long the clients run before a failure. It exceeds the default of auto.commit.interval.ms.
const firstCommit = 6 * time.Second

var longestPause = results.Metric{Name: "pause", Unit: "s"}

var failoverTable = results.Section{
	Name:  failoverSection,
	Title: "When a broker fails",
	About: "One of three brokers fails. A cell has the longest pause of a default client on any partition.\n" +
		"[The method](#method-for-failures) describes the failures and the clients.",
	Metrics: []results.Metric{longestPause},
}

// pauseRow is a row of the table, for each library.
type pauseRow struct {
	title       string
	roles       []string
	healthyOnly bool // it omits the partition of the broker that fails
}

var (
	newClientRow = pauseRow{title: "new client", roles: []string{roleNew}}
	producerRow  = pauseRow{title: "running producer", roles: []string{roleProducer}}
	usualRows    = []pauseRow{
		newClientRow,
		producerRow,
		{title: "running consumer", roles: []string{roleConsumer, roleOrphan}},
	}
	frozenRows = []pauseRow{
		newClientRow,
		producerRow,
		{title: "running consumer", roles: []string{roleConsumer}},
		{title: "consumer whose coordinator froze", roles: []string{roleOrphan}},
		{title: "that consumer on healthy partitions", roles: []string{roleOrphan}, healthyOnly: true},
	}
)

// brokerFailure is a way in which a broker fails.
type brokerFailure struct {
	title  string
	inject func(*failingSystem, context.Context) error
	// hold is how long the clients are observed at least. A client that has continued can stall again when a timeout
	// expires: a broker's lease after 30 s, a group's session after 45 s, or a request of librdkafka after 60 s.
	hold       time.Duration
	rows       []pauseRow
	needsStore bool
}

var brokerFailures = []brokerFailure{
	{title: "Graceful restart", inject: (*failingSystem).restart, hold: 5 * time.Second, rows: usualRows},
	{title: "`kill -9`", inject: (*failingSystem).kill, hold: 15 * time.Second, rows: usualRows},
	{title: "No store", inject: (*failingSystem).cutStore, hold: 50 * time.Second, rows: usualRows, needsStore: true},
	{title: "Frozen machine", inject: (*failingSystem).freeze, hold: 70 * time.Second, rows: frozenRows},
}

// compareFailovers measures the systems concurrently, because the load is light and they mostly wait.
func (b *bench) compareFailovers(ctx context.Context) error {
	classPath, err := installClients(ctx)
	if err != nil {
		return err
	}
	version, err := b.bed.Output(ctx, clientPython, "-c", "import confluent_kafka as k; print(k.libversion()[0])")
	if err != nil {
		return err
	}
	b.run.Versions["librdkafka in Python"] = strings.TrimSpace(version)
	b.run.Sections = append(b.run.Sections, failoverTable)
	var systems []*failingSystem
	for _, name := range []string{onBucket, onBefore, onKafka} {
		if b.measures(name) {
			systems = append(systems, &failingSystem{system: system{name: name, classPath: classPath}})
		}
	}
	errs := make([]error, len(systems))
	var running sync.WaitGroup
	for i, s := range systems {
		running.Go(func() { errs[i] = s.measureFailures(ctx, b.options) })
	}
	running.Wait()
	for i, s := range systems {
		b.run.Samples = append(b.run.Samples, s.measured...)
		if errs[i] != nil {
			errs[i] = fmt.Errorf("%s: %w", s.name, errs[i])
			b.run.Samples = append(b.run.Samples, results.Sample{
				Section: failoverSection,
				Row:     "The measurement failed",
				Broker:  systemKinds[s.name],
				Round:   max(s.round, 1),
				Note:    errs[i].Error(),
			})
		}
	}
	return errors.Join(errs...)
}

// measureFailures starts the servers, measures each failure in each round, and stops the servers.
func (s *failingSystem) measureFailures(ctx context.Context, o options) error {
	o.log = ""
	o.storeParent = cmp.Or(o.storeParent, memoryDir)
	if s.name == onBefore {
		o.ottla = o.before
	}
	return o.withRig(ctx, func(ctx context.Context, r *rig) error {
		s.rig = r
		defer s.close()
		if err := s.start(ctx); err != nil {
			return err
		}
		for s.round < s.rounds {
			s.round++
			for _, f := range brokerFailures {
				if f.needsStore && s.name == onKafka {
					continue
				}
				if err := s.measureFailure(ctx, f); err != nil {
					return fmt.Errorf("%s: %w", f.title, err)
				}
			}
		}
		return nil
	})
}

// measureFailure starts new clients on a healthy cluster, and lets a broker fail until they have all continued.
func (s *failingSystem) measureFailure(ctx context.Context, f brokerFailure) error {
	before, err := s.heal(ctx)
	if err != nil {
		return err
	}
	s.victim = (before.controller + 1) % clusterBrokers
	var applications []*application
	for _, library := range libraries {
		a, err := s.startApplication(ctx, library)
		if err != nil {
			return err
		}
		defer a.Kill()
		applications = append(applications, a)
	}
	for _, hold := range []time.Duration{0, firstCommit} {
		if err := awaitFlowing(ctx, applications, hold); err != nil {
			return fmt.Errorf("before the failure: %w", err)
		}
	}
	now, err := s.awaitBalance(ctx)
	if err != nil {
		return err
	}
	if now.controller != before.controller || !maps.Equal(now.partitions, before.partitions) {
		return errors.New("partitions have moved before the failure")
	}
	for _, a := range applications {
		a.reset()
	}
	s.broken = true
	if err := f.inject(s, ctx); err != nil {
		return err
	}
	if err := awaitFlowing(ctx, applications, f.hold); err != nil {
		return err
	}
	for _, a := range applications {
		s.record(f, a, before.partitions[leadership{a.library, s.victim}])
	}
	return nil
}

func (s *failingSystem) record(f brokerFailure, a *application, failedPartition int32) {
	for _, r := range f.rows {
		seconds := a.longestOf(r, failedPartition).Seconds()
		title := fmt.Sprintf("%s: %s, %s", f.title, a.library, r.title)
		fmt.Printf("%-7s %s: %.1f s\n", s.name, title, seconds)
		s.measured = append(s.measured, results.Sample{
			Section: failoverSection,
			Row:     title,
			Broker:  systemKinds[s.name],
			Round:   s.round,
			Values:  map[string]float64{longestPause.Name: seconds},
		})
	}
}
