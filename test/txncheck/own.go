package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"ottla/test/cluster/clients"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

// abortSoon makes a broker abort a transaction soon after its timeout, not up to ten seconds later.
const abortSoon = "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000"

// own is the servers that this program has started.
type own struct {
	cluster harness.Cluster
	store   *harness.Store // nil for a single broker

	kafka, controller *harness.Kafka // with -kafka
}

// runOnOwn starts the servers, runs all checks on them, and returns the exit code.
func runOnOwn(ctx context.Context, o options, out, problems io.Writer) (code int) {
	dir, err := os.MkdirTemp("", "txncheck-")
	if err != nil {
		return untold(problems, err)
	}
	o.own = &own{cluster: harness.Cluster{Binary: o.ottla, Dir: dir}}
	o.history = cmp.Or(o.history, filepath.Join(dir, "history.jsonl"))
	if o.brokers, err = o.own.start(ctx, o); err != nil {
		code = untold(problems, err)
	} else {
		code = checkOwn(ctx, o, out, problems)
	}
	if err := o.own.close(); err != nil {
		fmt.Fprintln(out, err)
		code = codeAnomalies
	}
	if code != 0 {
		fmt.Fprintln(problems, "kept:", dir)
	} else if err := os.RemoveAll(dir); err != nil {
		return untold(problems, err)
	}
	return code
}

// start returns the addresses of the brokers.
func (w *own) start(ctx context.Context, o options) (addresses []string, err error) {
	if o.kafka != "" {
		return w.startKafka(ctx, o.kafka)
	}
	brokers := 1
	if o.storeKind != "" {
		w.store, err = harness.StartStore(ctx, harness.StoreOptions{Kind: o.storeKind, Dir: filepath.Join(w.cluster.Dir, "store"), Delays: delayed.S3()})
		if err != nil {
			return nil, err
		}
		brokers, w.cluster.Store = 3, w.store.Location
	}
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	for range brokers {
		if _, err := w.cluster.Add(ctx, abortSoon); err != nil {
			return nil, err
		}
	}
	return w.cluster.Addresses(), nil
}

func (w *own) close() error {
	for _, k := range []*harness.Kafka{w.kafka, w.controller} {
		if k != nil {
			k.Kill()
		}
	}
	if w.store != nil {
		defer w.store.Kill()
	}
	return w.cluster.Close()
}

// checkOwn runs each check, also after another one has failed. Anomalies take precedence in the exit code.
func checkOwn(ctx context.Context, o options, out, problems io.Writer) (code int) {
	var others *clients.Group
	if o.others {
		var err error
		if others, err = clients.Start(ctx, o.brokers, o.own.cluster.Dir); err != nil {
			return untold(problems, err)
		}
		defer others.Kill()
	}
	if code = recordAndJudge(ctx, o, out, problems); ctx.Err() != nil {
		return code
	}
	if others != nil {
		faults, err := others.Finish(out)
		if err != nil {
			code = cmp.Or(code, untold(problems, err))
		}
		if faults > 0 {
			code = codeAnomalies
		}
	}
	if o.own.store != nil && o.checkStore {
		cmd := exec.CommandContext(ctx, "go", "run", "ottla/test/cluster/bucket", o.own.store.Location)
		cmd.Stdout, cmd.Stderr = out, problems
		if err := cmd.Run(); err != nil {
			fmt.Fprintln(problems, "txncheck: the check of the store has failed:", err)
			code = codeAnomalies
		}
	}
	return code
}
