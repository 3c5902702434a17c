package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
	"ottla/test/cluster/delayed"
	"ottla/test/cluster/flaky"
	"ottla/test/harness"
)

// abortSoon makes a broker abort a transaction soon after its timeout, not up to ten seconds later.
const abortSoon = "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000"

// sweepSoon makes brokers delete objects during the run, so that a wrong deletion after a split shows.
const sweepSoon = "store.delete.delay.ms=1000"

const logSetting = "store.log="

// level2Version is the last release that creates stores at level 2.
const level2Version = string(versions.V0_5)

// The exit codes of a checker, other than 0.
const (
	CodeAnomalies    = 1
	CodeInconclusive = 2
)

// Kill is the SIGKILL of a broker.
type Kill struct {
	Broker string    // its address
	At     time.Time // just before the signal
}

// Servers holds the brokers and the store that this program has started.
type Servers struct {
	Options
	Brokers   []string   // the addresses
	Kills     []Kill     // written by Inject
	Failovers []Failover // written by Inject

	breaches    []error          // what the brokers did wrong in a Failover
	logsSkipped map[string]int64 // the bytes of each broker's log that may report a loss

	cluster  harness.Cluster
	store    *harness.Store    // nil for a single broker
	objects  objects.Store     // the same store
	database *harness.Postgres // nil unless the flag -log is set
	links    []*link           // by broker; nil unless the flag -grow is set

	kafka, controller *harness.Kafka // nil unless the flag -kafka is set
}

// Run starts the servers in a temporary directory, calls check, and returns the exit code. An unexpected exit of a
// broker is an anomaly. The directory is kept after a failure.
func Run(ctx context.Context, name string, o Options, out, problems io.Writer, check func(*Servers) int) (code int) {
	inconclusive := func(err error) int {
		fmt.Fprintf(problems, "%s: %v\n", name, err)
		return CodeInconclusive
	}
	dir, err := os.MkdirTemp("", name+"-")
	if err != nil {
		return inconclusive(err)
	}
	s := &Servers{Options: o, cluster: harness.Cluster{Binary: o.Ottla, Dir: dir, Env: o.Env}}
	if s.Brokers, err = s.start(ctx); err != nil {
		code = inconclusive(err)
	} else {
		code = check(s)
	}
	if s.store != nil && s.store.Proxy != nil {
		fmt.Fprintln(out, "the store's proxy:", s.store.Proxy)
	}
	if err := s.close(); err != nil {
		fmt.Fprintln(out, err)
		code = CodeAnomalies
	}
	if code != 0 {
		fmt.Fprintln(problems, "kept:", dir)
	} else if err := os.RemoveAll(dir); err != nil {
		return inconclusive(err)
	}
	return code
}

// Dir returns the directory with the data and the logs.
func (s *Servers) Dir() string { return s.cluster.Dir }

// Pid returns the process id of an Ottla broker.
func (s *Servers) Pid(broker int) int { return s.cluster.Brokers[broker].Pid() }

// start starts the servers, and returns the addresses of the brokers.
func (s *Servers) start(ctx context.Context) (addresses []string, err error) {
	if s.Kafka != "" {
		return s.startKafka(ctx, s.Kafka)
	}
	brokers := 1
	if s.Store != "" {
		s.store, err = harness.StartStore(ctx, harness.StoreOptions{
			Kind:   s.Store,
			Dir:    filepath.Join(s.cluster.Dir, "store"),
			Delays: delayed.S3(),
			Faults: flaky.Usual(),
		})
		if err != nil {
			return nil, err
		}
		if s.objects, _, err = objects.Open(s.store.Location); err != nil {
			return nil, err
		}
		brokers = 3
		s.cluster.Store = s.store.Location
	}
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	settings := []string{abortSoon}
	if s.Log != "" {
		s.database, err = harness.StartPostgres(ctx, harness.PostgresOptions{
			Dir:     s.cluster.Dir,
			Standby: true,
			Spare:   s.selects(crashWrong),
		})
		if err != nil {
			return nil, err
		}
		settings = append(settings, logSetting+s.database.URL)
	}
	if s.Level == 2 {
		if err := s.createAtLevel2(ctx, slices.Concat(settings, s.Settings)); err != nil {
			return nil, err
		}
	}
	for range brokers {
		b := harness.Options{Settings: slices.Concat(settings, s.Settings)}
		if s.Crashes() {
			if err := harness.FreeAddresses(&b.HTTP); err != nil {
				return nil, err
			}
		}
		if len(s.Grow) > 0 {
			k := &link{}
			s.links = append(s.links, k)
			b.Settings = append(b.Settings, sweepSoon)
			if s.selects(authorizerFault) {
				b.Settings = append(b.Settings, authorizer, "allow.everyone.if.no.acl.found=true")
			}
			if err := k.route(&b, s.store); err != nil {
				return nil, err
			}
		}
		if _, err := s.cluster.AddWith(ctx, b); err != nil {
			return nil, err
		}
	}
	return s.cluster.Addresses(), nil
}

// createAtLevel2 lets a released commit create the store. Its directory becomes that of the first broker, which thus
// keeps the id.
func (s *Servers) createAtLevel2(ctx context.Context, settings []string) error {
	old, err := harness.Released(ctx, level2Version)
	if err != nil {
		return err
	}
	founder := harness.Cluster{Binary: old, Dir: s.cluster.Dir, Store: s.cluster.Store}
	b, err := founder.Add(ctx, settings...)
	if err != nil {
		return err
	}
	_, err = b.Await(ctx, "msg=ready")
	return errors.Join(err, b.Stop(ctx))
}

func (s *Servers) close() error {
	for _, k := range []*harness.Kafka{s.kafka, s.controller} {
		if k != nil {
			k.Kill()
		}
	}
	for _, k := range s.links {
		defer k.peers.refuse()
		defer k.store.refuse()
	}
	if s.store != nil {
		defer s.store.Kill()
	}
	if s.database != nil {
		defer s.database.Close()
	}
	return errors.Join(append(s.breaches, s.cluster.Close())...)
}
