package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"ottla/test/txncheck/history"
)

// stepCommits is the number of commits that shows that the brokers work after a step.
const stepCommits = 20

// followSteps keeps the load running while another program changes the brokers. That program writes a line after each
// of its steps, and gets a line in response once more transactions have committed. The end of steps ends the load.
func (l *load) followSteps(ctx context.Context, steps io.Reader) error {
	lines := bufio.NewScanner(steps)
	for lines.Scan() {
		want, deadline := l.committed()+stepCommits, l.now()+l.settle
		for l.committed() < want {
			if ctx.Err() != nil {
				return errors.New("the load was interrupted, or reached -values, before the last step")
			}
			if l.now() > deadline {
				return fmt.Errorf("fewer than %d transactions committed within %v after %q", stepCommits, l.settle, lines.Text())
			}
			wait(ctx, pollInterval)
		}
		fmt.Fprintf(l.out, "after %s: %d transactions committed so far\n", lines.Text(), l.committed())
	}
	return lines.Err()
}

func (l *load) committed() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return history.Count(l.mu.operations).Committed
}
