package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	_ "net/http/pprof"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/userfile"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/usage"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/node/process"
)

func newServe(env *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the broker",
		Long: `Runs the broker until you press Ctrl-C or send it SIGTERM.

The common settings have flags. All others are configuration keys, which you set with --set, in the
file of --config, or in the environment. "ottla help keys" lists all keys with their defaults.`,
		Example: `  ottla serve
  ottla serve --data /var/lib/ottla --set log.retention.ms=7d
  ottla serve --config /etc/ottla/server.properties --check-config`,
		Args: usage.NoArgs,
	}
	addServeFlags(cmd, env)
	return cmd
}

// newKeysTopic returns the topic of `ottla help keys`. It is hidden, so that no list of commands has it.
func newKeysTopic() *cobra.Command {
	topic := &cobra.Command{Use: "keys", Short: "The configuration keys of the broker", Hidden: true}
	topic.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), wrapHelp(config.Help())) })
	return topic
}

// addServeFlags gives a command the flags of the configuration table and makes it serve.
func addServeFlags(cmd *cobra.Command, env *Env) {
	flags := cmd.Flags()
	flags.SortFlags = false
	keys := config.Keys()
	for i := range keys {
		if keys[i].Flag != "" {
			f := &keyFlag{key: &keys[i]}
			flags.Var(f, keys[i].Flag, f.help())
		}
	}
	flags.String("config", "", "Read configuration keys from a properties `FILE`; also "+config.EnvConfigFile)
	flags.StringArray("set", nil, "Set a configuration key, `KEY=VALUE`; repeatable")
	flags.StringArray("preset", nil, "Like --set `KEY=VALUE`, but the environment can override it (for service units and images); repeatable")
	flags.Bool("kafka-env", false, "Also read the KAFKA_* variables and mounted files of Kafka's container images")
	checkOnly := flags.Bool("check-config", false, "Validate the configuration, print each setting with its source, and exit")
	all := flags.Bool("all", false, "With --check-config: also print keys that have their default values")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := loadConfig(cmd.Flags(), env)
		if err != nil {
			return err
		}
		if *checkOnly {
			if err := node.Check(c, node.NewLogger(cmd.OutOrStdout(), c)); err != nil {
				return err
			}
			printConfig(cmd.OutOrStdout(), c, *all, env.Terminal)
			return nil
		}
		return serve(cmd, env, c)
	}
}

// printConfig says what a start would take from where. What else the machine decides (whether a port is free, a directory writable) is
// not looked at: a service manager checks a configuration while the broker runs. all also prints the keys that have their defaults.
func printConfig(w io.Writer, c *config.Config, all, terminal bool) {
	set, defaults := 0, 0
	for _, v := range c.Values() {
		if v.Origin != config.FromDefault {
			set++
		}
		if all || v.Text != v.Key.Default {
			fmt.Fprintf(w, "%s=%s%s  (%s)\n", v.Key.Name, v.Shown(), wordsSuffix(terminal, v.Key.Name, v.Shown()), v.Origin)
		} else if v.Origin != config.FromDefault {
			defaults++
		}
	}
	if defaults > 0 {
		fmt.Fprintf(w, "%d more keys are set to their defaults (--all lists them)\n", defaults)
	}
	if names := c.NotApplicable(); len(names) > 0 {
		fmt.Fprintf(w, "ignored, not applicable to Ottla: %s\n", strings.Join(names, " "))
	}
	for _, l := range slices.Concat(c.Listeners(), c.WebListeners()) {
		fmt.Fprintf(w, "listener %s, %s: %s\n", l.Name, l.Addr(), c.SecuritySummary(l))
		for _, warning := range c.Warnings(l) {
			fmt.Fprintf(w, "warning: listener %s, %s: %s\n", l.Name, l.Addr(), warning)
		}
	}
	for _, l := range notServed(c) {
		fmt.Fprintf(w, "warning: listener %s is not served, because controller.listener.names marks it as a KRaft controller listener; remove it from that key if clients use this port\n", l)
	}
	for _, note := range c.Adjusted() {
		fmt.Fprintf(w, "note: %s\n", note)
	}
	fmt.Fprintf(w, "the configuration is valid: %d keys set, all others are defaults\n", set)
}

// notServed are the listeners that controller.listener.names leaves out.
func notServed(c *config.Config) (out []string) {
	controllers := c.List("controller.listener.names")
	for _, text := range c.List("listeners") {
		l, err := config.ParseListener(text)
		if err == nil && slices.ContainsFunc(controllers, func(name string) bool { return strings.EqualFold(name, l.Name) }) {
			out = append(out, text)
		}
	}
	return out
}

// loadConfig gathers the layers of the configuration.
func loadConfig(flags *pflag.FlagSet, env *Env) (*config.Config, error) {
	in := config.Input{Environ: env.Environ, Flags: map[string]string{}}
	if env.FS != nil {
		in.Exists = func(dir string) bool {
			info, err := env.FS.Stat(dir)
			return err == nil && info.Dir
		}
	}
	var err error
	if in.Set, err = flags.GetStringArray("set"); err != nil {
		return nil, err
	}
	if in.Preset, err = flags.GetStringArray("preset"); err != nil {
		return nil, err
	}
	if in.KafkaEnv, err = flags.GetBool("kafka-env"); err != nil {
		return nil, err
	}
	in.ReadFile = func(name string) ([]byte, error) { return userfile.Read(name, cmdenv.ConfigBytesMax) }
	for _, k := range config.Keys() {
		if k.Flag != "" && flags.Changed(k.Flag) {
			in.Flags[k.Name] = flags.Lookup(k.Flag).Value.String()
		}
	}
	if in.FileName, err = flags.GetString("config"); err != nil {
		return nil, err
	}
	if in.FileName == "" {
		for _, entry := range env.Environ {
			if name, value, _ := strings.Cut(entry, "="); name == config.EnvConfigFile {
				in.FileName = value
			}
		}
	}
	if in.FileName != "" {
		if in.File, err = userfile.Read(in.FileName, cmdenv.ConfigBytesMax); err != nil {
			if fix := config.Mistyped(in.FileName); fix != "" {
				err = fmt.Errorf("%w: %s", err, fix)
			}
			return nil, fmt.Errorf("configuration file: %w", err)
		}
	}
	return config.Load(in)
}

// serve runs a node until a signal, then stops it. A second signal ends the process at once.
func serve(cmd *cobra.Command, env *Env, c *config.Config) error {
	logger := node.NewLogger(cmd.ErrOrStderr(), c)
	o := node.Options{Config: c, FS: env.FS, Logger: logger, Version: version()}
	defer limitMemory(&o)()
	if c.Text("logging.format") == "text" {
		o.Banner = cmd.OutOrStdout()
	}
	if c.Text("store") != "" {
		return serveShared(cmd.Context(), env, o)
	}
	n, err := node.Start(cmd.Context(), o)
	if err != nil {
		return err
	}
	defer process.ReturnMemory().Stop()
	var (
		reason string
		first  os.Signal
	)
	select {
	case first = <-env.Signals:
		reason = first.String()
	case <-cmd.Context().Done():
		reason = "context ended"
	}
	deadline := c.Millis("shutdown.deadline.ms")
	logger.Info("stopping", "reason", reason, "deadline", deadline)
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- n.Stop(ctx) }()
	return awaitStop(ctx, env, logger, first, stopped)
}

// serveShared runs one of several brokers until a signal, then hands over.
func serveShared(ctx context.Context, env *Env, o node.Options) error {
	defer process.ReturnMemory().Stop()
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- node.ServeShared(running, o) }()
	select {
	case err := <-ended:
		return err
	case first := <-env.Signals:
		deadline := o.Config.Millis("shutdown.deadline.ms") + o.Config.Millis("store.shutdown.linger.ms")
		o.Logger.Info("stopping", "reason", first.String(), "deadline", deadline)
		cancel()
		late, cancelLate := context.WithTimeout(context.Background(), deadline)
		defer cancelLate()
		return awaitStop(late, env, o.Logger, first, ended)
	}
}

// awaitStop returns when a stop has ended that was asked for by a signal, or at a second one. ctx ends when clients are cut off.
func awaitStop(ctx context.Context, env *Env, logger *slog.Logger, first os.Signal, stopped <-chan error) error {
	asked, late := time.Now(), ctx.Done()
	for {
		select {
		case err := <-stopped:
			return reportStop(logger, err)
		case s := <-env.Signals:
			if s == first && time.Since(asked) < cmdenv.SameSignalWindow {
				continue
			}
			return fmt.Errorf("received a second signal (%s) while stopping; the next startup will run crash recovery", s)
		case <-late:
			late = nil
			logger.Warn("shutdown deadline exceeded; clients are disconnected and state is still being written; send a second signal to exit immediately")
		}
	}
}

// reportStop separates what only clients notice, who retry, from a stop that was not clean.
func reportStop(logger *slog.Logger, err error) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		logger.Warn("stopped; requests in flight did not finish in time", "error", err)
		return nil
	case err == nil:
		logger.Info("stopped")
	}
	return err
}
