package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"ottla/internal/base/disk"
	"ottla/internal/node/clustertool"
	"ottla/internal/node/process"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1 // what was asked for did not work, or check found problems
	exitUsage  = 2 // the command line makes no sense
	// exitUsage64 is that of commands for which 2 is a verdict (EX_USAGE of sysexits.h).
	exitUsage64 = 64
)

// Env is everything that a command has from the outside.
type Env struct {
	Program        string   // the name under which the binary was started
	Args           []string // without the program's name
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Environ        []string
	FS             disk.FS // where data directories are
	// Signals delivers SIGTERM and SIGINT to serve.
	Signals <-chan os.Signal

	// OpenDatabase replaces clustertool.OpenDatabase in tests.
	OpenDatabase func(url string, logger *slog.Logger) (clustertool.Database, error)
	// Dial replaces the network to the brokers in tests, including TLS.
	Dial dialFunc
	// Peers replaces the network to their peer ports in tests.
	Peers clustertool.Transport

	linked bool           // Program is a link for one of Kafka's scripts; set by Run
	script adminScript    // set by Run
	out    *countedWriter // wraps Stdout; set by Run
	// typedArgs is Args before their translation; set by Run.
	typedArgs []string
	// terminal reports whether Stdout is a terminal; set by Run.
	terminal bool
}

// usageError marks errors for which the way out is another command line.
type usageError struct{ error }

// usage64Error is a usageError of a command whose exit code for it is exitUsage64.
type usage64Error struct{ error }

// unreachableError is the error of a scan that cannot connect, whose exit code is exitNoConnection.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

// exitError ends a command with an exit code of its own when it has said everything already.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// errFailed ends a command with exitFailed when it has said everything already.
var errFailed = errors.New("failed")

// Main runs the process's own command line and returns its exit code.
func Main() int {
	args := Env{Program: os.Args[0], Args: os.Args[1:]}.followLink().Args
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
	cmd, _, err := root.Find(translate(root, args))
	if err != nil {
		return false
	}
	if cmd.CommandPath() == "ottla cluster probe" {
		return true
	}
	for cmd.HasParent() && cmd.Parent().HasParent() {
		cmd = cmd.Parent()
	}
	return !cmd.HasParent() || slices.Contains([]string{"serve", "storm", "investigate", "produce", "consume", "console-producer", "console-consumer", "console", "migrate"}, cmd.Name())
}

// Run runs one command line and returns its exit code.
func Run(ctx context.Context, env Env) int {
	env = env.followLink()
	defer env.guardStderr()()
	root := newRoot(&env)
	env.script = adminScriptOf(env.Args)
	env.typedArgs, env.terminal = env.Args, env.terminal || onTerminal(env.Stdout)
	env.Args = translate(root, env.Args)
	root.SetArgs(append([]string{}, env.Args...)) // With nil, cobra would read os.Args.
	root.SetIn(env.Stdin)
	env.out = &countedWriter{Writer: env.Stdout}
	root.SetOut(env.out)
	root.SetErr(env.Stderr)
	cmd, err := checkCommand(root, env.Args)
	if err == nil {
		err = env.script.apply(root, env.Args)
	}
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	// A closed pipe is not a failure: the reader, such as head, has all that it wants.
	if failed := env.out.failed.Load(); err == nil && failed != nil && !errors.Is(*failed, syscall.EPIPE) {
		err = fmt.Errorf("the command ran, but failed to write its output: %w", *failed)
	}
	return env.report(ctx, cmd, err)
}

// report prints the error of a command, and returns the exit code.
func (e *Env) report(ctx context.Context, cmd *cobra.Command, err error) int {
	if err == nil {
		return exitOK
	} else if code, is := errors.AsType[exitError](err); is {
		return int(code)
	}
	code, text := exitFailed, advised(err)
	withHelp := fmt.Sprintf("%s\nSee `%s --help`.", err, cmd.CommandPath())
	switch {
	case errors.As(err, new(usage64Error)):
		code, text = exitUsage64, withHelp
	case errors.Is(err, errFailed):
		return exitFailed
	case errors.As(err, new(usageError)):
		if text = withHelp; !e.linked { // Kafka's scripts exit with 1.
			code = exitUsage
		}
	case errors.As(err, new(unreachableError)):
		code = exitNoConnection
	}
	if advice := e.loginAdvice(ctx, cmd, err); advice != "" {
		text = err.Error() + "\n" + advice
	}
	fmt.Fprintf(e.Stderr, "ottla: %s\n", cleanLines(text))
	return code
}

// Commands is the tree of all commands, for what is made from it: manual pages and shell completions.
func Commands() *cobra.Command { return newRoot(&Env{}) }

func newRoot(env *Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "ottla",
		Short: "A Kafka-protocol broker that remembers every idempotent producer exactly, in bounded memory",
		Long: `A Kafka-protocol broker that remembers every idempotent producer exactly, in bounded memory.

Without a command, ottla starts a broker, as "ottla serve" does: on 127.0.0.1:9092, with its data in
./ottla-data. "ottla serve --help" lists all configuration keys.`,
		Args:          noArgs,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	addServeFlags(root, env)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usageError{wrongFlag(cmd, err)} })
	root.SetVersionTemplate(versionLine())
	root.SetHelpFunc(printHelp)
	root.AddCommand(newServe(env), newVersion(), newTopic(env), newGroup(env), newTxn(env), newProducers(env), newACL(env), newUser(env), newQuota(env), newBroker(env), newConfigs(env), newProduce(env), newConsume(env), newCheck(env), newDump(env), newCluster(env), newConsole(env))
	root.AddCommand(newConsoleConsumer(env), newConsoleProducer(env))
	root.AddCommand(newReady(env), newBrokerAPIVersions(env))
	root.AddCommand(newAutopsy(env))
	root.AddCommand(newInvestigate(env))
	root.AddCommand(newStorm(env), newMigrate(env), newSchema(env))
	acceptUnits(root)
	return root
}

// noArgs turns a mistyped command into an error that says so: cobra's own would name an argument.
func noArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case cmd.HasParent():
		return usageError{fmt.Errorf("%s takes no arguments, got %q", cmd.CommandPath(), args[0])}
	}
	if command := unsupportedScripts[strings.TrimSuffix(args[0], ".sh")]; command != "" {
		return usageError{fmt.Errorf("unknown command %q: use `%s`, or Kafka's own script", args[0], command)}
	}
	if strings.HasSuffix(args[0], ".properties") {
		return usageError{fmt.Errorf("unknown command %q: to use a configuration file, run `ottla serve --config FILE`", args[0])}
	}
	return usageError{fmt.Errorf("unknown command %q%s", args[0], suggestCommand(cmd, args[0]))}
}

// wantArgs checks the number of arguments; most < 0 means any number.
func wantArgs(least, most int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || most >= 0 && len(args) > most {
			hint := ""
			if cmd.Flag("set") != nil && slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "=") }) {
				hint = "; put --set before each KEY=VALUE"
			}
			return usageError{fmt.Errorf("%s requires %s%s", cmd.CommandPath(), what, hint)}
		}
		return nil
	}
}
