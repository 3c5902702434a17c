package leakcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/investigate/storm"
)

// exitStopped is storm's exit code for a broker that stopped answering: what it is made to show.
const exitStopped = 3

// stormFlags are what the options of a storm are made of beside themselves.
type stormFlags struct {
	connect.Flags
	o       storm.Options
	mode    string
	configs []string
	output  string
	quiet   bool
	reach   connect.DialTracker
}

// NewStorm returns the command `ottla storm`.
func NewStorm(env *cmdenv.Env) *cobra.Command {
	f := &stormFlags{o: storm.Defaults()}
	cmd := &cobra.Command{
		Use: "storm", Short: "Simulate a producer leak with load from many short-lived producers", Args: usage.NoArgs,
		Long: `Generates load from many short-lived idempotent producers, which fills the memory of Kafka brokers.
Use it on any Kafka cluster to confirm a diagnosis, or to compare brokers.

It writes to its own topic, named ` + storm.TopicPrefix + `..., and deletes it at the end, even after Ctrl-C.
The numbers of producers, bytes, seconds and connections are always limited.

Connection settings come from the environment, --config, -X and --bootstrap, as for all client
commands. For safety, a cluster that is not on the loopback interface also requires --cluster-id.

A push is one unit of load: usually a new producer that writes one batch.

Modes:
  fast               many producers over few pipelined connections (default)
  faithful           each push connects, requests an id, produces and closes (default with --ab)
  wide               each producer writes to all partitions, in one request
  future-timestamps  records have future timestamps, so that their producers never expire
  txn-churn          each push is a transaction with a new transactional id
  control            one producer writes the same data, as a healthy client would

Exit codes: 0 success, 1 failure, 2 usage error, 3 the broker stopped responding.`,
		Example: `  ottla storm --mode wide --partitions 1000
  ottla storm --ab --rate 200 --max-seconds 60
  ottla storm -n 1000000 --retry-sample 10000 --sample-out sample --keep
  ottla storm --retry sample --require-exact`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runStorm(cmd, env, f) },
	}
	f.addLoad(cmd)
	f.addRest(cmd, env)
	return cmd
}

func (f *stormFlags) addLoad(cmd *cobra.Command) {
	p, o := cmd.Flags(), &f.o
	p.SortFlags = false
	f.Flags.Add(cmd.Flags())
	p.StringVarP(&f.mode, "mode", "m", "", "kind of load: one of the modes above")
	p.BoolVar(&o.AB, "ab", false, "also run a single healthy producer at the same rate, and chart both loads")
	p.Int64VarP(&o.MaxProducers, "max-producers", "n", o.MaxProducers, "stop after this many pushes (short-lived producers); 0 runs only --probe")
	p.Int64Var(&o.MaxBytes, "max-bytes", o.MaxBytes, "stop after this many bytes of Produce requests")
	p.Var((*secondsValue)(&o.MaxDuration), "max-seconds", "stop after this many seconds")
	p.IntVar(&o.MaxConnections, "max-connections", o.MaxConnections, "maximum number of open connections")
	p.Float64Var(&o.Rate, "rate", o.Rate, "maximum pushes per second; 0 means unlimited")
	p.IntVarP(&o.Partitions, "partitions", "p", o.Partitions, "partitions of the topic")
	p.IntVar(&o.Replication, "replication-factor", o.Replication, "replicas of each partition; -1: the broker's default")
	p.StringArrayVar(&f.configs, "topic-config", nil, "configuration of the topic, key=value; repeatable")
	p.IntVar(&o.Batches, "batches-per-producer", o.Batches, fmt.Sprintf("batches that each producer writes, 1 to %d", storm.BatchesMax))
	p.IntVar(&o.RecordBytes, "record-bytes", o.RecordBytes, "size of each record's value; a batch holds one record")
	p.IntVar(&o.Acks, "acks", o.Acks, "-1 (all) or 1")
	p.IntVar(&o.Connections, "connections", o.Connections, "number of concurrent connections")
	p.IntVar(&o.Pipeline, "pipeline", o.Pipeline, "producers in flight on each connection (fast, txn-churn)")
	p.DurationVar(&o.Ahead, "ahead", o.Ahead, "shift each record's timestamp by this duration, such as -48h (ten years in mode future-timestamps)")
	p.BoolVar(&o.NoClose, "no-close", false, "leave connections open, up to --max-connections (faithful)")
	p.IntVar(&o.TxnPartitions, "txn-partitions", o.TxnPartitions, "partitions that each transaction writes to (txn-churn)")
	p.BoolVar(&o.TxnOffsets, "txn-offsets", false, "each transaction also commits an offset of a consumer group (txn-churn)")
	p.Float64Var(&o.TxnAborted, "txn-aborted", 0, "fraction of transactions to abort, 0 to 1 (txn-churn)")
	p.Float64Var(&o.TxnOpen, "txn-open", 0, "fraction of transactions to leave open, 0 to 1 (txn-churn)")
	p.DurationVar(&o.TxnTimeout, "txn-timeout", o.TxnTimeout, "transaction timeout, after which the broker aborts open transactions (txn-churn)")
	p.DurationVar(&o.Probe, "probe", 0, "also run one steady producer that writes at this interval, and print its latency")
}

func (f *stormFlags) addRest(cmd *cobra.Command, env *cmdenv.Env) {
	p, o := cmd.Flags(), &f.o
	p.IntVar(&o.RetrySample, "retry-sample", 0, "at the end, resend the batches of this many random producers to test deduplication")
	p.StringVar(&o.SampleOut, "sample-out", "", "save the --retry-sample to a file (needs --keep)")
	p.StringVar(&o.Retry, "retry", "", "resend the batches in a saved sample file, instead of generating load")
	p.IntVar(&o.RetryRounds, "retry-rounds", o.RetryRounds, "number of times to resend the sample")
	p.BoolVar(&o.RequireExact, "require-exact", false, "fail unless the broker recognises every resent batch as a duplicate")
	p.StringVar(&o.Topic, "topic", "", "topic name, which must start with "+storm.TopicPrefix)
	p.BoolVar(&o.ReuseTopic, "reuse-topic", false, "write to --topic even if it exists; an existing topic is not deleted")
	p.BoolVar(&o.Keep, "keep", false, "do not delete the topic")
	p.StringVar(&o.ClusterID, "cluster-id", "", "id of the cluster; required if it is not on loopback")
	p.DurationVar(&o.Stall, "stall", o.Stall, "treat the broker as stopped after this long without a response")
	p.IntVar(&o.BrokerPID, "broker-pid", 0, "process id of the broker, to measure its memory and CPU; 0 detects it from the port")
	p.StringVarP(&f.output, "output", "o", output.Text, "output: text or json")
	p.BoolVarP(&f.quiet, "quiet", "q", false, "do not show progress")
	var modes []string
	for _, m := range storm.Modes() {
		modes = append(modes, string(m))
	}
	env.CompleteChoice(cmd, "mode", modes)
	env.CompleteChoice(cmd, "output", []string{output.Text, output.JSON})
}

// secondsValue is a flag that takes seconds, with or without a unit.
type secondsValue time.Duration

// Set implements pflag.Value.
func (v *secondsValue) Set(text string) error {
	d, err := phrase.ParseDuration(text)
	if err != nil {
		if d, err = time.ParseDuration(text + "s"); err != nil {
			return errors.New("want a number of seconds, or a duration like 5m")
		}
	}
	*v = secondsValue(d)
	return nil
}

// String implements pflag.Value.
func (v *secondsValue) String() string { return fmt.Sprint(time.Duration(*v).Seconds()) }

// Type implements pflag.Value.
func (v *secondsValue) Type() string { return "seconds" }

// options completes and checks the options.
func (f *stormFlags) options(env *cmdenv.Env) (storm.Options, error) {
	o := f.o
	o.Mode = storm.Mode(f.mode)
	settings, err := f.Settings(env.Environ)
	if err != nil {
		return o, err
	}
	o.Bootstrap = settings.Brokers
	var guard func(network, address string, c syscall.RawConn) error
	if o.ClusterID == "" {
		guard = storm.LoopbackOnly
	}
	dial, err := env.Dialer(settings, guard)
	if err != nil {
		return o, err
	}
	f.reach.Seeds = settings.Brokers
	o.Dial = f.reach.Watch(dial)
	mechanism, err := settings.SASL()
	if err != nil {
		return o, err
	}
	if mechanism != nil {
		o.SASL = []sasl.Mechanism{mechanism}
	}
	if !slices.Contains([]string{output.Text, output.JSON}, f.output) {
		return o, fmt.Errorf("--output %q: allowed: %s, %s", f.output, output.Text, output.JSON)
	}
	if !f.quiet {
		f.NoteIgnored(env.Stderr, settings)
	}
	o.TopicConfig = map[string]string{}
	for _, s := range f.configs {
		key, value, err := usage.Setting("--topic-config", s)
		if err != nil {
			return o, err
		}
		o.TopicConfig[key] = value
	}
	return o, o.Check()
}

func runStorm(cmd *cobra.Command, env *cmdenv.Env, f *stormFlags) error {
	o, err := f.options(env)
	if err != nil {
		return exit.Usage(err)
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	progress := newStormProgress(cmd.ErrOrStderr(), f.quiet)
	type outcome struct {
		summary storm.Summary
		err     error
	}
	ended := make(chan outcome, 1)
	go func() {
		s, err := storm.Run(ctx, o, progress.show)
		ended <- outcome{s, err}
	}()
	var (
		first os.Signal
		asked time.Time
	)
	for {
		select {
		case s := <-env.Signals:
			if first != nil && (s != first || time.Since(asked) >= cmdenv.SameSignalWindow) {
				return errors.New("interrupted while cleaning up: topics named " + storm.TopicPrefix + "... may remain")
			}
			if first == nil {
				first, asked = s, time.Now()
			}
			cancel()
		case out := <-ended:
			progress.end()
			if errors.Is(out.err, kerr.InvalidConfig) {
				out.err = usage.SuggestKey(out.err, slices.Collect(maps.Keys(o.TopicConfig)))
			}
			return f.finish(cmd, out.summary, out.err)
		}
	}
}

// finish prints the summary and turns the error into an exit code.
func (f *stormFlags) finish(cmd *cobra.Command, s storm.Summary, err error) error {
	if f.output == output.JSON {
		if printErr := output.PrintJSON(cmd.OutOrStdout(), s); printErr != nil {
			return errors.Join(err, printErr)
		}
	} else {
		printStorm(cmd.OutOrStdout(), &s)
	}
	switch {
	case errors.Is(err, storm.ErrStopped):
		fmt.Fprintf(cmd.ErrOrStderr(), "ottla: %s\n", output.CleanLines(connect.Advised(closedWords(err))))
		return exit.Code(exitStopped)
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	case errors.Is(err, storm.ErrRefused):
		return err
	}
	if advertised := f.reach.Explain(err); advertised != nil {
		return advertised
	}
	return connect.ExplainReset(closedWords(err))
}

// closedWords says of a connection that ended that it was closed, where readers say EOF.
func closedWords(err error) error {
	if err == nil {
		return nil
	}
	for _, end := range []string{io.ErrUnexpectedEOF.Error(), io.EOF.Error()} {
		if text, ok := strings.CutSuffix(err.Error(), end); ok {
			return errors.New(text + "the connection was closed")
		}
	}
	return err
}
