// Package gatecmd has the command `ottla gate`. It runs a test command against a temporary broker (temporary.go) or a
// running one (running.go), and has package gate judge what the broker saw.
package gatecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/investigate/gate"
	"ottla/internal/protocol/sources"
)

// The exit codes. The test command's own code is not passed on, because it could equal any of the others.
const (
	codeTestsFailed exit.Code = 1
	codeLeak        exit.Code = 2
	codeUnchecked   exit.Code = 3
	codeNoClient    exit.Code = 4
	codeSignalBase  exit.Code = 128 // plus the number of the signal, as in a shell
)

// placeholder is replaced by the broker's address in the arguments of the test command.
const placeholder = "{bootstrap}"

// addressVariables receive the broker's address.
var addressVariables = []string{"KAFKA_BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS"}

const help = `Runs a test command, in any language, and fails if its clients leak producers.

It starts a temporary broker on loopback, and removes it afterwards. The command gets the address
in KAFKA_BOOTSTRAP_SERVERS and SPRING_KAFKA_BOOTSTRAP_SERVERS, and in place of {bootstrap} in its
arguments. With --running or a connection flag, it only reads an Ottla that is already running,
and judges what happens there from the start of the command. That needs DESCRIBE on the cluster.

It is a leak if more producers write to one topic than --max-producers allows. Without that
budget, ten are a warning. It is also a leak if one client creates five idempotent producers that
each write only one record to the same topic. A client is a client id without its counter, with
its library and address. Five single-use groups or transactional ids are only a warning.

The result goes to standard error, with annotations under GitHub Actions.

Exit codes:
  0      passed, possibly with warnings
  1      the test command failed
  2      a leak
  3      could not check: the broker is unreachable or too old, has restarted, or lost events
  4      no client connected to produce or consume
  64     the command line is wrong, or the test command cannot be started
  128+N  stopped by signal N, which the test command also received`

type options struct {
	rule      gate.Rule
	variables []string
	temporary temporaryOptions
	running   bool
	jsonPath  string
	junitPath string
	client    connect.Client
}

// broker is the broker that the tests use.
type broker interface {
	address() string
	// finish returns what the broker has seen since it was opened, and releases it.
	finish(ctx context.Context) gate.Evidence
}

// New returns the command `ottla gate`.
func New(env *cmdenv.Env) *cobra.Command {
	o := &options{client: connect.Client{Env: env, Output: output.Text}}
	cmd := &cobra.Command{
		Use:   "gate [flags] -- COMMAND [ARGUMENT...]",
		Short: "Run an application's tests, and fail if they leak producers",
		Long:  help,
		Example: `  ottla gate --max-producers 5 -- ./gradlew integrationTest
  ottla gate --topic orders:3 -- go test -count=1 ./... -args -brokers={bootstrap}
  ottla gate --bootstrap localhost:9092 --allow-topic 'fixtures-*' -- pytest`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.validate(cmd, args); err != nil {
				return exit.Usage64(err)
			}
			return o.run(cmd.Context(), env, args)
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		// The usual exit code of a usage error is 2, which here means a leak.
		return exit.Usage64(cmd.Root().FlagErrorFunc()(cmd, err))
	})
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&o.rule.MaxProducers, "max-producers", 0,
		"fail if more than `N` producers write to one topic (default: only warn, from 10 on)")
	f.StringArrayVar(&o.rule.AllowTopics, "allow-topic", nil,
		"allow any producers on the topics that match `PATTERN`, in which * is any text; repeatable")
	f.StringArrayVar(&o.rule.AllowClientIDs, "allow-client-id", nil,
		"allow everything for the client ids that match `PATTERN`; repeatable")
	f.IntVar(&o.rule.Records, "records", 1,
		fmt.Sprintf("count a producer as single-use if it writes at most `N` records, up to %d", sources.RecordsMax))
	f.BoolVar(&o.rule.Strict, "strict", false, "also fail for single-use groups and transactional ids")
	f.StringVar(&o.jsonPath, "json", "", "also write the result to `FILE`, as JSON")
	f.StringVar(&o.junitPath, "junit", "", "also write the result to `FILE`, as JUnit XML")
	f.StringArrayVar(&o.variables, "env", nil, "also put the address in the environment variable `NAME`; repeatable")
	f.Uint16Var(&o.temporary.port, "port", 0, "the `PORT` of the temporary broker (default: a free one)")
	f.StringArrayVar(&o.temporary.topics, "topic", nil,
		"create a topic on the temporary broker, as `NAME[:PARTITIONS]`; repeatable")
	f.StringArrayVar(&o.temporary.settings, "set", nil,
		"set a configuration key of the temporary broker, `KEY=VALUE`; repeatable")
	f.BoolVar(&o.running, "running", false, "judge the running Ottla that the environment or the default address specifies")
	o.client.Flags.Add(f)
	f.Lookup("bootstrap").Usage = "judge the running Ottla at HOST:PORT; separate several addresses by commas"
	f.DurationVar(&o.client.Timeout, "timeout", 30*time.Second, "how long to wait for a running Ottla to respond")
	return cmd
}

func (o *options) validate(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	// A connection flag implies --running.
	o.running = o.running || slices.ContainsFunc([]string{"bootstrap", "config", "x"}, given)
	o.rule.RecordsChosen = given("records")
	switch {
	case len(args) == 0 || cmd.ArgsLenAtDash() != 0:
		return errors.New("put the test command after --, as in: ottla gate -- ./gradlew test")
	case o.rule.Records < 1 || o.rule.Records > sources.RecordsMax:
		return fmt.Errorf("--records %d: want 1 to %d", o.rule.Records, sources.RecordsMax)
	case given("max-producers") && o.rule.MaxProducers < 1:
		return fmt.Errorf("--max-producers %d: want at least 1", o.rule.MaxProducers)
	case given("json") && o.jsonPath == "", given("junit") && o.junitPath == "", o.jsonPath == "-", o.junitPath == "-":
		return errors.New("--json and --junit need the name of a file")
	case o.jsonPath != "" && filepath.Clean(o.jsonPath) == filepath.Clean(o.junitPath):
		return errors.New("--json and --junit need different files")
	case o.client.Timeout <= 0:
		return fmt.Errorf("--timeout %s: want a positive duration", o.client.Timeout)
	case o.running && slices.ContainsFunc([]string{"port", "topic", "set"}, given):
		return errors.New("--port, --topic and --set apply only to the temporary broker; a running one is only read")
	}
	for _, name := range o.variables {
		if name == "" || strings.Contains(name, "=") {
			return fmt.Errorf("--env %q: want only the name of a variable", name)
		}
	}
	return nil
}

func (o *options) run(ctx context.Context, env *cmdenv.Env, args []string) error {
	signals, release := watchSignals(env.Signals)
	defer release()
	if err := o.resetFiles(); err != nil {
		return exit.Usage64(err)
	}
	end, err := o.check(ctx, env, signals, args)
	if err != nil {
		return exit.Usage64(errors.Join(err, o.writeFiles(unchecked(err.Error()))))
	}
	end.print(env)
	code := end.code()
	if err := o.writeFiles(end); err != nil {
		fmt.Fprintf(env.Stderr, "ottla: %v\n", err)
		code = cmp.Or(code, codeUnchecked) // The file may be the only place where a warning is read.
	}
	if code == 0 {
		return nil
	}
	return code
}

// check runs the tests, and applies the rule. It returns an error only for a wrong command line.
func (o *options) check(ctx context.Context, env *cmdenv.Env, signals *signalWatch, args []string) (outcome, error) {
	b, signal, err := o.open(ctx, env, signals)
	switch {
	case signal != 0:
		return stopped(signal), nil
	case errors.As(err, new(exit.UsageError)):
		return outcome{}, err
	case err != nil:
		return unchecked(connect.Advised(err) + "\nThe test command was not started."), nil
	}
	tests, err := runTests(o.command(ctx, env, args, b.address()), signals)
	// The broker is released before any error is returned, so that a temporary one never outlives the command.
	abandoned := err != nil || tests.signal != 0
	evidence, late := finish(ctx, b, signals, abandoned)
	signal = cmp.Or(tests.signal, late)
	switch {
	case err != nil:
		return outcome{}, fmt.Errorf("failed to start the test command: %w", err)
	case signal != 0:
		return stopped(signal), nil
	}
	return outcome{result: o.rule.Judge(evidence), tests: tests, address: b.address()}, nil
}

// open starts or contacts the broker. A signal ends the attempt, and is returned instead of a broker.
func (o *options) open(
	ctx context.Context, env *cmdenv.Env, signals *signalWatch,
) (b broker, signal syscall.Signal, err error) {
	ctx, end := signals.interruptible(ctx)
	if o.running {
		b, err = openRunning(ctx, &o.client)
	} else {
		b, err = startTemporary(ctx, env, o.temporary)
	}
	signal = end()
	if signal != 0 && err == nil {
		b.finish(ctx) // The broker has opened in spite of the signal.
		return nil, signal, nil
	}
	return b, signal, err
}

// finish releases the broker. It does not wait for a running one if there is nothing to judge, or after a signal, which
// it then returns.
func finish(ctx context.Context, b broker, signals *signalWatch, abandoned bool) (gate.Evidence, syscall.Signal) {
	ctx, end := signals.interruptible(ctx)
	if abandoned {
		end()
	}
	evidence := b.finish(ctx)
	return evidence, end()
}
