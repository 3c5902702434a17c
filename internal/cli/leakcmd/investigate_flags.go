package leakcmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// What investigate, watch, fleet and autopsy have in common on the command line.

// addLimits adds the flags of every scan: what is known of the brokers, what a scan may cost, what it leaves out.
func (f *investigateFlags) addLimits(cmd *cobra.Command, env *cmdenv.Env) {
	p, o := cmd.Flags(), &f.o
	p.StringVar(&f.heap, "heap", "", "the brokers' -Xmx, such as 6g; needed to estimate when the heap will be full")
	p.Var((*versionValue)(&o.Given.Version), "kafka-version", "the brokers' version, such as 3.6.2; overrides the detected one")
	p.BoolVar(&o.Given.CompactHeaders, "compact-headers", false, "brokers run with -XX:+UseCompactObjectHeaders")
	AddBrokerConfig(p, &o.Given.BrokerConfigs)
	o.BytesMax = collect.DefaultBytesMax
	p.Var((*sizeValue)(&o.BytesMax), "max-bytes", "maximum bytes to read in one scan, such as 64m")
	p.Int64Var(&o.RequestsMax, "max-requests", collect.DefaultRequestsMax, "maximum number of requests in one scan")
	p.DurationVar(&o.TimeMax, "max-time", collect.DefaultTimeMax, "stop a scan after this time, and report on the evidence so far")
	p.DurationVar(&o.Timeout, "timeout", collect.DefaultTimeout, "how long to wait for one response")
	p.DurationVar(&o.Interval, "interval", collect.DefaultInterval, "time between the two samples used to compute rates")
	p.Int64Var(&o.SetMax, "set-max", collect.DefaultSetMax, "do not list the producers of a partition that may have more than this many; a full or unknown heap lowers the limit")
	p.StringSliceVar(&o.Skip, "skip", nil, "do not collect this evidence: "+strings.Join(collect.SourceNames(), ", "))
	p.StringArrayVar(&o.Topics, "topic", nil, "scan only this topic; repeatable")
	p.StringArrayVar(&o.MetricsURLs, "metrics", nil, "a broker's Prometheus endpoint, to measure its heap and producer entries; repeatable")
	env.CompleteFlag(cmd, "skip", sourceNames)
}

const (
	verboseHelp      = "also print all remedies, how to undo them, and the evidence"
	brokerConfigHelp = "a broker setting to use if it cannot be read, such as producer.id.expiration.ms=4h; repeatable"
	heapUsedHelp     = "a broker's heap in use after garbage collection, as just measured with jcmd, such as 1=812MiB; repeatable"
	failOnHelp       = "the mildest verdict that gives a non-zero exit code: storm, armed, inconclusive (or any), never"
)

// remedyFlags select remedies that the short report omits.
type remedyFlags struct {
	remedies    bool
	remediesFor oneTopic
}

func (f *remedyFlags) addRemedies(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.remedies, "remedies", false, "also print additional remedies; none of them loses records")
	cmd.Flags().Var(&f.remediesFor, "remedies-for", "also print how to block or delete this topic, which LOSES RECORDS; needs a confirmed leak")
}

// oneTopic is a flag that takes a topic, once.
type oneTopic string

// Set implements pflag.Value.
func (v *oneTopic) Set(text string) error {
	if *v != "" || text == "" || strings.HasPrefix(text, "--") || strings.Contains(text, ",") {
		return errors.New("specify exactly one topic")
	}
	*v = oneTopic(text)
	return nil
}

// String implements pflag.Value.
func (v *oneTopic) String() string { return string(*v) }

// Type implements pflag.Value.
func (v *oneTopic) Type() string { return "topic" }

var sourceNames = cobra.FixedCompletions(collect.SourceNames(), cobra.ShellCompDirectiveNoFileComp)

// heapGiven reads --heap, in bytes; 0 if it was not given.
func heapGiven(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if _, err := phrase.ParseSize(text); err != nil {
		return 0, fmt.Errorf("--heap %s: %w", text, err)
	}
	n, err := phrase.ParseHeap(text)
	if err != nil {
		return 0, fmt.Errorf("--heap %w", err)
	}
	return n, nil
}

// versionValue is a flag that takes a version of Kafka.
type versionValue string

// Set implements pflag.Value.
func (v *versionValue) Set(text string) error {
	known, err := setup.ParseVersion(text)
	*v = versionValue(known)
	return err
}

// String implements pflag.Value.
func (v *versionValue) String() string { return string(*v) }

// Type implements pflag.Value.
func (v *versionValue) Type() string { return "string" }

// AddBrokerConfig adds the flag --broker-config, which adds its settings to configs.
func AddBrokerConfig(flags *pflag.FlagSet, configs *evidence.BrokerConfigs) {
	flags.Var((*brokerConfigValue)(configs), "broker-config", brokerConfigHelp)
}

// brokerConfigValue is a repeatable flag that takes a broker setting.
type brokerConfigValue evidence.BrokerConfigs

// Set implements pflag.Value.
func (v *brokerConfigValue) Set(text string) error {
	one, err := evidence.ParseBrokerConfig(text)
	*v = brokerConfigValue(evidence.BrokerConfigs(*v).With(one))
	return err
}

// String implements pflag.Value.
func (v *brokerConfigValue) String() string {
	return strings.Join(evidence.BrokerConfigs(*v).Assignments(), ",")
}

// Type implements pflag.Value.
func (v *brokerConfigValue) Type() string { return "KEY=VALUE" }

// heapUsedValue is a repeatable flag that takes the measured heap of a broker.
type heapUsedValue evidence.HeapsUsed

// Set implements pflag.Value.
func (v *heapUsedValue) Set(text string) error {
	one, err := evidence.ParseHeapUsed(text)
	*v = heapUsedValue(evidence.HeapsUsed(*v).With(one))
	return err
}

// String implements pflag.Value.
func (v *heapUsedValue) String() string {
	return strings.Join(evidence.HeapsUsed(*v).Assignments(), ",")
}

// Type implements pflag.Value.
func (v *heapUsedValue) Type() string { return "BROKER=SIZE" }

// checkHeapsFit rejects a --heap-used that exceeds --heap.
func checkHeapsFit(g *evidence.Given) error {
	for _, id := range slices.Sorted(maps.Keys(g.HeapsUsed)) {
		if used := g.HeapsUsed[id]; g.HeapBytes > 0 && used > g.HeapBytes {
			return fmt.Errorf("--heap-used: broker %d cannot use %s of a --heap of %s", id,
				phrase.Bytes(float64(used)), phrase.Bytes(float64(g.HeapBytes)))
		}
	}
	return nil
}

// checkHeapsUsed rejects a --heap-used that the diagnosis of a scan would ignore.
func checkHeapsUsed(scan *evidence.Scan) error {
	for _, id := range slices.Sorted(maps.Keys(scan.Given.HeapsUsed)) {
		known := slices.ContainsFunc(scan.Brokers, func(b evidence.Broker) bool { return b.ID == id })
		if !known {
			return fmt.Errorf("--heap-used: the cluster lists no broker %d", id)
		}
	}
	return checkHeapsFit(&scan.Given)
}

// sizeValue is a flag that takes bytes, as -Xmx does.
type sizeValue int64

// Set implements pflag.Value.
func (v *sizeValue) Set(text string) error {
	n, err := phrase.ParseSize(text)
	*v = sizeValue(n)
	return err
}

// String implements pflag.Value.
func (v *sizeValue) String() string {
	if n := int64(*v); n > 0 && n%(1<<20) == 0 {
		return fmt.Sprintf("%dm", n>>20)
	}
	return fmt.Sprint(int64(*v))
}

// Type implements pflag.Value.
func (v *sizeValue) Type() string { return "size" }

// checkAnswer refuses what --output, --fail-on and --markdown do not allow. markdown: Markdown is to be printed.
func checkAnswer(format, failOn string, markdown bool) error {
	switch {
	case !slices.Contains(failOnLevels, failOn):
		return fmt.Errorf("--fail-on %q: allowed: %s", failOn, strings.Join(failOnLevels, ", "))
	case format != output.Text && format != output.JSON:
		return fmt.Errorf("--output %q: allowed: %s, %s", format, output.Text, output.JSON)
	case format == output.JSON && markdown:
		return errors.New("--markdown and --output json are mutually exclusive")
	}
	return nil
}

// completeAnswer lets shells complete what checkAnswer checks.
func completeAnswer(cmd *cobra.Command, env *cmdenv.Env) {
	env.CompleteChoice(cmd, "output", []string{output.Text, output.JSON})
	env.CompleteChoice(cmd, "fail-on", failOnLevels)
}

var failOnLevels = []string{"any", "inconclusive", "armed", "storm", "never"}

// failExit is the exit code of a level under --fail-on.
func failExit(failOn string, l diagnose.Level) int {
	silent := map[string][]diagnose.Level{
		"storm": {diagnose.Armed, diagnose.Inconclusive},
		"armed": {diagnose.Inconclusive},
		"never": {diagnose.Armed, diagnose.Inconclusive, diagnose.Storm},
	}
	if slices.Contains(silent[failOn], l) {
		return exit.OK
	}
	return l.Exit()
}

// coloured follows NO_COLOR, then whether standard output is a terminal.
func coloured(env *cmdenv.Env) bool {
	for _, kv := range env.Environ {
		if name, value, _ := strings.Cut(kv, "="); name == "NO_COLOR" && value != "" || kv == "TERM=dumb" {
			return false
		}
	}
	return output.OnTerminal(env.Stdout)
}

// asciiOnly reports whether the environment specifies a dumb terminal, or a locale without UTF-8.
func asciiOnly(env *cmdenv.Env) bool {
	vars := map[string]string{}
	for _, kv := range env.Environ {
		name, value, _ := strings.Cut(kv, "=")
		vars[name] = value
	}
	locale := strings.ToLower(cmp.Or(vars["LC_ALL"], vars["LC_CTYPE"], vars["LANG"]))
	return vars["TERM"] == "dumb" || locale != "" && !strings.Contains(locale, "utf")
}
