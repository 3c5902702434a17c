// Command txncheck checks whether a broker keeps its transactional guarantees while it is killed repeatedly.
//
// Some clients append unique values to several partitions in each transaction, and read with read_committed. Others
// copy one topic to another, and commit their offsets in the transaction. Most transactions commit. The rest abort,
// time out, are fenced by a successor, or are abandoned. At the end, all partitions are read again from the beginning,
// and package history compares the result with the clients' operations.
//
//	go run ./test/cluster/txncheck -ottla BINARY -for 60s             one broker, which is killed repeatedly
//	go run ./test/cluster/txncheck -ottla BINARY -store s3 -others    three brokers on a store, with all faults
//	go run ./test/cluster/txncheck -kafka 4.4.0                       Apache Kafka, which is killed repeatedly
//	go run ./test/cluster/txncheck -b HOST:PORT                       running brokers, without faults
//
// With -store and -grow 3,6 -partitions 6, the cluster grows to three and then six volumes. Faults then hit any broker,
// also during splits and handovers, and include drains and cut connections. The clients alternate between both versions
// of transactions. After each fault, all partitions must accept records, transactions must commit, and the brokers must
// agree on the leaders.
//
// With -store gcs or azure, a proxy also fails requests to the store at random; see test/cluster/flaky.
//
// With -store and -log postgres, the log is in PostgreSQL with a synchronous standby, and the faults include those of
// the database. Clients must be able to write within 10 s of the start of each, and the volumes must return to the
// database after every fault. With -level 2, they cannot leave it: nothing may then be acknowledged without it, and the
// 10 s count from its return.
//
// The faults crash-sync, crash-async and crash-wrong run only if -fault names them. A broker dies together with the
// primary, and the synchronous standby is promoted, or an asynchronous one, or a lagging one beside the synchronous
// one. If the brokers ask for it, txncheck follows the runbook: it saves the rows of the former primary, or accepts the
// loss, in turn. It prints what it had to do, and keeps the output in operator.log. Only a loss that was accepted or
// reported excuses anomalies, and only those that history/failovers.go lists.
//
// Run it in the root of the repository. The data, the logs and the history go to a temporary directory, which is kept
// after a failure. An unexpected exit of a broker and a corrupt store are anomalies too.
//
// The exit code is 1 if there are anomalies, which are printed with their values, transactions, offsets and times. It
// is 2 if the run is inconclusive, for example because nothing was committed.
//
// There are several ways to confirm that txncheck detects bugs. The tests of package history inject each fault into a
// history, and the tests of this package use faulty brokers. With -control uncommitted-reads, clients use
// read_uncommitted, which must be reported as "aborted read". With -control resends, a non-idempotent producer resends
// some records, which must be reported as "duplicate". You can also build Ottla with a deliberate bug, and run it with
// -ottla for a minute or more. Useful bugs, with the expected anomalies:
//
//   - Return the log end offset as the last stable offset ("aborted read").
//   - Omit the commit marker of a transaction's last partition ("stuck" or "torn read").
//   - Apply a transaction's group offsets before it commits ("not copied exactly once").
//   - Do not increment the epoch in Init and Fence when a transactional id is taken over ("lost write" or "fenced
//     commit").
//
// A kill rarely falls between a commit decision and its markers. TestCrashAtEveryOperation in
// internal/coordination/transactor tests the recovery from that case.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/test/cluster/clients"
	"ottla/test/cluster/txncheck/history"
	"ottla/test/harness/faults"
)

// The values of -control.
const (
	controlUncommittedReads = "uncommitted-reads"
	controlResends          = "resends"
)

type options struct {
	faults.Options
	brokers   []string // the brokers' addresses, as HOST:PORT
	clients   int
	timeout   time.Duration // the transaction timeout
	valuesMax int
	control   string
	steps     bool          // the standard input determines the duration
	pause     time.Duration // between two transactions of a client
	history   string        // the file to which the history is written

	others, checkStore bool
	servers            *faults.Servers // nil if the flag -b selects brokers that are already running
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func run(ctx context.Context, args []string, out, problems io.Writer) int {
	o := options{}
	flags := flag.NewFlagSet("txncheck", flag.ContinueOnError)
	flags.SetOutput(problems)
	o.AddFlags(flags)
	flags.StringVar(&o.Kafka, "kafka", "", "start and kill Apache Kafka of this `version`, 3.3 or later")
	brokers := flags.String("b", "", "use the running brokers at these comma-separated `host:port` addresses")
	flags.BoolVar(&o.steps, "steps", false, "with -b: run until the standard input ends, and respond to each of its lines when more transactions have committed")
	flags.IntVar(&o.clients, "clients", 8, "the number of clients, at least 2; every third one copies records")
	flags.DurationVar(&o.timeout, "transaction-timeout", 5*time.Second,
		"the time after which the broker must abort a transaction")
	flags.IntVar(&o.valuesMax, "values", 200_000,
		"stop the load after this many `values`, to bound memory; each takes 2 to 3 KB with 8 clients")
	flags.StringVar(&o.control, "control", "",
		"inject a client bug that the check must detect: "+controlUncommittedReads+" or "+controlResends)
	flags.BoolVar(&o.checkStore, "check-store", true,
		"with -store: check at the end that no transaction is open, and that the objects are intact")
	flags.BoolVar(&o.others, "others", false, "with -store: also run the producers and copiers of test/cluster/clients")
	flags.DurationVar(&o.pause, "pause", 0, "the time between two transactions of a client, to save processor time")
	flags.StringVar(&o.history, "history", "", "write the history to this `file`, as JSON lines")
	judge := flags.String("judge", "", "only check the saved history in this `file`")
	if err := flags.Parse(args); err != nil {
		return faults.CodeInconclusive
	}
	o.brokers = strings.FieldsFunc(*brokers, func(r rune) bool { return r == ',' })
	if err := o.check(); err != nil && *judge == "" {
		return inconclusive(problems, err)
	}
	switch {
	case *judge != "":
		operations, err := readHistory(*judge)
		if err != nil {
			return inconclusive(problems, err)
		}
		return verdict(operations, out, problems)
	case len(o.brokers) == 0:
		return faults.Run(ctx, "txncheck", o.Options, out, problems, func(s *faults.Servers) int {
			o.servers = s
			o.brokers = s.Brokers
			o.history = cmp.Or(o.history, filepath.Join(s.Dir(), "history.jsonl"))
			return runChecks(ctx, o, out, problems)
		})
	}
	return recordAndCheck(ctx, o, out, problems)
}

func inconclusive(problems io.Writer, err error) int {
	fmt.Fprintln(problems, "txncheck:", err)
	return faults.CodeInconclusive
}

// runChecks runs all checks, even if one fails. Anomalies take precedence in the exit code.
func runChecks(ctx context.Context, o options, out, problems io.Writer) (code int) {
	var others *clients.Group
	if o.others {
		var err error
		if others, err = clients.Start(ctx, o.brokers, o.servers.Dir()); err != nil {
			return inconclusive(problems, err)
		}
		defer others.Kill()
	}
	code = recordAndCheck(ctx, o, out, problems)
	if ctx.Err() != nil {
		return code
	}
	if others != nil {
		anomalies, err := others.Finish(out)
		if err != nil {
			code = cmp.Or(code, inconclusive(problems, err))
		}
		if anomalies > 0 {
			code = faults.CodeAnomalies
		}
	}
	if o.Store != "" && o.checkStore {
		if err := checkAtRest(ctx, o, out); err != nil {
			fmt.Fprintln(problems, "txncheck: the check of the cluster at rest has failed:", err)
			code = faults.CodeAnomalies
		}
	}
	return code
}

func recordAndCheck(ctx context.Context, o options, out, problems io.Writer) int {
	operations, err := record(ctx, o, out)
	if o.history != "" && len(operations) > 0 {
		err = errors.Join(err, saveHistory(o.history, operations))
	}
	if err != nil {
		return inconclusive(problems, err)
	}
	return verdict(operations, out, problems)
}

func readHistory(file string) ([]history.Operation, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return history.Read(f)
}

func (o options) check() error {
	targets := []bool{len(o.brokers) > 0, o.Ottla != "", o.Kafka != ""}
	selected := slices.DeleteFunc(targets, func(set bool) bool { return !set })
	switch {
	case len(selected) != 1:
		return errors.New("exactly one of -b, -ottla and -kafka is needed")
	case o.steps && len(o.brokers) == 0:
		return errors.New("-steps needs -b")
	case o.clients < 2 || o.Partitions < 2:
		return errors.New("-clients and -partitions must be at least 2")
	case o.timeout <= 0 || o.valuesMax <= 0:
		return errors.New("durations and -values must be above 0")
	case o.control != "" && o.control != controlUncommittedReads && o.control != controlResends:
		return fmt.Errorf("-control %s is not known", o.control)
	}
	if o.Store == "" && o.others {
		return errors.New("the clients of -others need -store")
	}
	if o.others && o.Crashes() {
		return errors.New("the clients of -others cannot judge the faults crash-*")
	}
	return o.Validate()
}

func saveHistory(file string, operations []history.Operation) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(history.Write(f, operations), f.Close())
}

// verdict checks a history, prints its counts and anomalies, and returns the exit code.
func verdict(operations []history.Operation, out, problems io.Writer) int {
	anomalies, err := history.Check(operations)
	if err != nil {
		return inconclusive(problems, err)
	}
	fmt.Fprintln(out, history.Count(operations))
	excused := map[history.Fault]int{}
	for _, a := range anomalies {
		if a.Excused {
			excused[a.Fault]++
		}
	}
	for _, fault := range slices.Sorted(maps.Keys(excused)) {
		fmt.Fprintf(out, "explained by a failover: %d x %s\n", excused[fault], fault)
	}
	anomalies = slices.DeleteFunc(anomalies, func(a history.Anomaly) bool { return a.Excused })
	const limit = 10 // anomalies printed for each kind of fault
	printed := map[history.Fault]int{}
	for _, a := range anomalies {
		printed[a.Fault]++
		if printed[a.Fault] <= limit {
			fmt.Fprintln(out, a)
		}
	}
	for _, fault := range slices.Sorted(maps.Keys(printed)) {
		fmt.Fprintf(out, "%d x %s\n", printed[fault], fault)
	}
	if len(anomalies) > 0 {
		return faults.CodeAnomalies
	}
	fmt.Fprintln(out, "no anomalies")
	return 0
}
