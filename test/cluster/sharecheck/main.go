// Command sharecheck checks whether share groups keep their guarantees while brokers are killed.
//
// Two groups of franz-go consumers read one topic, one of them with read_committed. The consumers accept, release and
// reject records at random, renew locks or let them expire, and vanish in the middle of a batch. They release poison
// records every time. Some producers use transactions, and abort a third of them. One group has a dead-letter topic,
// which is closed a third of the time. Package history checks the requests and responses on the consumers' connections,
// and the dead letters.
//
//	go run ./test/cluster/sharecheck -ottla BINARY                                     one broker, killed repeatedly
//	go run ./test/cluster/sharecheck -ottla BINARY -store s3 -grow 3,6 -partitions 6   three brokers, with all faults
//	go run ./test/cluster/sharecheck -mistakes -kill-every 4s                          brokers with bugs to catch
//	go run ./test/cluster/sharecheck -ottla BINARY -once 100000                        memory for single-use groups
//
// Run it in the root of the repository. The data, the logs and the history go to a temporary directory, which is kept
// after a failure. The exit code is 1 if there are anomalies, which are printed with all events of their records. It is
// 2 if the run is inconclusive, for example because no lock expired or too many outcomes are unknown.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
)

// printedMax is the number of anomalies that are printed for each kind.
const printedMax = 5

type options struct {
	faults.Options
	consumers int
	pause     time.Duration
	// holdLetters keeps the dead-letter topic closed until the end, so that each fault meets waiting records.
	holdLetters bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func run(ctx context.Context, args []string, out, problems io.Writer) int {
	var o options
	flags := flag.NewFlagSet("sharecheck", flag.ContinueOnError)
	flags.SetOutput(problems)
	o.AddFlags(flags)
	flags.IntVar(&o.consumers, "consumers", 12, "the number of consumers in each group")
	flags.DurationVar(&o.pause, "pause", 400*time.Millisecond, "the time between two batches on a partition")
	withMistakes := flags.Bool("mistakes", false,
		"build brokers with deliberate bugs, and require the check to catch each")
	once := flags.Int("once", 0, "only measure the memory of a broker while this many `groups` are used once")
	judge := flags.String("judge", "", "only check the saved history in this `file`")
	if err := flags.Parse(args); err != nil {
		return faults.CodeInconclusive
	}
	if err := o.Validate(); err != nil {
		return inconclusive(problems, err)
	}
	modes := []bool{o.Ottla != "", *withMistakes, *judge != ""}
	selected := slices.DeleteFunc(modes, func(set bool) bool { return !set })
	switch {
	case len(selected) != 1:
		return inconclusive(problems, errors.New("exactly one of -ottla, -mistakes and -judge is needed"))
	case o.consumers <= o.Partitions || o.pause <= 0:
		return inconclusive(problems,
			errors.New("-consumers must exceed -partitions, so that they compete, and -pause must be above 0"))
	case *once != 0 && (*once < 0 || o.Ottla == "" || o.Store != ""):
		return inconclusive(problems, errors.New("-once needs a positive number, and -ottla without -store"))
	case *judge != "":
		return judgeFile(*judge, out, problems)
	case *once > 0:
		o.Settings = append(o.Settings, "group.share.assignment.interval.ms=0") // Each group would wait for a second.
		return faults.Run(ctx, "sharecheck", o.Options, out, problems, func(s *faults.Servers) int {
			return useGroupsOnce(ctx, s, *once, out, problems)
		})
	}
	o.Settings = slices.Concat(shortTimeouts, o.Settings)
	if *withMistakes {
		return catchMistakes(ctx, o, out, problems)
	}
	return faults.Run(ctx, "sharecheck", o.Options, out, problems, func(s *faults.Servers) int {
		return recordAndCheck(ctx, s, o, out, problems)
	})
}

func inconclusive(problems io.Writer, err error) int {
	fmt.Fprintln(problems, "sharecheck:", err)
	return faults.CodeInconclusive
}

func recordAndCheck(ctx context.Context, s *faults.Servers, o options, out, problems io.Writer) int {
	h, err := record(ctx, s, o, out)
	text, encodeErr := json.Marshal(h)
	writeErr := os.WriteFile(filepath.Join(s.Dir(), "history.json"), text, 0o644)
	if err := errors.Join(err, encodeErr, writeErr); err != nil {
		return inconclusive(problems, err)
	}
	code := verdict(h, out, problems)
	if s.Store != "" {
		// A short run may end before a sweep has deleted an object.
		if err := s.CheckStore(ctx, out, s.Duration > time.Minute); err != nil {
			fmt.Fprintln(problems, "sharecheck: the check of the store has failed:", err)
			return faults.CodeAnomalies
		}
	}
	return code
}

func judgeFile(file string, out, problems io.Writer) int {
	var h history.History
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &h)
	}
	if err != nil {
		return inconclusive(problems, err)
	}
	return verdict(&h, out, problems)
}

// verdict checks a history, prints its counts and anomalies, and returns the exit code.
func verdict(h *history.History, out, problems io.Writer) int {
	result := history.Check(h)
	fmt.Fprintf(out, "brokers were killed %d times\n", len(h.Kills))
	for _, g := range h.Groups {
		fmt.Fprintf(out, "group %s, %v\n", g.Name, result.Counts[g.Name])
	}
	kinds := map[history.Kind]int{}
	for _, a := range result.Anomalies {
		kinds[a.Kind]++
		if kinds[a.Kind] <= printedMax {
			fmt.Fprintln(out, a)
		}
	}
	if len(kinds) > 0 {
		fmt.Fprintln(out, "anomalies:", kinds)
		return faults.CodeAnomalies
	}
	if err := result.Conclusive(); err != nil {
		return inconclusive(problems, err)
	}
	fmt.Fprintln(out, "no anomalies; the lag of each group is 0")
	return 0
}
