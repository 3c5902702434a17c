package cli

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// habit is a flag of Kafka's own tools, kcat, rpk or kafkactl, and what says the same here.
type habit struct {
	flags string // its names, separated by blanks
	value string // a regular expression for the values that are meant; "": it takes none
	// here begins with a flag, or with an argument as the command's usage has it. Only commands that have that know the habit.
	// VALUE, TOPIC, GROUP, ID, FILE and USER stand for the value, or for the group of the regular expression.
	here string
}

const (
	anyValue  = `(?s).*`
	noMeaning = "--output text" // what a command does anyway
)

// habits are in the order in which they count: a later one overrides an earlier one, and flags of our own override all.
var habits = []habit{
	{"--bootstrap-server --bootstrap-servers --broker-list --brokers", anyValue, "--bootstrap VALUE"},
	{"--command-config --consumer.config --producer.config", anyValue, "--config VALUE"},
	{"--command-property --consumer-property --producer-property", `(?:security|sasl|ssl)\..*`, "--x VALUE"},
	{"--topic --entity-name -t", anyValue, "TOPIC"},
	{"--group", anyValue, "GROUP"},
	{"--files", anyValue, "FILE"},
	{"--entity-name --user", anyValue, "USER"},
	// topic and serve
	{"--config --topic-config --override -c", `(?:[a-z]+(?:\.[a-z0-9]+)+|preallocate) *=.*`, "--set VALUE"},
	{"--add-config", `[a-z]+(?:\.[a-z]+)+ *=[^,]*`, "--set VALUE"},
	{"--delete-config", anyValue, "--unset VALUE"},
	{"-r", anyValue, "--replication-factor VALUE"},
	{"--entity-type", `topics?`, noMeaning}, // there is no other
	{"--exclude-internal", "", "--internal=false"},
	{"--members --offsets --state --verbose", "", noMeaning}, // describe shows all of it
	// consume and produce
	{"--from-beginning", "", "--from start"},
	{"--offset -o", `beginning|earliest|oldest|start|end|latest|newest|-?\d+|@.+|s@\d+`, "--from VALUE"},
	{"--tail", `\d+`, "--from -VALUE"},
	{"--exit -e", "", "--follow=false"},
	{"--max-messages --num -c", anyValue, "--count VALUE"},
	{"--timeout-ms", `\d+`, "--idle-timeout VALUEms"},
	{"--timeout-ms", `\d+`, "--timeout VALUEms"},
	{"--consumer-property --command-property", anyValue, "--client-property VALUE"},
	{"--producer-property --command-property", `acks=(.*)`, "--acks VALUE"},
	{"--request-required-acks", anyValue, "--acks VALUE"},
	{"--compression-codec -z", `none|gzip|snappy|lz4|zstd`, "--compression VALUE"},
	{"--reader-property --formatter-property", anyValue, "--property VALUE"},
	{"-Z", "", "--null-text NULL"},
	{"-K", anyValue, "--key-separator VALUE"},
	// txn
	{"--transactional-id --transactionalId", anyValue, "ID"},
	{"--transactional-id-pattern", anyValue, "--pattern VALUE"},
	{"--duration-filter", `0+`, "--longer-than 1ms"}, // 0 would turn the filter off
	{"--duration-filter", `\d+`, "--longer-than VALUEms"},
	{"--duration-filter", `-\d+`, "--longer-than 0"},
	{"--max-transaction-timeout", `\d+`, "--longer-than VALUEm"},
}

// commandHabits are names of commands: Kafka's scripts without kafka- and .sh, kcat's modes, words of rpk and kafkactl.
var commandHabits = map[string]string{
	"topics": "topic", "get-offsets": "topic describe",
	"groups": "group", "consumer-groups": "group", "consumer-group": "group",
	"delete-records": "topic delete-records", "dump-log": "dump", "transactions": "txn", "transaction": "txn", "acls": "acl",
	"topic consume": "consume", "-C": "consume --kcat",
	"topic produce": "produce", "-P": "produce --kcat",
	"-L": "topic list", "get": "list", "server-start": "serve",
}

// notHere says what to do in place of a flag that nothing here stands for.
var notHere = map[string]string{
	"--zookeeper": "brokers are asked, not ZooKeeper: --bootstrap HOST:PORT",
	"--key":       "keys are told with --key-separator: each line has its own",
	"--formatter": "--output json prints all that a record has",
	"--broker-id": "the partitions of all brokers are looked at; --topic limits that to one topic",
}

// translate puts a command line that was typed as for another tool into the words of this one. Others stay as they are.
func translate(root *cobra.Command, args []string) []string {
	if len(args) > 1 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) { // the last word is not complete
		last := len(args) - 1
		return slices.Concat(args[:1], translate(root, args[1:last]), args[last:])
	}
	args = translateCommand(root, args)
	cmd, rest := root, args
	var path []string // as typed: some aliases are arguments, too
	if len(args) > 0 && strings.HasPrefix(args[0], "-") {
		if found, others, err := root.Find(args); err == nil {
			cmd, rest = found, others
			for _, arg := range args {
				if len(others) > 0 && arg == others[0] {
					others = others[1:]
				} else {
					path = append(path, arg)
				}
			}
		}
	}
	for len(rest) > 0 {
		next := subcommand(cmd, rest[0])
		if next == nil {
			break
		}
		cmd, path, rest = next, append(path, rest[0]), rest[1:]
	}
	if cmd.HasSubCommands() && cmd != root { // Kafka's topic --list is topic list
		for i, arg := range rest {
			name := strings.TrimLeft(arg, "-")
			if next := subcommand(cmd, name); next != nil && name != arg && ownFlag(cmd, "--"+name) == nil {
				cmd, path, rest = next, append(path, name), slices.Concat(rest[:i], rest[i+1:])
				break
			}
		}
	}
	if cmd.HasSubCommands() && cmd != root && len(rest) > 0 && strings.HasPrefix(rest[0], "-") { // kafka-transactions.sh --bootstrap-server HOST list
		rest = translateFlags(cmd, rest)
		if next, others, err := cmd.Find(rest); err == nil && next != cmd {
			name := 0 // its place: the first word that others lack
			for name < len(others) && rest[name] == others[name] {
				name++
			}
			cmd, path, rest = next, append(path, rest[name]), others
		}
	}
	return append(path, translateFlags(cmd, rest)...)
}

func subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, c := range cmd.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return c
		}
	}
	return nil
}

// translateCommand finds the command that is meant by one of another tool, in either order: list topics is topic list.
func translateCommand(root *cobra.Command, args []string) []string {
	name := func(i int) string {
		word := strings.TrimSuffix(strings.TrimPrefix(args[i], "kafka-"), ".sh")
		if here, ok := commandHabits[word]; ok && !strings.HasPrefix(word, "-") {
			return here
		}
		return word
	}
	switch {
	case len(args) == 0:
		return args
	case strings.HasPrefix(args[0], "-"): // kcat's mode may stand anywhere
		for i, arg := range args {
			if here := commandHabits[arg]; here != "" && arg[0] == '-' {
				if cmd, _, err := root.Find(args); err != nil || cmd != root {
					break
				}
				return slices.Concat(strings.Fields(here), args[:i], args[i+1:])
			}
		}
		return args
	case len(args) > 1 && commandHabits[args[0]+" "+args[1]] != "":
		return append(strings.Fields(commandHabits[args[0]+" "+args[1]]), args[2:]...)
	case subcommand(root, args[0]) != nil:
		return args
	}
	if words := strings.Fields(name(0)); len(words) > 0 && subcommand(root, words[0]) != nil {
		return append(words, args[1:]...)
	}
	if len(args) > 1 {
		if cmd := subcommand(root, name(1)); cmd != nil && subcommand(cmd, name(0)) != nil {
			return append([]string{name(1), name(0)}, args[2:]...)
		}
	}
	return args
}

// translateFlags replaces flags that are habits.
func translateFlags(cmd *cobra.Command, args []string) []string {
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	meant := make([][]string, len(habits))
	var rest []string
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			rest = append(rest, args[i:]...)
			break
		}
		arg := doubleDash(cmd, args[i])
		name, value, attached := splitFlag(arg)
		if name == "" {
			if cmd.Name() == "serve" && strings.HasSuffix(arg, ".properties") { // kafka-server-start server.properties
				rest = append(rest, "--config")
			}
			rest = append(rest, arg)
			continue
		}
		if !attached && i+1 < len(args) {
			value = args[i+1]
		}
		own := ownFlag(cmd, name)
		if row, words, takesValue := habitOf(cmd, name, value, attached || i+1 < len(args)); row >= 0 && (own == nil || takesValue && !cmd.Hidden && habits[row].value != anyValue && habits[row].here != noMeaning) {
			if attached && !takesValue && name[1] == '-' { // --from-beginning=false must not mean --from-beginning
				rest = append(rest, arg)
				continue
			}
			meant[row] = append(meant[row], words...)
			if attached && !takesValue && strings.Trim(value, "qu") != "" { // -eZ is -e -Z; kcat's -q and -u change no record
				args = slices.Concat(args[:i+1], []string{"-" + strings.Trim(value, "qu")}, args[i+1:])
			}
			if takesValue && !attached {
				i++
			}
			continue
		}
		rest = append(rest, arg)
		if own != nil && own.NoOptDefVal == "" && !attached && i+1 < len(args) {
			i++
			rest = append(rest, args[i])
		}
	}
	return append(slices.Concat(meant...), rest...)
}

// doubleDash makes --topic of -topic, as Java's tools take both.
func doubleDash(cmd *cobra.Command, arg string) string {
	name, _, _ := strings.Cut(arg, "=")
	if len(name) < 3 || name[0] != '-' || name[1] == '-' {
		return arg
	}
	if long := "-" + name; ownFlag(cmd, long) != nil || slices.Contains(habitNames(cmd), long) {
		return "-" + arg
	}
	return arg
}

// splitFlag takes --name=value and -nvalue apart. name is empty if arg is no flag.
func splitFlag(arg string) (name, value string, attached bool) {
	switch {
	case strings.HasPrefix(arg, "--"):
		return strings.Cut(arg, "=")
	case len(arg) > 2 && arg[0] == '-':
		return arg[:2], strings.TrimPrefix(arg[2:], "="), true
	case len(arg) == 2 && arg[0] == '-':
		return arg, "", false
	}
	return "", "", false
}

// ownFlag finds a flag that the command has itself, by --name or -n.
func ownFlag(cmd *cobra.Command, name string) *pflag.Flag {
	cmd.InheritedFlags() // makes Flags complete
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return cmd.Flags().Lookup(long)
	}
	return cmd.Flags().ShorthandLookup(name[1:])
}

// habitOf finds the row of habits for a flag and its value, and what stands for them; -1: there is none.
func habitOf(cmd *cobra.Command, name, value string, hasValue bool) (row int, words []string, takesValue bool) {
	for i, h := range habits {
		if !slices.Contains(strings.Fields(h.flags), name) || !h.fits(cmd) {
			continue
		}
		if h.value == "" {
			return i, strings.Fields(h.here), false
		}
		m := regexp.MustCompile(`^(?:` + h.value + `)$`).FindStringSubmatch(value)
		if !hasValue || m == nil {
			continue
		}
		found := m[len(m)-1]
		topic := strings.ReplaceAll(found, `\`, "") // kafka-topics.sh takes a regular expression, in which the dots of a name are escaped
		r := strings.NewReplacer("VALUE", found, "TOPIC", topic, "GROUP", found, "ID", found, "FILE", found, "USER", found)
		for _, word := range strings.Fields(h.here) {
			words = append(words, r.Replace(word))
		}
		return i, words, true
	}
	return -1, nil, false
}

// fits says whether a command has what a habit stands for.
func (h *habit) fits(cmd *cobra.Command) bool {
	word, _, _ := strings.Cut(h.here, " ")
	if word, _, _ = strings.Cut(word, "="); strings.HasPrefix(word, "--") {
		return ownFlag(cmd, word) != nil
	}
	return strings.Contains(cmd.Use, " "+word) || strings.Contains(cmd.Use, " ["+word)
}

// habitNames are the long flags that a command takes beside its own.
func habitNames(cmd *cobra.Command) (out []string) {
	for _, h := range habits {
		for _, name := range strings.Fields(h.flags) {
			if strings.HasPrefix(name, "--") && h.fits(cmd) {
				out = append(out, name)
			}
		}
	}
	return out
}
