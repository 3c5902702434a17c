// Command upgrade takes three brokers from a released commit to this version, back, and forward again, one broker at a
// time. It then raises the store to level 2, kills the controller, grows to six volumes, and restarts each broker
// again. Kafka Streams (streams.sh) and test/txncheck run throughout. At the end, the released commit must refuse the
// store, and test/cluster/bucket must read the same files from it as Ottla. Run it in the root of the repository, after
// make build:
//
//	go run ./test/cluster/upgrade [-from COMMIT] [-ottla BINARY]
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"ottla/test/harness"
)

const stepMax = 3 * time.Minute // the timeout of one step, such as a rolling restart

// trial is the cluster under test.
type trial struct {
	harness.Cluster
	old, current string // the two binaries
	load         *transactions
}

func main() {
	from := flag.String("from", "23fa633", "the released `commit`, which supports only level 1")
	binary := flag.String("ottla", "bin/ottla", "the `binary` of this version")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	old, err := harness.Released(ctx, *from)
	if err != nil {
		log.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "upgrade-")
	if err != nil {
		log.Fatal(err)
	}
	t := &trial{Cluster: harness.Cluster{Binary: old, Dir: dir, Store: filepath.Join(dir, "store")}, old: old, current: *binary}
	if err := errors.Join(t.run(ctx), t.Close()); err != nil {
		log.Fatalf("%v\nkept: %s", err, dir)
	}
	fmt.Println("passed")
	_ = os.RemoveAll(dir) // A failed cleanup does not fail the test.
}

func (t *trial) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if _, err := output(ctx, "go", "build", "-o", t.Dir, "./test/txncheck", "./test/cluster/bucket"); err != nil {
		return err
	}
	if err := runSteps(ctx, t.start); err != nil {
		return err
	}
	err := t.runStreams(ctx, map[string][]step{
		"step forward": {t.roll(t.current, 0, 1, 2), t.checkpoint},
		"step back":    {t.roll(t.old, 0, 1, 2)},
		"step upgrade": {t.roll(t.current, 0, 1), t.upgrade},
		"step kill":    {t.checkpoint, t.killController},
		"step grow":    {t.grow(3), t.grow(6)},
		"step restart": {t.roll(t.current, 0, 1, 2), t.awaitSpread},
	})
	if err != nil {
		return err
	}
	if err := t.load.finish(); err != nil {
		return err
	}
	return runSteps(ctx, t.stop, t.checkRefusal, t.checkStore)
}

type step func(context.Context) error

func runSteps(ctx context.Context, steps ...step) error {
	for _, do := range steps {
		ctx, cancel := context.WithTimeout(ctx, stepMax)
		err := do(ctx)
		if cancel(); err != nil {
			return err
		}
	}
	return nil
}

// runStreams runs streams.sh. steps maps each line with which the script requests something to the steps to run.
func (t *trial) runStreams(ctx context.Context, steps map[string][]step) error {
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	script := exec.CommandContext(running, "test/cluster/upgrade/streams.sh")
	script.Env, script.Stderr = append(os.Environ(), "BOOTSTRAP="+strings.Join(t.Addresses(), ",")), os.Stderr
	// Unlike SIGKILL, SIGTERM lets the script clean up.
	script.Cancel = func() error { return script.Process.Signal(syscall.SIGTERM) }
	in, err := script.StdinPipe()
	out, outErr := script.StdoutPipe()
	if err := errors.Join(err, outErr, script.Start()); err != nil {
		return err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Println(lines.Text())
		requested := steps[lines.Text()]
		if requested == nil || err != nil {
			continue
		}
		delete(steps, lines.Text())
		if t.load == nil { // Not earlier: the script may spend minutes on downloads.
			t.load, err = t.startTransactions(ctx)
		}
		if err == nil {
			err = runSteps(ctx, requested...)
		}
		if err != nil {
			cancel()
			continue
		}
		fmt.Fprintln(in)
	}
	if err = errors.Join(err, script.Wait()); err == nil && len(steps) > 0 {
		return fmt.Errorf("streams.sh has skipped %d steps", len(steps))
	}
	return err
}

// output runs a command, and returns all that it has printed.
func output(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}
