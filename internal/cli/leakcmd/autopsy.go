package leakcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/investigate/autopsy"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

type autopsyFlags struct {
	remedyFlags
	heap, version, output, failOn string
	markdown, verbose             bool
	colour                        string
	width                         int
	brokerConfigs                 brokerConfigValue
}

const autopsyLong = `Find out from a broker's files why it ran out of memory, or is about to. No running cluster is
needed.

File types are detected by content and may be mixed. Directories and gzip, tar and zip files are
read too.

  class histograms     jcmd PID GC.class_histogram, or jmap -histo:live; several from one broker show the growth rate
  heap dumps           .hprof, even if truncated by a full disk
  producer snapshots   NNN.snapshot, or the whole log directory
  log segments         the batch headers of NNN.log
  text logs            server.log, controller.log and GC logs; also as JSON, or as output of docker, kubectl, journalctl or grep
  request logs         kafka-request.log, which shows the applications that requested producer ids
  kills for memory     output of kubectl describe pod, kubectl get pod -o yaml, docker inspect, dmesg -T or journalctl -k
  the metadata log     segments and checkpoints of __cluster_metadata
  -                    standard input

All files must come from the same broker. Times without a zone are read as UTC.

Exit codes: 0 healthy, 1 armed, 2 storm, 3 inconclusive, 64 usage error or unreadable files. With
--fail-on storm, codes 1 and 3 become 0. With --fail-on armed, 3 becomes 0.`

// NewAutopsy returns the command `ottla autopsy`.
func NewAutopsy(env *cmdenv.Env) *cobra.Command {
	f := autopsyFlags{}
	cmd := &cobra.Command{
		Use: "autopsy FILE...", Short: "Find out from a dead broker's files which topic leaked producers", Long: autopsyLong,
		Example: "  jcmd PID GC.class_histogram | ottla autopsy --heap 6g -\n  ottla autopsy java_pid1.hprof.gz /var/log/kafka/server.log* /var/lib/kafka/data",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return exit.Usage64(errors.New("ottla autopsy requires files or directories, or - for standard input"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.run(cmd.Context(), env, args, cmd.OutOrStdout())
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return exit.Usage64(usage.WrongFlag(cmd, err)) })
	flags := cmd.Flags()
	flags.StringVar(&f.heap, "heap", "", "the broker's -Xmx, such as 6g")
	flags.Var((*versionValue)(&f.version), "kafka-version", "the broker's version, such as 3.6; overrides the detected one")
	flags.Var(&f.brokerConfigs, "broker-config", brokerConfigHelp)
	flags.StringVarP(&f.output, "output", "o", output.Text, "text or json")
	flags.BoolVar(&f.markdown, "markdown", false, "print Markdown for a ticket")
	f.addRemedies(cmd)
	flags.BoolVarP(&f.verbose, "verbose", "v", false, verboseHelp)
	flags.StringVar(&f.colour, "color", "auto", "auto, always or never")
	flags.IntVar(&f.width, "width", 0, "output width in columns (default 100)")
	flags.StringVar(&f.failOn, "fail-on", "any", failOnHelp)
	completeAnswer(cmd, env)
	return cmd
}

func (f *autopsyFlags) run(ctx context.Context, env *cmdenv.Env, args []string, w io.Writer) error {
	given, err := f.given()
	if err != nil {
		return exit.Usage64(err)
	}
	style := report.Style{Colour: f.colour == "always" || f.colour == "auto" && coloured(env), Width: f.width, Remedies: f.remedies, Verbose: f.verbose}
	style.ASCII = asciiOnly(env)
	e, err := autopsy.Read(ctx, args, autopsy.Options{Tool: "ottla " + env.Version, Now: time.Now(), Given: given, Stdin: env.Stdin, Progress: progress(env.Stderr)})
	if err != nil && ctx.Err() == nil { // 1 would be the verdict ARMED
		return exit.Usage64(err)
	} else if err != nil {
		return err
	}
	if why := e.NothingRead(); len(why) > 0 { // a verdict on nothing would look like one
		for _, line := range why {
			fmt.Fprintf(env.Stderr, "ottla: %s\n", report.Clean(line))
		}
		return exit.Code(exit.BadUsage64)
	}
	r := autopsy.Judge(e)
	if f.remediesFor != "" {
		r.AddRemediesFor(string(f.remediesFor))
	}
	switch {
	case f.output == output.JSON:
		err = autopsy.JSON(w, r)
	case f.markdown:
		err = autopsy.Markdown(w, r)
	default:
		err = autopsy.Terminal(w, r, style)
	}
	if err != nil {
		return err
	}
	return exitOf(failExit(f.failOn, r.Level))
}

func (f *autopsyFlags) given() (autopsy.Given, error) {
	g := autopsy.Given{Version: f.version, BrokerConfigs: evidence.BrokerConfigs(f.brokerConfigs)}
	var err error
	if g.HeapBytes, err = heapGiven(f.heap); err != nil {
		return g, err
	}
	if f.colour != "auto" && f.colour != "always" && f.colour != "never" {
		return g, fmt.Errorf("--color %q: allowed: auto, always, never", f.colour)
	}
	return g, checkAnswer(f.output, f.failOn, f.markdown)
}

// progress writes one line, over and over, if standard error is a terminal.
func progress(w io.Writer) func(path string, pass string, done, of int64) {
	if !output.OnTerminal(w) {
		return nil
	}
	return func(path, pass string, done, of int64) {
		if done >= of {
			fmt.Fprint(w, "\r\x1b[K")
			return
		}
		fmt.Fprintf(w, "\r\x1b[K%s: %s, %.0f %%", report.Clean(path), pass, 100*float64(done)/float64(max(1, of)))
	}
}
