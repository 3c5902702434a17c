// Command weeks checks the verdicts of ottla on a leak that has run in office hours for weeks, on Apache Kafka.
//
//	go run ./test/investigate/weeks -ottla bin/ottla [-keep DIR] [VERSION...]
//
// For each version, it writes four weeks of backdated segments, and lets a broker recover them. It scans the broker in
// a pause and in a live burst, kills it, and examines its data directory. It prints truth and verdict in one table.
// The true number of entries comes from the JVM's class histogram.
//
// With -keep, DIR/VERSION keeps the reports, the broker's files, and the scans for ottla investigate --replay.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/test/harness"
)

// versionMax is the timeout for one version.
const versionMax = 20 * time.Minute

// A run checks one version of Kafka.
type run struct {
	ottla  string
	kafka  *harness.Kafka
	plan   schedule
	faults int
}

func main() {
	ottla := flag.String("ottla", "bin/ottla", "the `binary` to check")
	keep := flag.String("keep", "", "keep all files in this new `directory`")
	flag.Parse()
	versions := flag.Args()
	if len(versions) == 0 {
		versions = []string{"2.3.1", "2.6.3", harness.KafkaVersion}
	}
	if err := checkVersions(*ottla, *keep, versions); err != nil {
		fmt.Fprintln(os.Stderr, "weeks:", err)
		os.Exit(1)
	}
}

func checkVersions(ottla, dir string, versions []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if dir != "" {
		err = os.Mkdir(dir, 0o755)
	} else if dir, err = os.MkdirTemp("", "weeks"); err == nil {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	if err != nil {
		return err
	}
	fmt.Printf(rowFormat, "KAFKA", "PHASE", "SUBJECT", "", "TRUTH", "VERDICT")
	faults := 0
	started := time.Now()
	for _, version := range versions {
		r := &run{ottla: ottla}
		if err := r.check(ctx, version, filepath.Join(dir, version)); err != nil {
			return fmt.Errorf("version %s: %w", version, err)
		}
		faults += r.faults
	}
	summary := fmt.Sprintf("%d faults on %d versions, in %s",
		faults, len(versions), time.Since(started).Round(time.Second))
	if faults > 0 {
		return errors.New(summary)
	}
	fmt.Println(summary)
	return nil
}

func (r *run) check(ctx context.Context, version, dir string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, versionMax)
	defer cancel()
	if r.kafka, err = newKafka(ctx, version, dir); err != nil {
		return err
	}
	defer r.kafka.Kill()
	if err := r.backdate(ctx); err != nil {
		return err
	}
	if err := r.pause(ctx); err != nil {
		return err
	}
	entries, err := r.burst(ctx)
	if err != nil {
		return err
	}
	if err := r.verifyFix(ctx, "burst"); err != nil {
		return err
	}
	r.kafka.Kill()
	var v struct {
		Level diagnose.Level
		Leaks []diagnose.Topic
		Heap  struct{ Entries int64 }
	}
	if err := r.report(ctx, "autopsy", &v, "autopsy", "--kafka-version", version, r.kafka.Data); err != nil {
		return err
	}
	r.judge("autopsy", v.Level, v.Leaks, v.Heap.Entries, entries)
	return nil
}

// pause checks the verdicts before the working day starts.
func (r *run) pause(ctx context.Context) error {
	entries, err := r.scan(ctx, "pause")
	if err != nil {
		return err
	}
	if want := r.plan.live(); !within(entries, want, scheduleTolerance) {
		return fmt.Errorf("the broker holds %d entries, but about %d have not expired", entries, want)
	}
	return r.verifyFix(ctx, "pause")
}

// burst checks the verdict while the leak runs, and returns the true number of entries.
func (r *run) burst(ctx context.Context) (int64, error) {
	stop := make(chan struct{})
	failed := make(chan error, 1)
	go func() { failed <- r.leak(ctx, stop) }()
	entries, err := r.scan(ctx, "burst")
	close(stop)
	return entries, errors.Join(err, <-failed)
}
