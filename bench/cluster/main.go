// Command cluster measures what clients with default settings get from a cluster: from Ottla on a bucket alone, from
// Ottla with its log in PostgreSQL, and from Apache Kafka with three replicas. Run it in the root of the repository,
// after make build:
//
//	go run ./bench/cluster                                    everything: 10 to 30 minutes
//	go run ./bench/cluster -rounds 5 -save                    the figures of the manual
//	go run ./bench/cluster -systems postgres                  one system of Ottla: about two minutes
//	go run ./bench/cluster -rows send,offset -for 10s         some rows, for longer
//	go run ./bench/cluster -systems postgres -results FILE    compare with the other systems of an earlier run
//
// docs/reference/benchmark-tables.md describes the method. The figures are meaningful only on an idle machine. The exit
// code is 1 if a limit was missed or undecided, or if a measurement failed, and 2 for a wrong command line.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The systems, in the order of their measurement.
const (
	before   = "before" // another build of Ottla on a bucket alone
	bucket   = "bucket"
	postgres = "postgres"
	kafka    = "kafka"
)

var systemNames = []string{before, bucket, postgres, kafka}

type options struct {
	ottla, before  string
	systems, rows  []string
	settings       []string
	duration, warm time.Duration
	javaRamp       time.Duration
	results        string
	rounds         int
	save           bool
}

func parseFlags() (o options, err error) {
	var rowNames []string
	for _, l := range loads {
		rowNames = append(rowNames, l.name)
	}
	flag.StringVar(&o.ottla, "ottla", "bin/ottla", "the broker's `binary`")
	flag.StringVar(&o.before, "before", "", "also measure this other `binary` on a bucket alone, as the system before")
	systems := flag.String("systems", "bucket,postgres,kafka", "the comma-separated `systems` to measure")
	rows := flag.String("rows", strings.Join(rowNames, ","), "the comma-separated `rows` to measure")
	flag.DurationVar(&o.duration, "for", 5*time.Second, "the measured time of each round")
	flag.IntVar(&o.rounds, "rounds", 1, "the number of rounds of each row, which follow each other")
	flag.BoolVar(&o.save, "save", false, "build Ottla, and add the run to "+savedRuns+" for go run ./bench --render")
	flag.DurationVar(&o.javaRamp, "java-ramp", 5*time.Second, "how long the Java producer runs at least before it is measured")
	flag.DurationVar(&o.warm, "warm", 3*time.Minute, "the longest warm-up of the JVMs for each row")
	flag.StringVar(&o.results, "results", "", "add the results to this JSON `file`, and report all that it holds")
	flag.Func("set", "a setting of Ottla's brokers, as `KEY=VALUE`; may be repeated", func(s string) error {
		o.settings = append(o.settings, s)
		return nil
	})
	flag.Parse()
	o.systems, o.rows = strings.Split(*systems, ","), strings.Split(*rows, ",")
	switch {
	case flag.NArg() > 0 || o.duration <= 0 || o.rounds < 1:
		return o, errors.New("there are no arguments, and -for and -rounds must be above 0; see -h")
	case o.before != "":
		o.systems = append(o.systems, before)
	case slices.Contains(o.systems, before):
		return o, errors.New("the system before needs -before")
	}
	return o, errors.Join(checkNames("-systems", o.systems, systemNames), checkNames("-rows", o.rows, rowNames))
}

func checkNames(flag string, names, known []string) error {
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%s has %q, which is not one of %s", flag, name, strings.Join(known, ", "))
		}
	}
	return nil
}

func main() {
	o, err := parseFlags()
	if err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, o)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	all, err := readResults(o.results)
	if err != nil {
		return err
	}
	c, err := installClients(ctx)
	if err != nil {
		return err
	}
	if o.save {
		return measureAndSave(ctx, o, c)
	}
	return measureAll(ctx, o, c, all)
}

// measureAll measures the systems one after the other. A failure of one does not stop the others.
func measureAll(ctx context.Context, o options, c clients, all results) (err error) {
	for _, name := range systemNames {
		if slices.Contains(o.systems, name) && ctx.Err() == nil {
			fmt.Println("==", name)
			err = errors.Join(err, measureSystem(ctx, o, name, c, all))
		}
	}
	all.printTables(os.Stdout)
	return errors.Join(err, ctx.Err(), all.checkLimits(os.Stdout), all.save(o.results))
}

// measureSystem starts a system, adds the results of its rows to all, and stops it.
func measureSystem(ctx context.Context, o options, name string, c clients, all results) error {
	dir, err := os.MkdirTemp("", "bench-"+name+"-")
	if err != nil {
		return err
	}
	s := &system{options: o, name: name, dir: dir}
	if err = s.start(ctx); err == nil {
		err = s.measureRows(ctx, c, all)
	}
	if err = errors.Join(err, s.close()); err != nil {
		return fmt.Errorf("%s: %w\nkept: %s", name, err, dir)
	}
	return os.RemoveAll(dir)
}
