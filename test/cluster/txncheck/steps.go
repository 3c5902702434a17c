package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"ottla/internal/base/timing"
	"ottla/test/cluster/txncheck/history"
	"ottla/test/harness/faults"
)

// stepCommits is the number of commits that shows that the brokers work after a step.
const stepCommits = 20

// faultCommits is the number of commits that shows that the clients have survived a fault.
const faultCommits = 3

// injectFaults keeps the load running under faults.
func (l *load) injectFaults(ctx context.Context) error {
	err := l.servers.Inject(ctx, rand.New(rand.NewPCG(l.Seed, uint64(l.clients))), faults.Load{
		Admin:         l.admin,
		Probes:        l.probes,
		Settle:        l.settle,
		Out:           l.out,
		Straddle:      l.straddler(),
		AwaitProgress: func(ctx context.Context) error { return l.awaitCommits(ctx, faultCommits, "the last fault") },
	})
	for _, f := range l.servers.Failovers {
		l.add(history.Operation{
			Kind:    history.Failover,
			Name:    "failover",
			Outcome: history.OK,
			Lossy:   f.Lossy,
			Begin:   f.Lagging.Sub(l.began),
			Died:    f.Died.Sub(l.began),
			End:     f.Recovered.Sub(l.began),
		})
	}
	if err != nil || !l.bothVersions() {
		return err
	}
	return l.checkVersions()
}

// followSteps keeps the load running while another program changes the brokers. That program writes a line after each
// of its steps, and gets a line in response once more transactions have committed. The end of steps ends the load.
func (l *load) followSteps(ctx context.Context, steps io.Reader) error {
	lines := bufio.NewScanner(steps)
	for lines.Scan() {
		if err := l.awaitCommits(ctx, stepCommits, lines.Text()); err != nil {
			return err
		}
		fmt.Fprintf(l.out, "after %s: %d transactions committed so far\n", lines.Text(), l.committed())
	}
	return lines.Err()
}

// awaitCommits waits until count more transactions have committed.
func (l *load) awaitCommits(ctx context.Context, count int, step string) error {
	for want, deadline := l.committed()+count, l.now()+l.settle; l.committed() < want; timing.Sleep(ctx, pollInterval) {
		if ctx.Err() != nil {
			return errors.New("the load was interrupted, or reached -values, before the last step")
		}
		if l.now() > deadline {
			return fmt.Errorf("fewer than %d transactions committed within %v after %s", count, l.settle, step)
		}
	}
	return nil
}

func (l *load) committed() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return history.Count(l.mu.operations).Committed
}
