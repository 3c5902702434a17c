package harness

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

// Transactions is a run of test/cluster/txncheck that spans all steps.
type Transactions struct {
	cmd   *exec.Cmd
	steps io.WriteCloser
	lines *bufio.Scanner
}

// StartTransactions runs the binary txncheck in dir, and returns when the first transactions have committed.
func StartTransactions(ctx context.Context, dir string, addresses []string) (*Transactions, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(dir, "txncheck"), "-b", strings.Join(addresses, ","), "-steps",
		"-clients", "4", "-pause", "50ms", "-values", "1000000", "-history", filepath.Join(dir, "history.jsonl"))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(err, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	load := &Transactions{cmd, in, bufio.NewScanner(out)}
	return load, load.AwaitCommits("the start")
}

// AwaitCommits waits for more transactions to commit. txncheck limits the wait.
func (l *Transactions) AwaitCommits(step string) error {
	fmt.Fprintln(l.steps, step)
	for l.lines.Scan() {
		fmt.Println(l.lines.Text())
		if strings.HasPrefix(l.lines.Text(), "after ") {
			return nil
		}
	}
	return errors.Join(errors.New("txncheck has exited early"), l.cmd.Wait())
}

// Finish ends the load, and fails unless its history is free of anomalies.
func (l *Transactions) Finish() error {
	err := l.steps.Close()
	for l.lines.Scan() {
		fmt.Println(l.lines.Text())
	}
	if err := errors.Join(err, l.cmd.Wait()); err != nil {
		return fmt.Errorf("txncheck: %w", err)
	}
	return nil
}
