// Command txncheck tells whether a broker keeps its word about transactions while it is killed.
//
// Its clients append values that are never sent twice to several partitions in one transaction, read with read_committed on the
// way, and copy a topic into another with the offsets in the transaction. Most commit; others abort, time out, lose their
// transactional id to a successor or are dropped in the middle. At the end everything is read again from the beginning, and
// package history holds the two against each other.
//
//	go run ./test/txncheck -ottla BINARY -for 60s             one broker, which is killed again and again
//	go run ./test/txncheck -ottla BINARY -store s3 -others    three brokers on a store, with the faults of cluster.go
//	go run ./test/txncheck -kafka 4.3.1                       Apache Kafka, which is killed again and again
//	go run ./test/txncheck -b HOST:PORT                       brokers that run already, and are not disturbed
//
// Run it in the root of the repository. The data, the logs and the history go to a temporary directory, which is kept
// after a failure. A broker that exits by itself and a fault in the store count as anomalies.
//
// Code 0: no anomaly; 1: anomalies, each with its values, transactions, offsets and times; 2: it could not be told, as when nothing
// was committed.
//
// Whether it would notice a mistake can be seen in several ways. The tests of package history put each fault into a history, those of
// this package use brokers that make mistakes. -control makes the clients do what must be found out: with uncommitted-reads they read
// with read_uncommitted, which is to be called "aborted read"; with resends a producer without idempotence sends some records again,
// which is to be called "duplicate". And a build of Ottla with a deliberate mistake: change one rule in a copy of its source, build it,
// and give that binary to -ottla for a minute or more. Rules worth breaking, and what that should be called:
//
//   - the last stable offset is before the first open transaction: always give the end of the log ("aborted read")
//   - a commit marks every partition of the transaction: leave out the last one ("stuck" or "torn read")
//   - offsets of the group count from the commit on: let them count at once ("not copied exactly once")
//   - who takes over a transactional id raises its epoch: leave it as it is, in Init and in Fence ("lost write" or "fenced commit")
//
// That a start completes what was decided before the kill is for TestCrashAtEveryOperation of internal/transactor: a kill hardly ever
// comes between a decision and its markers.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/test/txncheck/history"
)

const (
	codeAnomalies = 1
	codeUntold    = 2
)

// What -control takes.
const (
	controlUncommittedReads = "uncommitted-reads"
	controlResends          = "resends"
)

type options struct {
	brokers    []string // addresses
	duration   time.Duration
	clients    int
	partitions int
	seed       uint64
	timeout    time.Duration // of a transaction
	valuesMax  int
	control    string
	killEvery  time.Duration
	only       []string // faults of several brokers; empty: all
	history    string   // the file to which it is written

	ottla, kafka, storeKind string
	others, checkStore      bool
	own                     *own // nil with -b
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
	brokers := flags.String("b", "", "the broker, as `host:port`; of several that take over from each other all, with commas")
	flags.DurationVar(&o.duration, "for", time.Minute, "how long the load lasts, without the time that the broker takes to start; what follows takes up to some minutes")
	flags.IntVar(&o.clients, "clients", 8, "how many clients, at least 2; every third copies")
	flags.IntVar(&o.partitions, "partitions", 4, "partitions of each of the two topics")
	flags.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "decides what clients do and when the broker is killed, though not how both meet")
	flags.DurationVar(&o.timeout, "transaction-timeout", 5*time.Second, "after which the broker is to abort")
	flags.IntVar(&o.valuesMax, "values", 200_000, "the load ends early after so many `values`, which bounds the memory: 2 to 3 KB for each with 8 clients")
	flags.StringVar(&o.control, "control", "", "a mistake of the clients that must be found: "+controlUncommittedReads+" or "+controlResends)
	flags.StringVar(&o.ottla, "ottla", "", "start and kill brokers of this `binary`")
	flags.StringVar(&o.kafka, "kafka", "", "start and kill Apache Kafka of this `version`, 3.3 or later")
	flags.StringVar(&o.storeKind, "store", "", "start three brokers on a store of this `kind`: dir, s3 (versitygw) or delayed; an S3 server is killed too")
	flags.BoolVar(&o.checkStore, "check-store", true, "with -store: check its objects at the end, with test/cluster/bucket")
	flags.BoolVar(&o.others, "others", false, "with -store: also run the producers and copiers of test/cluster/clients")
	flags.Func("fault", "only this `fault` of several brokers; may be given several times: "+strings.Join(faultNames(), ", "), func(name string) error {
		o.only = append(o.only, name)
		return nil
	})
	flags.DurationVar(&o.killEvery, "kill-every", 10*time.Second, "how long the broker lives on average")
	flags.StringVar(&o.history, "history", "", "write the history to this `file`, as JSON lines")
	judge := flags.String("judge", "", "judge the history in this `file` and do nothing else")
	if err := flags.Parse(args); err != nil {
		return codeUntold
	}
	o.brokers = strings.FieldsFunc(*brokers, func(r rune) bool { return r == ',' })
	if err := o.check(); err != nil && *judge == "" {
		return untold(problems, err)
	}
	switch {
	case *judge != "":
		operations, err := readHistory(*judge)
		if err != nil {
			return untold(problems, err)
		}
		return verdict(operations, out, problems)
	case len(o.brokers) == 0:
		return runOnOwn(ctx, o, out, problems)
	}
	return recordAndJudge(ctx, o, out, problems)
}

func untold(problems io.Writer, err error) int {
	fmt.Fprintln(problems, "txncheck:", err)
	return codeUntold
}

func recordAndJudge(ctx context.Context, o options, out, problems io.Writer) int {
	operations, err := record(ctx, o, out)
	if o.history != "" && len(operations) > 0 {
		err = errors.Join(err, saveHistory(o.history, operations))
	}
	if err != nil {
		return untold(problems, err)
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
	switch {
	case len(slices.DeleteFunc([]bool{len(o.brokers) > 0, o.ottla != "", o.kafka != ""}, func(set bool) bool { return !set })) != 1:
		return errors.New("exactly one of -b, -ottla and -kafka is needed")
	case o.clients < 2 || o.partitions < 2:
		return errors.New("less than 2 clients or partitions show nothing")
	case o.storeKind != "" && o.ottla == "":
		return errors.New("-store needs -ottla")
	case slices.Contains(o.only, storeFault) && !o.hasStoreServer():
		return errors.New("-fault " + storeFault + " needs -store s3 or delayed")
	case o.duration <= 0 || o.timeout <= 0 || o.killEvery <= 0 || o.valuesMax <= 0:
		return errors.New("durations and -values must be above 0")
	case o.control != "" && o.control != controlUncommittedReads && o.control != controlResends:
		return fmt.Errorf("-control %s is not known", o.control)
	}
	for _, name := range o.only {
		if !slices.Contains(faultNames(), name) {
			return fmt.Errorf("-fault %s is not known", name)
		}
	}
	if o.storeKind == "" && (o.others || len(o.only) > 0) {
		return errors.New("-others and -fault need -store")
	}
	return nil
}

func (o options) hasStoreServer() bool { return o.storeKind == "s3" || o.storeKind == "delayed" }

func saveHistory(file string, operations []history.Operation) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(history.Write(f, operations), f.Close())
}

// verdict prints what was done and what is wrong with it.
func verdict(operations []history.Operation, out, problems io.Writer) int {
	anomalies, err := history.Check(operations)
	if err != nil {
		return untold(problems, err)
	}
	fmt.Fprintln(out, history.Count(operations))
	const most = 10 // of each fault
	printed := map[history.Fault]int{}
	for _, a := range anomalies {
		if printed[a.Fault]++; printed[a.Fault] <= most {
			fmt.Fprintln(out, a)
		}
	}
	for _, fault := range slices.Sorted(maps.Keys(printed)) {
		fmt.Fprintf(out, "%d x %s\n", printed[fault], fault)
	}
	if len(anomalies) > 0 {
		return codeAnomalies
	}
	fmt.Fprintln(out, "no anomalies")
	return 0
}
