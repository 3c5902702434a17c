package cli

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
)

// The defaults of Kafka's console scripts differ from those of consume and produce. Each script is therefore a separate
// hidden command, which applies the script's defaults and rules and then runs the shared code.

// consumerScript holds the options of kafka-console-consumer.sh that are not plain aliases for flags of consume.
type consumerScript struct {
	fromBeginning bool
	offset        string
	maxMessages   int64
}

func newConsoleConsumer(env *Env) *cobra.Command {
	f := &consumeFlags{script: true}
	s := &consumerScript{}
	cmd := f.command(env)
	cmd.Use = "console-consumer TOPIC"
	cmd.Hidden = true
	cmd.Long = `Print records as kafka-console-consumer.sh does: start at the end of the topic unless
--from-beginning or --offset is given, and wait for more until --max-messages or --timeout-ms is
reached.`
	cmd.Example = "  ottla kafka-console-consumer.sh --topic greetings --from-beginning --timeout-ms 5000"
	p := cmd.Flags()
	p.BoolVar(&s.fromBeginning, "from-beginning", false, "start at the first record")
	p.StringVar(&s.offset, "offset", "latest", "where to start in --partition: earliest, latest or an offset")
	p.Int64Var(&s.maxMessages, "max-messages", -1, "stop after this number of records; -1: no limit")
	p.Func("timeout-ms", "stop when no record has arrived for this many `milliseconds`", func(ms string) error {
		return p.Set("idle-timeout", ms+"ms")
	})
	for name, value := range map[string]string{"from": "end", "follow": "true"} {
		p.Lookup(name).DefValue = value
	}
	f.from = "end"
	f.follow = true
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := s.apply(f); err != nil {
			return exit.Usage(err)
		}
		// With such a --max-messages, Kafka's script exits without printing any record.
		if s.maxMessages == 0 || s.maxMessages < -1 {
			return nil
		}
		return run(cmd, args)
	}
	return cmd
}

var scriptOffset = regexp.MustCompile(`^(?i:earliest|latest|\d+)$`)

func (s *consumerScript) apply(f *consumeFlags) error {
	hasOffset := f.Given("offset")
	switch {
	case hasOffset && len(f.partitions) == 0:
		return errors.New("--offset needs --partition")
	case hasOffset && s.fromBeginning:
		return errors.New("specify only one of --offset and --from-beginning")
	case !scriptOffset.MatchString(s.offset):
		return fmt.Errorf("--offset %q: allowed: earliest, latest, 0 and above", s.offset)
	}
	// Ottla's own flag takes precedence over those of the script.
	if !f.Given("from") {
		if hasOffset {
			f.from = strings.ToLower(s.offset)
		} else if s.fromBeginning {
			f.from = "start"
		}
	}
	f.fromBeginning = s.fromBeginning
	if !f.Given("count") {
		f.count = max(s.maxMessages, 0)
	}
	return f.rejectInFile("pass it with --consumer-property, if that flag supports it",
		"group.id", "auto.offset.reset", "isolation.level", "enable.auto.commit", "interceptor.classes")
}

// applyClientProperties applies the settings of a Java consumer that decide which records it reads.
func (f *consumeFlags) applyClientProperties() error {
	group := f.group
	reset := ""
	isolation := f.isolation
	err := setProperties(f.clientProperties, map[string]any{
		"group.id": &group, "auto.offset.reset": &reset, "isolation.level": &isolation,
	})
	switch {
	case err != nil:
		return err
	case f.script && f.group != "" && f.group != group:
		return fmt.Errorf("specify only one of --group %s and group.id=%s", phrase.Typed(f.group), phrase.Typed(group))
	case reset != "" && reset != "earliest" && reset != "latest":
		return fmt.Errorf("auto.offset.reset=%s: allowed: earliest, latest", phrase.Typed(reset))
	case reset == "latest" && f.fromBeginning:
		return errors.New("specify only one of --from-beginning and auto.offset.reset=latest")
	case reset != "" && !f.Given("from") && (!f.script || len(f.partitions) == 0):
		// Given a partition, Kafka's script seeks explicitly and ignores auto.offset.reset.
		f.from = reset
	}
	if f.group == "" {
		f.group = group
	}
	if !f.Given("isolation-level") {
		f.isolation = isolation
	}
	return nil
}

func newConsoleProducer(env *Env) *cobra.Command {
	f := &produceFlags{script: true}
	cmd := f.command(env)
	cmd.Use = "console-producer TOPIC"
	cmd.Hidden = true
	cmd.Long = `Write lines of stdin as records, as kafka-console-producer.sh does. A line ends with LF, CR or CR LF, and must be UTF-8.`
	cmd.Example = "  ottla kafka-console-producer.sh --topic greetings --property parse.key=true --property key.separator=:"
	cmd.PreRunE = func(*cobra.Command, []string) error {
		err := f.rejectInFile("remove it",
			"transactional.id", "partitioner.class", "partitioner.ignore.keys", "interceptor.classes")
		if err != nil {
			return exit.Usage(err)
		}
		return nil
	}
	return cmd
}

// rejectInFile fails if the --config file sets one of the keys, which Kafka's script would apply but ottla ignores.
func (f *clientFlags) rejectInFile(advice string, keys ...string) error {
	if f.Config == "" {
		return nil
	}
	settings, err := f.Settings(f.Env.Environ)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if slices.Contains(settings.Ignored, key) {
			return fmt.Errorf("%s sets %s, but only connection settings are read from this file: %s", f.Config, key, advice)
		}
	}
	return nil
}

// setProperties stores each KEY=VALUE in its target, a *bool or a *string. Kafka's scripts ignore unknown properties,
// and read an invalid boolean as false. Here both are errors.
func setProperties(properties []string, targets map[string]any) error {
	for _, property := range properties {
		key, value, _ := strings.Cut(property, "=")
		switch target := targets[key].(type) {
		case *string:
			*target = value
		case *bool:
			word := strings.ToLower(strings.TrimSpace(value))
			*target = word == "true"
			if !*target && word != "false" {
				return fmt.Errorf("property %q: want true or false", property)
			}
		default:
			return fmt.Errorf("property %q is not supported; supported properties: %s",
				key, strings.Join(slices.Sorted(maps.Keys(targets)), ", "))
		}
	}
	return nil
}

func hasProperty(properties []string, key string) bool {
	return slices.ContainsFunc(properties, func(p string) bool { return strings.HasPrefix(p+"=", key+"=") })
}
