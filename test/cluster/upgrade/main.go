// Command upgrade takes three brokers from a released version to this one, back, and forward again, one broker at a
// time, while test/cluster/txncheck runs. At the end, test/cluster/bucket must read the same files from the store as
// Ottla. Run it in the root of the repository, after make build:
//
//	go run ./test/cluster/upgrade [-from VERSION] [-from-level2 VERSION] [-from-level3 VERSION]
//		[-ottla BINARY] [database] [last] [level1] [level2] [level3]
//
// Without a name, all parts run.
//
// level1 starts from a version that supports only that level, and also runs Kafka Streams (streams.sh). After the
// rolling restarts it raises the store to level 3, kills the controller, grows to six volumes, and restarts each broker
// again. The released version must then refuse the store.
//
// level2 has six volumes from the start. Each mix of versions must spread them, and serve single-use producers.
//
// database also has its log in PostgreSQL. It ends with the upgrade to level 3, and an outage of the database.
//
// level3 is level2 from the first version with that level, and with the log in PostgreSQL. last is level3 from the last
// released version.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/versions"
	"ottla/test/harness"
)

const stepMax = 3 * time.Minute // the timeout of one step, such as a rolling restart

// trial is the cluster under test.
type trial struct {
	harness.Cluster
	old, current string // the two binaries
	load         *harness.Transactions
	database     *harness.Postgres // nil if the log is in the store alone
}

// part is a sequence of upgrades on a new store.
type part struct {
	from *string // the released version, or a commit
	run  func(context.Context, *trial) error
}

func main() {
	level1 := flag.String("from", string(versions.V0_3),
		"the released `version` or a commit that supports only level 1")
	level2 := flag.String("from-level2", string(versions.V0_5),
		"the released `version` or a commit that ends at level 2")
	level3 := flag.String("from-level3", string(versions.V0_6),
		"a released `version` or a commit with level 3")
	parts := map[string]part{
		"level1":   {level1, fromLevel1},
		"level2":   {level2, withVolumes},
		"level3":   {level3, atLevel3},
		"last":     {new(string(versions.Last().Version)), atLevel3},
		"database": {level2, withDatabase},
	}
	binary := flag.String("ottla", "bin/ottla", "the `binary` of this version")
	flag.Parse()
	names := flag.Args()
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(parts))
	}
	for _, name := range names {
		if parts[name].run == nil {
			log.Fatalf("unknown part %q; use database, last, level1, level2 or level3, after the flags", name)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, name := range names {
		fmt.Printf("== %s, from %s\n", name, *parts[name].from)
		if err := runPart(ctx, parts[name], *binary); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("passed")
}

func runPart(ctx context.Context, p part, binary string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	old, err := harness.Released(ctx, *p.from)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "upgrade-")
	if err != nil {
		return err
	}
	t := &trial{
		Cluster: harness.Cluster{Binary: old, Dir: dir, Store: filepath.Join(dir, "store")},
		old:     old,
		current: binary,
	}
	if _, err = output(ctx, "go", "build", "-o", dir, "./test/cluster/txncheck", "./test/cluster/bucket"); err == nil {
		err = p.run(ctx, t)
	}
	if err := errors.Join(err, t.Close()); err != nil {
		return fmt.Errorf("%w\nkept: %s", err, dir)
	}
	_ = os.RemoveAll(dir) // A failed cleanup does not fail the test.
	return nil
}

func fromLevel1(ctx context.Context, t *trial) error {
	if err := runSteps(ctx, t.start()); err != nil {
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
	if err := t.load.Finish(); err != nil {
		return err
	}
	return runSteps(ctx, t.stop, t.checkRefusal, t.checkStore(true))
}

type step func(context.Context) error

func runSteps(ctx context.Context, steps ...step) error {
	for _, do := range steps {
		ctx, cancel := context.WithTimeout(ctx, stepMax)
		err := do(ctx)
		cancel()
		if err != nil {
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
	script.Env = append(os.Environ(), "BOOTSTRAP="+strings.Join(t.Addresses(), ","))
	script.Stderr = os.Stderr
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
			t.load, err = harness.StartTransactions(ctx, t.Dir, t.Addresses())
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
