package scripts

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
	"ottla/internal/client/query"
)

// Names of the Kafka admin scripts whose defaults differ from those of the equivalent ottla command.
const (
	Topics       = "topics"
	Offsets      = "get-offsets"
	Groups       = "consumer-groups"
	Streams      = "streams-groups"
	ACLs         = "acls"
	Transactions = "transactions"
)

// Script identifies the Kafka admin script that a command line starts with. Name is empty if the line
// starts with an Ottla command. Such a command keeps Ottla's defaults, even if it is given a script's flags.
type Script struct {
	Name  string   // script name without "kafka-" and ".sh"
	args  []string // arguments before translation
	Topic *string  // the value of --topic, before Translate removes its backslashes
}

// Of returns the script that a command line starts with, before its translation.
func Of(args []string) (s Script) {
	if len(args) == 0 {
		return s
	}
	s.args = args[1:]
	name, prefixed := strings.CutPrefix(strings.TrimSuffix(args[0], ".sh"), "kafka-")
	known := []string{Topics, Offsets, Groups, Streams, ACLs, Transactions}
	// Without "kafka-", only get-offsets selects the defaults of a script.
	if !slices.Contains(known, name) || (!prefixed && name != Offsets) {
		return s
	}
	s.Name = name
	for i, arg := range s.args {
		flag, value, attached := strings.Cut(arg, "=")
		if flag != "--topic" && flag != "-topic" {
			continue
		}
		if attached {
			s.Topic = &value
		} else if i+1 < len(s.args) {
			s.Topic = &s.args[i+1]
		}
	}
	return s
}

// IsForGroups reports whether the script manages consumer groups or streams groups.
func (s Script) IsForGroups() bool { return s.Name == Groups || s.Name == Streams }

// Selects reports whether the script lists a group, and includes it in --all-groups. Ottla's own commands select all.
func (s Script) Selects(g query.Group) bool {
	switch s.Name {
	case Groups:
		return g.OfConsumers()
	case Streams:
		return g.IsStreams()
	}
	return true
}

// Defaults are the flags that a script implies.
var Defaults = []struct{ Script, Command, Flag, Value string }{
	{Topics, "ottla topic list", "internal", "true"},
	{Offsets, "ottla topic describe", "time", "latest"},
	{Groups, "ottla group delete-offsets", "execute", "true"},
	{Streams, "ottla group delete-offsets", "execute", "true"},
	{Transactions, "ottla txn hanging", "longer-than", "15m"},
	{Transactions, "ottla txn abort", "execute", "true"},
}

// rewrittenValue is a pflag.Value that rewrites its text before parsing it.
type rewrittenValue struct {
	pflag.Value
	pattern     *regexp.Regexp
	replacement string
}

func (r rewrittenValue) Set(text string) error {
	return r.Value.Set(r.pattern.ReplaceAllString(text, r.replacement))
}

var (
	leadingZeros = regexp.MustCompile(`^([+-]?)0+(\d)`)
	bareNumber   = regexp.MustCompile(`^\d+$`)
)

// Apply makes the command that args selects use the script's default flag values, and parse numbers as the script does.
// args must be the result of Translate.
func (s Script) Apply(root *cobra.Command, args []string) error {
	cmd, _, _ := root.Find(args) // an unknown command is reported when it is executed
	// Reject --state for these commands. Translate drops the flag but not its value, which would be mistaken for
	// another group to delete or reset.
	if slices.Contains([]string{"delete", "delete-offsets", "reset-offsets"}, cmd.Name()) && s.count("state") > 0 {
		return exit.Usage(errors.New("--state requires --list or --describe"))
	}
	if s.Name == "" {
		return nil
	}
	validate := cmd.Args
	cmd.Args = func(cmd *cobra.Command, names []string) error {
		if err := s.check(cmd, names); err != nil {
			return exit.Usage(err)
		} else if validate == nil {
			return nil
		}
		return validate(cmd, names)
	}
	for _, d := range Defaults {
		if d.Script == s.Name && d.Command == cmd.CommandPath() {
			if err := cmd.Flags().Lookup(d.Flag).Value.Set(d.Value); err != nil {
				return err
			}
		}
	}
	cmd.InheritedFlags() // merges the inherited flags into cmd.Flags()
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if strings.HasPrefix(f.Value.Type(), "int") { // strip leading zeros, or pflag would read 010 as octal
			f.Value = rewrittenValue{f.Value, leadingZeros, "$1$2"}
		} else if f.Name == "timeout" && s.IsForGroups() {
			f.Value = rewrittenValue{f.Value, bareNumber, "${0}ms"}
		}
	})
	return nil
}

// count returns how often the command line has an option, with one dash or two.
func (s Script) count(option string) (n int) {
	for _, arg := range s.args {
		if flag, _, _ := strings.Cut(arg, "="); flag == "--"+option || flag == "-"+option {
			n++
		}
	}
	return n
}

// check returns an error if cmd would act on a flag or argument that Kafka's script ignores or rejects. names holds the
// positional arguments of cmd after translation.
func (s Script) check(cmd *cobra.Command, names []string) (err error) {
	// option is the script's flag whose values Translate has turned into the first elements of names.
	option := map[string]string{
		Topics: "topic", Offsets: "topic", Groups: "group", Streams: "group",
	}[s.Name]
	switch n := s.count(option); {
	case option == "topic" && n > 1:
		return fmt.Errorf("kafka-%s.sh takes only one --topic; run it once for each topic", s.Name)
	case option != "" && n > 0 && len(names) > n:
		return fmt.Errorf("kafka-%s.sh ignores the argument %s, because each option takes one value; remove it", s.Name, phrase.Typed(names[n]))
	case s.Name == Topics && s.count("delete-config") > 0:
		return errors.New("kafka-topics.sh ignores --delete-config; use kafka-configs.sh, or `ottla topic alter --unset`")
	case s.IsForGroups() && cmd.Name() != "describe" && s.count("offsets")+s.count("members") > 0:
		return errors.New("--offsets and --members require --describe")
	}
	// pflag uses the last value of a repeated option. The scripts use the first, or fail.
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if _, list := f.Value.(pflag.SliceValue); !list && f.NoOptDefVal == "" && s.count(f.Name) > 1 {
			err = fmt.Errorf("--%s is specified more than once", f.Name)
		}
	})
	return err
}

// TopicExpression returns --topic, which is a list of regular expressions, as a single one.
func (s Script) TopicExpression() string {
	if s.Topic == nil {
		return ".*"
	}
	return strings.Trim(strings.NewReplacer(",", "|", " ", "").Replace(*s.Topic), `"'`)
}

// TopicPattern matches the whole names that --topic selects.
func (s Script) TopicPattern() (*regexp.Regexp, error) {
	pattern, err := regexp.Compile(`^(?:` + s.TopicExpression() + `)$`)
	if err != nil {
		return nil, exit.Usagef("--topic: %w", err)
	}
	return pattern, nil
}
