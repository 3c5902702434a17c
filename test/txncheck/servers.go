package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ottla/test/cluster/clients"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

// abortSoon makes a broker abort a transaction soon after its timeout, not up to ten seconds later.
const abortSoon = "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000"

// sweepSoon makes brokers delete objects during the run, so that a wrong deletion after a split shows.
const sweepSoon = "store.delete.delay.ms=1000"

// servers holds the brokers and the store that this program has started.
type servers struct {
	cluster harness.Cluster
	store   *harness.Store // nil for a single broker
	links   []*link        // by broker; nil unless the flag -grow is set

	kafka, controller *harness.Kafka // nil unless the flag -kafka is set
}

// runWithServers starts the servers, runs all checks on them, and returns the exit code.
func runWithServers(ctx context.Context, o options, out, problems io.Writer) (code int) {
	dir, err := os.MkdirTemp("", "txncheck-")
	if err != nil {
		return inconclusive(problems, err)
	}
	o.servers = &servers{cluster: harness.Cluster{Binary: o.ottla, Dir: dir}}
	o.history = cmp.Or(o.history, filepath.Join(dir, "history.jsonl"))
	if o.brokers, err = o.servers.start(ctx, o); err != nil {
		code = inconclusive(problems, err)
	} else {
		code = runChecks(ctx, o, out, problems)
	}
	if err := o.servers.close(); err != nil {
		fmt.Fprintln(out, err)
		code = codeAnomalies
	}
	if code != 0 {
		fmt.Fprintln(problems, "kept:", dir)
	} else if err := os.RemoveAll(dir); err != nil {
		return inconclusive(problems, err)
	}
	return code
}

// start starts the servers, and returns the addresses of the brokers.
func (s *servers) start(ctx context.Context, o options) (addresses []string, err error) {
	if o.kafka != "" {
		return s.startKafka(ctx, o.kafka)
	}
	brokers := 1
	if o.storeKind != "" {
		s.store, err = harness.StartStore(ctx, harness.StoreOptions{Kind: o.storeKind, Dir: filepath.Join(s.cluster.Dir, "store"), Delays: delayed.S3()})
		if err != nil {
			return nil, err
		}
		brokers, s.cluster.Store = 3, s.store.Location
	}
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	for range brokers {
		b := harness.Options{Settings: append([]string{abortSoon}, o.settings...)}
		if len(o.grow) > 0 {
			k := &link{}
			s.links, b.Settings = append(s.links, k), append(b.Settings, sweepSoon)
			if err := k.route(&b, o.hasStoreServer()); err != nil {
				return nil, err
			}
		}
		if _, err := s.cluster.AddWith(ctx, b); err != nil {
			return nil, err
		}
	}
	return s.cluster.Addresses(), nil
}

func (s *servers) close() error {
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
	return s.cluster.Close()
}

// runChecks runs all checks, even if one fails. Anomalies take precedence in the exit code.
func runChecks(ctx context.Context, o options, out, problems io.Writer) (code int) {
	var others *clients.Group
	if o.others {
		var err error
		if others, err = clients.Start(ctx, o.brokers, o.servers.cluster.Dir); err != nil {
			return inconclusive(problems, err)
		}
		defer others.Kill()
	}
	if code = recordAndCheck(ctx, o, out, problems); ctx.Err() != nil {
		return code
	}
	if others != nil {
		faults, err := others.Finish(out)
		if err != nil {
			code = cmp.Or(code, inconclusive(problems, err))
		}
		if faults > 0 {
			code = codeAnomalies
		}
	}
	if o.servers.store != nil && o.checkStore {
		if err := checkAtRest(ctx, o, out); err != nil {
			fmt.Fprintln(problems, "txncheck: the check of the cluster at rest has failed:", err)
			code = codeAnomalies
		}
	}
	return code
}
