package leakcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/loopback"
	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

const investigateLong = `Find out whether applications leak producers on a Kafka cluster, which ones, since when, and when
the brokers will run out of memory.

The scan changes nothing on the cluster, apart from requesting a few producer ids, and limits the
bytes and requests that it uses. --dry-run prints the requests and the permissions that they need.
If a permission is missing, the report lists the evidence that could not be collected.

Kafka builds a list of producers on its heap. The scan requests a long one only if --heap or
--metrics shows that it fits, and the request logger is not at DEBUG. Otherwise it estimates.

Connection settings come from these sources, and later ones override earlier ones: environment
variables (such as KAFKA_BOOTSTRAP_SERVERS, KAFKA_SASL_JAAS_CONFIG, RPK_BROKERS and RPK_USER),
--config (a Java client.properties or an rpk.yaml), -X KEY=VALUE, --bootstrap.

Exit codes:
  0   healthy
  1   armed: a leak that is not dangerous yet, or a warning sign
  2   storm: a leak that takes or will take more than a quarter of the heap, or fills it within 7 days
  3   inconclusive
  4   cannot connect
  64  usage error

With --verify-fix: 0 fixed, 1 partly fixed, 2 not fixed, 3 cannot tell.
With --before: 0 the event fits into the heap, 2 it does not, 3 cannot tell.
With --fail-on storm, codes 1 and 3 become 0. With --fail-on armed, 3 becomes 0.`

type investigateFlags struct {
	connect.Flags
	remedyFlags
	beforeFlags
	o    collect.Options
	heap string

	dryRun, verbose, noColor, quiet bool
	record, replay                  string
	verifyFix                       []string
	output, html, markdown, failOn  string
	width                           int
}

// NewInvestigate returns the command `ottla investigate`.
func NewInvestigate(env *cmdenv.Env) *cobra.Command {
	f := investigateFlags{}
	cmd := &cobra.Command{
		Use: "investigate", Short: "Find producer leaks on any Kafka cluster, and estimate when the heap will be full", Long: investigateLong,
		Example: "  ottla investigate -b kafka1.example.com:9092 --heap 6g\n  ottla investigate --config client.properties --html report.html --record scan.json.gz\n" +
			"  ottla investigate --replay scan.json.gz -o json\n  ottla investigate -b kafka1.example.com:9092 --verify-fix before.json.gz",
		Args: func(cmd *cobra.Command, args []string) error {
			verify := slices.ContainsFunc(env.Args, func(a string) bool { return strings.HasPrefix(a, "--verify-fix") }) // flags are not read yet
			if len(args) > 0 && !verify {
				return exit.Usage64f("ottla investigate takes no arguments, got %q%s", args[0], usage.SuggestCommand(cmd, args[0]))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			f.verifyFix = append(f.verifyFix, args...)
			return f.run(cmd, env)
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return exit.Usage64(usage.WrongFlag(cmd, err)) })
	f.Flags.Add(cmd.Flags())
	f.addScan(cmd, env)
	f.addBefore(cmd, env)
	f.addOutput(cmd, env)
	groupInvestigateFlags(cmd.Flags())
	cmd.AddCommand(newInvestigateExplain())
	cmd.AddCommand(newInvestigateFleet(env), newInvestigateWatch(env))
	return cmd
}

func groupInvestigateFlags(p *pflag.FlagSet) {
	usage.GroupFlags(p, "Connect to the cluster", "bootstrap", "config", "x")
	usage.GroupFlags(p, "Describe the brokers", "heap", "heap-used", "kafka-version", "compact-headers", "broker-config")
	usage.GroupFlags(p, "Limit the scan", "max-bytes", "max-requests", "max-time", "timeout", "set-max", "dry-run")
	usage.GroupFlags(p, "Choose the evidence", "interval", "skip", "only", "topic", "metrics", "logs", "show-ids")
	usage.GroupFlags(p, "Save and compare scans", "record", "replay", "verify-fix")
	usage.GroupFlags(p, "Check whether an event fits into the heap", "before", "broker")
	usage.GroupFlags(p, "Choose the report and the exit code",
		"output", "html", "markdown", "remedies", "remedies-for", "verbose", "no-color", "quiet", "width", "fail-on")
}

func (f *investigateFlags) addScan(cmd *cobra.Command, env *cmdenv.Env) {
	p, o := cmd.Flags(), &f.o
	p.SortFlags = false
	f.addLimits(cmd, env)
	p.Var((*heapUsedValue)(&o.Given.HeapsUsed), "heap-used", heapUsedHelp)
	p.StringSliceVar(&o.Only, "only", nil, "collect only this evidence; takes the same names as --skip")
	p.BoolVar(&o.ShowIDs, "show-ids", false, "do not mask transactional ids and header values")
	p.StringArrayVar(&o.LogFiles, "logs", nil, "a broker's request log or authorizer log, used to identify the application; repeatable")
	p.BoolVar(&f.dryRun, "dry-run", false, "print the planned requests; fetches only API versions and metadata")
	p.StringVar(&f.record, "record", "", "save the scan to a file for --replay and --verify-fix; compressed if the name ends in .gz")
	p.StringVar(&f.replay, "replay", "", "evaluate a recorded scan instead of a cluster")
	p.StringArrayVar(&f.verifyFix, "verify-fix", nil, "compare with this earlier scan, and report whether the fix works; repeatable")
	env.CompleteFlag(cmd, "only", sourceNames)
}

func (f *investigateFlags) addOutput(cmd *cobra.Command, env *cmdenv.Env) {
	p := cmd.Flags()
	p.StringVarP(&f.output, "output", "o", output.Text, "output: text or json")
	p.StringVar(&f.html, "html", "", "also write the report as one self-contained page")
	p.StringVar(&f.markdown, "markdown", "", "also write the report as Markdown to a file; without =FILE, print it instead of text")
	p.Lookup("markdown").NoOptDefVal = "-"
	f.addRemedies(cmd)
	p.BoolVarP(&f.verbose, "verbose", "v", false, verboseHelp)
	p.BoolVar(&f.noColor, "no-color", false, "disable colours (implied if NO_COLOR is set or the output is not a terminal)")
	p.BoolVarP(&f.quiet, "quiet", "q", false, "do not show progress")
	p.IntVar(&f.width, "width", 0, "output width in columns (default 100)")
	p.StringVar(&f.failOn, "fail-on", "any", failOnHelp)
	completeAnswer(cmd, env)
}

// check refuses what makes no sense before anything is asked.
func (f *investigateFlags) check() error {
	o := &f.o
	var err error
	for i, address := range o.MetricsURLs {
		if !strings.ContainsAny(address, "/@") { // PORT or HOST:PORT
			o.MetricsURLs[i] = "http://" + loopback.WithHost(address) + "/metrics"
		}
	}
	if o.Given.HeapBytes, err = heapGiven(f.heap); err != nil {
		return err
	}
	if err := checkHeapsFit(&o.Given); err != nil {
		return err
	}
	if err := checkAnswer(f.output, f.failOn, f.markdown == "-"); err != nil {
		return err
	}
	if err := f.checkTogether(); err != nil {
		return err
	}
	switch {
	case o.BytesMax <= 0 || o.RequestsMax <= 0 || o.TimeMax <= 0 || o.Timeout <= 0 || o.Interval <= 0 || o.SetMax <= 0:
		return errors.New("--max-bytes, --max-requests, --max-time, --timeout, --interval and --set-max must be above 0")
	}
	if err := errors.Join(readable(o.LogFiles), writable(f.record, f.html, f.markdown)); err != nil {
		return err
	}
	for _, name := range slices.Concat(o.Only, o.Skip) {
		if !slices.Contains(collect.SourceNames(), name) {
			return fmt.Errorf("unknown evidence source %q; allowed: %s", name, strings.Join(collect.SourceNames(), ", "))
		}
	}
	return nil
}

// checkTogether refuses flags of which one would be ignored because of another. Limits of what is asked are kept where nothing is asked.
func (f *investigateFlags) checkTogether() error {
	o := &f.o
	switch {
	case f.replay != "" && (f.dryRun || f.record != ""):
		return errors.New("--replay contacts no cluster, so it cannot be used with --dry-run or --record")
	case f.replay != "" && len(o.MetricsURLs) > 0:
		return errors.New("--metrics cannot be used with --replay: pass --metrics when you record the scan, or use --heap")
	case f.replay != "" && len(o.Topics) > 0:
		return errors.New("--topic cannot be used with --replay: pass --topic when you record the scan")
	case (len(f.verifyFix) > 0 || f.dryRun) && (f.remedies || f.remediesFor != ""):
		return errors.New("--verify-fix and --dry-run print no remedies. Run a scan without them")
	case len(f.verifyFix) > 0 && f.markdown == "-":
		return errors.New("--verify-fix cannot print Markdown; use --markdown=FILE to save the report of the latest scan")
	}
	for _, given := range []struct {
		source string
		there  bool
	}{{evidence.SourceLogs, len(o.LogFiles) > 0}, {evidence.SourceMetrics, len(o.MetricsURLs) > 0}} {
		switch {
		case given.there && slices.Contains(o.Skip, given.source):
			return fmt.Errorf("--%s conflicts with --skip, which excludes that evidence", given.source)
		case given.there && len(o.Only) > 0 && !slices.Contains(o.Only, given.source):
			o.Only = append(o.Only, given.source)
		}
	}
	return nil
}

func (f *investigateFlags) run(cmd *cobra.Command, env *cmdenv.Env) error {
	if err := cmp.Or(f.checkBefore(cmd), f.check()); err != nil {
		return exit.Usage64(err)
	}
	earlier, err := readScans(f.verifyFix)
	if err != nil {
		return exit.Usage64(err)
	}
	if f.dryRun {
		return f.plan(cmd, env)
	}
	scan, err := f.scan(cmd, env)
	if err != nil {
		return err
	}
	for _, before := range slices.Backward(earlier) {
		if len(scan.Metrics) == 0 { // Metrics would have the current size.
			scan.Given.HeapBytes = cmp.Or(scan.Given.HeapBytes, before.Given.HeapBytes)
		}
	}
	if err := checkHeapsUsed(scan); err != nil {
		return exit.Usage64(err)
	}
	var lost error // what could not be written must not cost the verdict
	if f.record != "" {
		lost = WriteScan(f.record, scan)
	}
	v := diagnose.Diagnose(scan)
	if f.before != "" {
		check := f.eventCheck(cmd, v)
		lost = errors.Join(lost, f.writeReports(v), f.printEventCheck(cmd.OutOrStdout(), check))
		return exitWith(cmd.ErrOrStderr(), lost, exitOf(check.Exit))
	}
	if len(earlier) > 0 {
		lost = errors.Join(lost, f.writeReports(v))
		fix := diagnose.VerifyFix(append(earlier, scan))
		if words := interruptedWords(scan); words != "" {
			fix.Details = slices.Insert(fix.Details, 0, words)
		}
		return exitWith(cmd.ErrOrStderr(), lost, f.printFix(cmd.OutOrStdout(), env, fix))
	}
	if f.remediesFor != "" {
		v.AddRemediesFor(string(f.remediesFor))
	}
	if words := interruptedWords(scan); words != "" {
		v.Details = slices.Insert(v.Details, 0, words)
	}
	lost = errors.Join(lost, f.writeReports(v), f.print(cmd.OutOrStdout(), env, v))
	return exitWith(cmd.ErrOrStderr(), lost, exitOf(failExit(f.failOn, v.Level)))
}

// scan asks the cluster, or reads what was recorded.
func (f *investigateFlags) scan(cmd *cobra.Command, env *cmdenv.Env) (*evidence.Scan, error) {
	if f.replay != "" {
		scan, err := ReadScan(f.replay)
		if err == nil {
			scan.Given.Recorded = f.replay // The file may have been renamed or copied since.
		}
		if err != nil {
			return nil, exit.Usage64(err)
		}
		if f.o.ShowIDs && Masked(scan) {
			return nil, exit.Usage64f("%s was recorded without --show-ids, so its masked values cannot be shown", f.replay)
		}
		if err := f.giveAddress(scan, env); err != nil {
			return nil, exit.Usage64(err)
		}
		f.give(&scan.Given)
		if len(f.o.LogFiles) > 0 {
			ctx, cancel := env.Interruptible(cmd.Context())
			defer cancel()
			bar := newScanProgress(cmd.ErrOrStderr(), f.quiet)
			collect.AddLogs(ctx, scan, f.o.LogFiles, bar.show)
			bar.end()
		}
		return scan, nil
	}
	ctx, cancel, err := f.connect(cmd, env)
	if err != nil {
		return nil, err
	}
	defer cancel()
	bar := newScanProgress(cmd.ErrOrStderr(), f.quiet)
	f.o.Progress = bar.show
	scan, err := collect.Scan(ctx, f.o)
	bar.end()
	if err != nil {
		return nil, connectionFailure(err)
	}
	return scan, nil
}

// interruptedWords says that a scan was cut short by a signal, and which sources it lacks or has not all of.
func interruptedWords(scan *evidence.Scan) string {
	var lost []string
	for i := range scan.Sources {
		if s := &scan.Sources[i]; s.State != evidence.Seen && strings.Contains(s.Why, collect.Interrupted) {
			lost = append(lost, s.Name)
		}
	}
	if !scan.Interrupted || len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("The scan was interrupted after %s. Missing or incomplete evidence: %s.", scan.Ended.Sub(scan.Started).Round(time.Second/10), strings.Join(lost, ", "))
}

// give puts what the command line says over what was said when the scan was recorded.
func (f *investigateFlags) give(g *evidence.Given) {
	if f.o.Given.HeapBytes > 0 {
		g.HeapBytes = f.o.Given.HeapBytes
	}
	if f.o.Given.Version != "" {
		g.Version = f.o.Given.Version
	}
	g.BrokerConfigs = g.BrokerConfigs.With(f.o.Given.BrokerConfigs)
	g.HeapsUsed = g.HeapsUsed.With(f.o.Given.HeapsUsed)
	g.CompactHeaders = g.CompactHeaders || f.o.Given.CompactHeaders
}

// giveAddress puts the cluster that the command line names into the commands of the report; a recorded scan may be judged from elsewhere.
func (f *investigateFlags) giveAddress(scan *evidence.Scan, env *cmdenv.Env) error {
	if f.Bootstrap == "" && f.Config == "" && len(f.X) == 0 {
		return nil
	}
	settings, err := f.Settings(env.Environ)
	if err != nil {
		return err
	}
	scan.Bootstrap, scan.Given.ClientConfig = settings.Brokers, f.Config
	return nil
}

// Masked says whether a scan has ids or header names whose values were not asked for.
func Masked(scan *evidence.Scan) bool {
	return scan.Transactions != nil && slices.ContainsFunc(scan.Transactions.Known, func(t evidence.Transaction) bool { return maskedID.MatchString(t.ID) }) ||
		slices.ContainsFunc(scan.Fingerprints, func(p evidence.Fingerprint) bool { return len(p.HeaderKeys) > 0 && p.Samples == nil })
}

var maskedID = regexp.MustCompile(`#[0-9a-f]{8}$`)

// connect completes the options. The context ends at the first signal: what was seen until then is judged.
func (f *investigateFlags) connect(cmd *cobra.Command, env *cmdenv.Env) (context.Context, context.CancelFunc, error) {
	settings, err := f.Settings(env.Environ)
	if err != nil {
		return nil, nil, exit.Usage64(err)
	}
	if f.o.Client, err = settings.Options(); err != nil {
		return nil, nil, exit.Usage64(err)
	}
	if env.Dial != nil {
		f.o.Client = append(f.o.Client, kgo.Dialer(env.Dial))
	}
	if !f.quiet {
		f.NoteIgnored(cmd.ErrOrStderr(), settings)
	}
	f.o.Bootstrap, f.o.Tool, f.o.Given.ClientConfig, f.o.Given.Recorded = settings.Brokers, "ottla "+env.Version, f.Config, f.record
	ctx, cancel := env.Interruptible(cmd.Context())
	return ctx, cancel, nil
}

// connectionFailure gives the error of a scan its exit code.
func connectionFailure(err error) error {
	var connect *collect.ErrConnect
	if !errors.As(err, &connect) {
		return exit.Usage64(err)
	}
	return exit.Unreachable(err)
}

func (f *investigateFlags) plan(cmd *cobra.Command, env *cmdenv.Env) error {
	ctx, cancel, err := f.connect(cmd, env)
	if err != nil {
		return err
	}
	defer cancel()
	plan, err := collect.PlanFor(ctx, f.o)
	if err != nil {
		return connectionFailure(err)
	}
	w := cmd.OutOrStdout()
	if f.output == output.JSON {
		return output.PrintJSON(w, plan)
	}
	fmt.Fprintf(w, "Brokers: %d, topics: %d, partitions: %d. At most %s and %d requests in total:\n\n", plan.Brokers, plan.Topics, plan.Partitions, phrase.Bytes(float64(plan.BytesMax)), plan.RequestsMax)
	var rows [][]string
	for _, p := range plan.Steps {
		row := []string{p.Source, fmt.Sprint(p.Requests), phrase.Bytes(float64(p.Bytes)), p.Permissions, p.What}
		if p.Skipped != "" {
			row = []string{p.Source, "-", "-", "", p.Skipped}
		}
		rows = append(rows, row)
	}
	return output.PrintTable(w, []string{"SOURCE", "REQUESTS", "BYTES", "PERMISSIONS", "WHAT"}, rows)
}

// writeReports writes the files that were asked for. Those that cannot be written do not keep it from the others.
func (f *investigateFlags) writeReports(v *diagnose.Verdict) error {
	return writeOutputs(map[string]func(io.Writer) error{
		f.html:     func(w io.Writer) error { return report.HTML(w, v) },
		f.markdown: func(w io.Writer) error { return report.Markdown(w, v) },
	})
}

func (f *investigateFlags) print(w io.Writer, env *cmdenv.Env, v *diagnose.Verdict) error {
	switch {
	case f.output == output.JSON:
		return report.JSON(w, v)
	case f.markdown == "-":
		return report.Markdown(w, v)
	}
	return report.Terminal(w, v, f.style(env))
}

func (f *investigateFlags) style(env *cmdenv.Env) report.Style {
	return report.Style{Colour: !f.noColor && coloured(env), ASCII: asciiOnly(env), Width: f.width, Remedies: f.remedies, Verbose: f.verbose}
}

func (f *investigateFlags) printFix(w io.Writer, env *cmdenv.Env, fix *diagnose.Fix) (err error) {
	if f.output == output.JSON {
		err = report.FixJSON(w, fix)
	} else {
		err = report.FixTerminal(w, fix, f.style(env))
	}
	if err != nil {
		return err
	}
	return exitOf(f.fixExit(fix))
}

// fixExit is the answer of --verify-fix as an exit code. Of --fail-on only never is about it: the other values name levels of a verdict, and "cannot tell"
// must not look like "the fix works" to a script.
func (f *investigateFlags) fixExit(fix *diagnose.Fix) int {
	if f.failOn == "never" {
		return exit.OK
	}
	return fix.Exit
}

// exitWith says which files, or that standard output, could not be written and ends with the verdict's exit code; where that is 0, with that of a wrong command line.
func exitWith(w io.Writer, lost, verdict error) error {
	if lost == nil {
		return verdict
	}
	fmt.Fprintf(w, "ottla: %s\n", output.CleanLines(lost.Error()))
	if verdict == nil {
		return exit.Code(exit.BadUsage64)
	}
	return verdict
}

func exitOf(code int) error {
	if code == exit.OK {
		return nil
	}
	return exit.Code(code)
}
