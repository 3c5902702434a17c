package leakcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/fleet"
	"ottla/internal/investigate/report"
)

const fleetLong = `Investigate a list of clusters concurrently, and print a row for each. Leaks come first, sorted by
the time until the cluster runs out of memory. Equal failures are grouped. "ottla investigate
fleet.yaml" is short for "ottla investigate fleet fleet.yaml".

The list is a YAML file with the keys clusters, defaults and concurrency. Each cluster can set name,
bootstrap, config (a client.properties), x (settings as for -X), heap, version, labels, level,
timeout and max-bytes.

Level 0 requests one producer id from each broker. Run it once a day with --state DIR: the
difference between two runs gives the number of new producers per day. A cluster is armed if any day
of the last week exceeded --births-per-day. Level 1 is a full scan.

The exit code is that of the worst cluster, in this order: 2 storm, 1 armed, 3 inconclusive, 4
cannot connect, 0 healthy. Verdicts milder than --fail-on give 0. A usage error gives 64. So does
an unset ${VARIABLE} in the list, after the clusters that do not need it have been scanned.`

type fleetFlags struct {
	state, replay, record, html, markdown, output, failOn string
	resume                                                time.Duration
	baseline, escalate, quiet, noColor, verbose           bool
	level, concurrency                                    int
	births                                                float64
}

func newInvestigateFleet(env *cmdenv.Env) *cobra.Command {
	f := fleetFlags{}
	cmd := &cobra.Command{
		Use: "fleet LIST.yaml", Short: "Investigate many clusters, and rank them by time until out of memory", Long: fleetLong,
		// A list in the place of a command's name is one: `ottla investigate fleet.yaml`.
		Aliases: listsAmong(env.Args),
		Example: "  ottla investigate fleet.yaml\n  ottla investigate fleet.yaml --level 0 --state /var/lib/ottla/fleet --escalate --baseline\n" +
			"  ottla investigate fleet.yaml --record scans/ --html fleet.html\n  ottla investigate fleet --replay scans/ -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if isList(cmd.CalledAs()) {
				args = append([]string{cmd.CalledAs()}, args...)
			}
			if err := f.check(cmd, args); err != nil {
				return exit.Usage64(err)
			}
			return f.run(cmd, env, args)
		},
		Args: func(*cobra.Command, []string) error { return nil }, // see check
	}
	f.add(cmd, env)
	return cmd
}

func isList(arg string) bool {
	ext := filepath.Ext(arg)
	return !strings.HasPrefix(arg, "-") && (ext == ".yaml" || ext == ".yml")
}

func listsAmong(args []string) (out []string) {
	for _, arg := range args {
		if isList(arg) {
			out = append(out, arg)
		}
	}
	return out
}

func (f *fleetFlags) add(cmd *cobra.Command, env *cmdenv.Env) {
	p := cmd.Flags()
	p.SortFlags = false
	p.IntVar(&f.level, "level", -1, "scan `level`, overriding the list: 0 requests one producer id per broker; 1 is a full scan")
	p.IntVar(&f.concurrency, "concurrency", 0, fmt.Sprintf("number of clusters that get requests at the same time, overriding the list (default %d)", fleet.DefaultConcurrency))
	p.StringVar(&f.state, "state", "", "directory that keeps results between runs, one file per cluster and day")
	p.DurationVar(&f.resume, "resume-within", 0, "skip clusters that responded within this time, to resume an interrupted run")
	p.BoolVar(&f.baseline, "baseline", false, "report the changes since the last run")
	p.BoolVar(&f.escalate, "escalate", false, "run a full scan if level 0 finds too many new producers")
	p.Float64Var(&f.births, "births-per-day", fleet.DefaultBirthsPerDay, "number of new producers per day that level 0 accepts as healthy")
	p.StringVar(&f.replay, "replay", "", "evaluate the recorded scans in a directory (*.json, *.json.gz) instead of live clusters")
	p.StringVar(&f.record, "record", "", "record each scan in this directory")
	p.StringVarP(&f.output, "output", "o", output.Text, "output: text or json")
	p.StringVar(&f.html, "html", "", "also write the table as one self-contained page")
	p.StringVar(&f.markdown, "markdown", "", "also write the table as Markdown to a file; without =FILE, print it instead of text")
	p.Lookup("markdown").NoOptDefVal = "-"
	p.BoolVar(&f.noColor, "no-color", false, "disable colours (implied if NO_COLOR is set or the output is not a terminal)")
	p.BoolVarP(&f.verbose, "verbose", "v", false, "list every cluster, even if many are healthy or fail alike")
	p.BoolVarP(&f.quiet, "quiet", "q", false, "do not show progress")
	p.StringVar(&f.failOn, "fail-on", "any", "the mildest verdict that gives a non-zero exit code: storm, armed, inconclusive, any, never")
	completeAnswer(cmd, env)
}

func (f *fleetFlags) check(cmd *cobra.Command, args []string) error {
	changed := cmd.Flags().Changed
	if err := checkAnswer(f.output, f.failOn, f.markdown == "-"); err != nil {
		return err
	}
	switch {
	case len(args) > 1:
		return fmt.Errorf("expected one list of clusters, got %q", args)
	case len(args) == 0 && f.replay == "":
		return errors.New("specify a YAML list of clusters, or --replay DIR")
	case changed("level") && f.level != fleet.LevelSweep && f.level != fleet.LevelFull:
		return errors.New("--level must be 0 or 1")
	case f.concurrency < 0 || f.concurrency > fleet.ConcurrencyMax:
		return fmt.Errorf("--concurrency must be 1 to %d", fleet.ConcurrencyMax)
	case f.births <= 0 || f.resume < 0:
		return errors.New("--births-per-day and --resume-within must be above 0")
	case f.state == "" && (f.baseline || f.resume > 0):
		return errors.New("--baseline and --resume-within need --state DIR, which keeps the results of earlier runs")
	case f.replay != "" && (f.state != "" || f.record != "" || f.escalate || changed("level")):
		return errors.New("--replay contacts no cluster, so it cannot be used with --state, --record, --escalate or --level")
	}
	return writable(f.html, f.markdown)
}

func (f *fleetFlags) run(cmd *cobra.Command, env *cmdenv.Env, args []string) error {
	var list *fleet.Config
	var err error
	if len(args) == 1 {
		if list, err = fleet.Load(args[0], env.Environ); err != nil {
			return exit.Usage64(err)
		}
	}
	o := fleet.Options{
		Tool: "ottla " + env.Version, Ask: collect.Scan, ResumeWithin: f.resume, Baseline: f.baseline, Escalate: f.escalate, BirthsPerDay: f.births, Concurrency: f.concurrency,
	}
	if f.level >= 0 {
		o.Level = &f.level
	}
	bar := fleetProgress{newScanProgress(cmd.ErrOrStderr(), f.quiet)}
	o.Progress = bar.show
	ctx, cancel := env.Interruptible(cmd.Context())
	defer cancel()
	var r *fleet.Report
	if f.replay != "" {
		files, err := fleet.Recorded(f.replay)
		if err != nil {
			return exit.Usage64(err)
		}
		r = fleet.Replay(ctx, list, files, ReadScan, o)
	} else {
		if err := f.directories(&o); err != nil {
			return exit.Usage64(err)
		}
		r = fleet.Run(ctx, list, o)
	}
	bar.end()
	lost := writeOutputs(map[string]func(io.Writer) error{
		f.html:     func(w io.Writer) error { return fleet.HTML(w, r) },
		f.markdown: func(w io.Writer) error { return fleet.Markdown(w, r) },
	})
	lost = errors.Join(lost, f.print(cmd.OutOrStdout(), env, r))
	for _, warning := range r.Notices() {
		fmt.Fprintf(cmd.ErrOrStderr(), "ottla: %s\n", warning)
	}
	return exitWith(cmd.ErrOrStderr(), lost, exitOf(r.ExitFor(f.failOn)))
}

// directories opens what runs write into.
func (f *fleetFlags) directories(o *fleet.Options) (err error) {
	if f.state != "" {
		if o.State, err = fleet.OpenState(f.state); err != nil {
			return fmt.Errorf("--state: %w", err)
		}
	}
	if f.record == "" {
		return nil
	}
	o.Keep = func(cluster string, s *evidence.Scan) error {
		return WriteScan(filepath.Join(f.record, fleet.FileName(cluster)+".json.gz"), s)
	}
	if err := os.MkdirAll(f.record, 0o755); err != nil {
		return fmt.Errorf("--record: %w", err)
	}
	return nil
}

func (f *fleetFlags) print(w io.Writer, env *cmdenv.Env, r *fleet.Report) error {
	switch {
	case f.output == output.JSON:
		return fleet.JSON(w, r)
	case f.markdown == "-":
		return fleet.Markdown(w, r)
	}
	return fleet.Terminal(w, r, report.Style{Colour: !f.noColor && coloured(env), Verbose: f.verbose})
}

// fleetProgress shows the last cluster that was done.
type fleetProgress struct{ *scanProgress }

func (p fleetProgress) show(done, total int, row *fleet.Row) {
	if p.w == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.shown = true
	fmt.Fprintf(p.w, "\r\x1b[K%d/%d  %.40s: %s", done, total, report.Clean(row.Name), row.Level)
}
