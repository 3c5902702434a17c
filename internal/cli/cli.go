package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"ottla/internal/base/disk"
	"ottla/internal/cli/clustercmd"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/gatecmd"
	"ottla/internal/cli/leakcmd"
	"ottla/internal/cli/migratecmd"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/node/process"
)

// Env is everything that a command has from the outside. It is defined below this package, because all commands use it.
type Env = cmdenv.Env

// Main runs the process's own command line and returns its exit code.
func Main() int {
	args := Env{Program: os.Args[0], Args: os.Args[1:]}.FollowLink().Args
	if mayServe(args) {
		process.PrepareToServe()
	}
	signals := make(chan os.Signal, 2)
	if takesSignals(args) {
		signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
		if !signal.Ignored(syscall.SIGHUP) { // nohup means that a closed terminal is no reason to stop
			signal.Notify(signals, syscall.SIGHUP)
		}
	}
	return Run(context.Background(), Env{
		Program: os.Args[0], Args: os.Args[1:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		Environ: os.Environ(), FS: disk.OS(), Signals: signals,
	})
}

// mayServe says whether a command line may be one of serve's. It is asked before flags are known: for one that only prints
// help, yes is right too.
func mayServe(args []string) bool {
	return len(args) == 0 || args[0] == "serve" || strings.HasPrefix(args[0], "-")
}

// takesSignals says whether the command reads Env.Signals, to end in good order. Others end at once, as programs do that know nothing of
// signals.
func takesSignals(args []string) bool {
	root := newRoot(&Env{})
	cmd, _, err := root.Find(scripts.Translate(root, args))
	if err != nil {
		return false
	}
	if cmd.CommandPath() == "ottla cluster probe" || cmd.CommandPath() == "ottla topic roll" {
		return true
	}
	for cmd.HasParent() && cmd.Parent().HasParent() {
		cmd = cmd.Parent()
	}
	return !cmd.HasParent() || slices.Contains([]string{"serve", "storm", "investigate", "produce", "consume", "console-producer", "console-consumer", "console", "migrate", "gate"}, cmd.Name())
}

// Run runs one command line and returns its exit code.
func Run(ctx context.Context, env Env) int {
	env = env.FollowLink()
	defer env.GuardStderr()()
	root := newRoot(&env)
	env.Version = version()
	env.Script = scripts.Of(env.Args)
	env.TypedArgs, env.Terminal = env.Args, env.Terminal || output.OnTerminal(env.Stdout)
	env.Args = scripts.Translate(root, env.Args)
	root.SetArgs(append([]string{}, env.Args...)) // With nil, cobra would read os.Args.
	root.SetIn(env.Stdin)
	env.Out = &cmdenv.CountedWriter{Writer: env.Stdout}
	root.SetOut(env.Out)
	root.SetErr(env.Stderr)
	cmd, err := usage.CheckCommand(root, env.Args)
	if err == nil {
		err = env.Script.Apply(root, env.Args)
	}
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	// A closed pipe is not a failure: the reader, such as head, has all that it wants.
	if failed := env.Out.Failed.Load(); err == nil && failed != nil && !errors.Is(*failed, syscall.EPIPE) {
		err = fmt.Errorf("the command ran, but failed to write its output: %w", *failed)
	}
	return reportError(ctx, &env, cmd, err)
}

// reportError prints the error of a command, and returns the exit code.
func reportError(ctx context.Context, e *Env, cmd *cobra.Command, err error) int {
	if err == nil {
		return exit.OK
	} else if code, is := errors.AsType[exit.Code](err); is {
		return int(code)
	}
	code, text := exit.Failed, err.Error()
	if cmd.Flag("x") != nil { // The advice is for the connection to a broker, and names this flag.
		text = connect.Advised(err)
	}
	withHelp := fmt.Sprintf("%s\nSee `%s --help`.", err, cmd.CommandPath())
	switch {
	case errors.As(err, new(exit.Usage64Error)):
		code, text = exit.BadUsage64, withHelp
	case errors.Is(err, exit.ErrFailed):
		return exit.Failed
	case errors.As(err, new(exit.UsageError)):
		if text = withHelp; !e.Linked { // Kafka's scripts exit with 1.
			code = exit.BadUsage
		}
	case errors.As(err, new(exit.UnreachableError)):
		code = exit.NoConnection
	}
	if advice := connect.LoginAdvice(ctx, e, cmd, err); advice != "" {
		text = err.Error() + "\n" + advice
	}
	fmt.Fprintf(e.Stderr, "ottla: %s\n", output.CleanLines(text))
	return code
}

// Commands is the tree of all commands, for what is made from it: manual pages and shell completions.
func Commands() *cobra.Command { return newRoot(&Env{}) }

func newRoot(env *Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "ottla",
		Short: "A Kafka-protocol broker, and tools that investigate producer leaks on any Kafka cluster",
		Long: `A Kafka-protocol broker, and tools that investigate producer leaks on any Kafka cluster.

Without a command, ottla starts a broker, and takes the flags of "ottla serve". By default it
listens on 127.0.0.1:9092, with its data in ./ottla-data. "ottla help keys" lists its settings.

The manual starts at docs/README.md in Ottla's source. The deb and rpm packages install it as
/usr/share/doc/ottla/docs/README.md.`,
		Example: `  ottla serve --data ./ottla-data
  ottla investigate -b kafka1.example.com:9092 --heap 6g
  ottla topic create orders --partitions 6`,
		Args:          usage.NoArgs,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	addServeFlags(root, env)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return exit.Usage(usage.WrongFlag(cmd, err)) })
	root.SetVersionTemplate(versionLine())
	root.SetHelpFunc(printHelp)
	root.AddCommand(newServe(env), newVersion(), newTopic(env), newGroup(env), newTxn(env), leakcmd.NewProducers(env), newACL(env), newUser(env), newQuota(env), newBroker(env), newConfigs(env), newProduce(env), newConsume(env), newCheck(env), newDump(env), newConsole(env))
	cluster := clustercmd.New(env)
	cluster.AddCommand(newClusterID(env)) // It queries a running broker; the others work on the store.
	root.AddCommand(cluster, newRestore(env))
	root.AddCommand(newConsoleConsumer(env), newConsoleProducer(env))
	root.AddCommand(newReady(env), newBrokerAPIVersions(env))
	root.AddCommand(leakcmd.NewAutopsy(env))
	root.AddCommand(leakcmd.NewInvestigate(env), gatecmd.New(env))
	root.AddCommand(leakcmd.NewStorm(env), migratecmd.New(env), newSchema(env))
	root.AddCommand(newKeysTopic())
	acceptUnits(root)
	return root
}
