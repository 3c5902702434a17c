package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// transactions is a run of test/txncheck that spans all steps.
type transactions struct {
	cmd   *exec.Cmd
	steps io.WriteCloser
	lines *bufio.Scanner
}

// startTransactions returns when the first transactions have committed.
func (t *trial) startTransactions(ctx context.Context) (*transactions, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(t.Dir, "txncheck"), "-b", strings.Join(t.Addresses(), ","), "-steps",
		"-clients", "4", "-pause", "50ms", "-values", "1000000", "-history", filepath.Join(t.Dir, "history.jsonl"))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(err, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	load := &transactions{cmd, in, bufio.NewScanner(out)}
	return load, load.awaitCommits("the start")
}

// awaitCommits waits for more transactions to commit. txncheck limits the wait.
func (l *transactions) awaitCommits(step string) error {
	fmt.Fprintln(l.steps, step)
	for l.lines.Scan() {
		if fmt.Println(l.lines.Text()); strings.HasPrefix(l.lines.Text(), "after ") {
			return nil
		}
	}
	return errors.Join(errors.New("txncheck has exited early"), l.cmd.Wait())
}

// finish ends the load, and fails unless its history is free of anomalies.
func (l *transactions) finish() error {
	err := l.steps.Close()
	for l.lines.Scan() {
		fmt.Println(l.lines.Text())
	}
	if err := errors.Join(err, l.cmd.Wait()); err != nil {
		return fmt.Errorf("txncheck: %w", err)
	}
	return nil
}
