package scripts

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagAlias maps a flag of Kafka's scripts, kcat, rpk or kafkactl to its Ottla equivalent.
type flagAlias struct {
	flags string // the other tool's flag names, separated by spaces
	value string // regular expression for the accepted values; empty if the flag takes no value
	// replacement starts with an Ottla flag, or with an argument name from a usage line. The alias applies only to
	// commands that have this flag or argument. VALUE, TOPIC, GROUP, ID, FILE and USER expand to the flag's value, or
	// to the regular expression's capture group if it has one.
	replacement string
}

const (
	anyValue = `(?s).*`
	noOp     = "--output text" // replaces flags that are ignored; text output is the default anyway
)

// flagAliases is in increasing order of precedence. Ottla's own flags override all aliases.
var flagAliases = []flagAlias{
	{"--bootstrap-server --bootstrap-servers --broker-list --brokers", anyValue, "--bootstrap VALUE"},
	{"--command-config --consumer.config --producer.config", anyValue, "--config VALUE"},
	{"--command-property --consumer-property --producer-property", `(?:security|sasl|ssl)\..*`, "--x VALUE"},
	{"--topic --entity-name -t", anyValue, "TOPIC"},
	{"--group", anyValue, "GROUP"},
	{"--files", anyValue, "FILE"},
	{"--entity-name --user", anyValue, "USER"},
	// Aliases for the topic and serve commands.
	{"--config --topic-config --override -c", `(?:[a-z]+(?:\.[a-z0-9]+)+|preallocate) *=.*`, "--set VALUE"},
	{"--add-config", `[a-z]+(?:\.[a-z]+)+ *=[^,]*`, "--set VALUE"},
	{"--delete-config", anyValue, "--unset VALUE"},
	{"-r", anyValue, "--replication-factor VALUE"},
	{"--entity-type", `topics?`, noOp}, // ignored, because a topic command already implies it
	{"--exclude-internal", "", "--internal=false"},
	{"--members --offsets --state --verbose", "", noOp}, // describe always shows these details
	{"--input-topic", anyValue, "--topic VALUE"},
	// Aliases for the consume and produce commands.
	{"--from-beginning", "", "--from start"},
	{"--offset -o", `beginning|earliest|oldest|start|end|latest|newest|-?\d+|@.+|s@\d+`, "--from VALUE"},
	{"--tail", `\d+`, "--from -VALUE"},
	{"--exit -e", "", "--follow=false"},
	{"--max-messages --num -c", anyValue, "--count VALUE"},
	{"--timeout-ms", `\d+`, "--timeout VALUEms"},
	{"--consumer-property --command-property", anyValue, "--client-property VALUE"},
	{"--producer-property --command-property", `acks=(.*)`, "--acks VALUE"},
	{"--request-required-acks", anyValue, "--acks VALUE"},
	{"--compression-codec -z", `none|gzip|snappy|lz4|zstd`, "--compression VALUE"},
	{"--reader-property --formatter-property", anyValue, "--property VALUE"},
	{"-Z", "", "--null-text NULL"},
	{"-K", anyValue, "--key-separator VALUE"},
	// Aliases for the txn commands.
	{"--transactional-id --transactionalId", anyValue, "ID"},
	{"--transactional-id-pattern", anyValue, "--pattern VALUE"},
	{"--duration-filter", `0+`, "--longer-than 1ms"}, // 0 would turn the filter off
	{"--duration-filter", `\d+`, "--longer-than VALUEms"},
	{"--duration-filter", `-\d+`, "--longer-than 0"},
	{"--max-transaction-timeout", `\d+`, "--longer-than VALUEm"},
}

// commandAliases maps the command names of other tools to Ottla's. It covers Kafka's scripts (without "kafka-" and
// ".sh"), kcat's modes, and the commands of rpk and kafkactl.
var commandAliases = map[string]string{
	"topics":          "topic",
	"get-offsets":     "topic describe",
	"brokers":         "broker",
	"users":           "user",
	"quotas":          "quota",
	"schemas":         "schema",
	"groups":          "group",
	"consumer-groups": "group",
	"consumer-group":  "group",
	"streams-groups":  "group",
	"delete-records":  "topic delete-records",
	"dump-log":        "dump",
	"transactions":    "txn",
	"transaction":     "txn",
	"acls":            "acl",
	"topic consume":   "consume",
	"-C":              "consume --kcat",
	"topic produce":   "produce",
	"-P":              "produce --kcat",
	"-L":              "topic list",
	"get":             "list",
	"server-start":    "serve",
}

// Unsupported maps scripts whose command lines are not accepted to the command that does their job.
var Unsupported = map[string]string{
	"kafka-share-groups": "ottla group", "kafka-console-share-consumer": "ottla consume TOPIC --share GROUP",
}

// UnsupportedFlags holds advice for flags of other tools that have no Ottla equivalent.
var UnsupportedFlags = map[string]string{
	"--zookeeper":            "ottla connects to brokers, not ZooKeeper; use --bootstrap HOST:PORT",
	"--bootstrap-controller": "ottla connects to brokers, not controllers; use --bootstrap-server HOST:PORT",
	"--key":                  "put a key on each input line, and use --key-separator",
	"--formatter":            "use --output json to print all fields of a record",
	"--broker-id":            "all brokers are scanned; use --topic to limit the scan",

	"--all-input-topics":           "list them with --input-topic; --all-topics would also reset the repartition topics",
	"--delete-internal-topic":      "delete it with `ottla topic delete`",
	"--delete-all-internal-topics": "delete them with `ottla topic delete`",
}

// Translate rewrites a command line from another tool's syntax to Ottla's. Native command lines keep their meaning.
func Translate(root *cobra.Command, args []string) []string {
	// In shell completion, the last word is still being typed.
	if len(args) > 1 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		last := len(args) - 1
		return slices.Concat(args[:1], Translate(root, args[1:last]), args[last:])
	}
	args = translateCommand(root, args)
	line := commandLine{cmd: root, rest: args}
	line.descendPastRootFlags()
	line.descendByNames()
	if line.needsSubcommand() {
		line.descendByActionFlag()
	}
	if line.needsSubcommand() && line.isAtFlag() {
		line.descendPastAliases()
	}
	return append(line.path, translateFlags(line.cmd, line.rest)...)
}

// commandLine is a command line that is being split into the names of its command and the other words.
type commandLine struct {
	cmd *cobra.Command // the deepest command found so far
	// path holds the command names as the user typed them. Aliases are kept, because some commands behave differently
	// depending on the alias.
	path []string
	rest []string
}

func (l *commandLine) needsSubcommand() bool { return l.cmd.HasSubCommands() && l.cmd.HasParent() }

func (l *commandLine) isAtFlag() bool { return len(l.rest) > 0 && strings.HasPrefix(l.rest[0], "-") }

// descendPastRootFlags finds the command of a line that starts with a flag.
func (l *commandLine) descendPastRootFlags() {
	if !l.isAtFlag() {
		return
	}
	args := l.rest
	found, others, err := l.cmd.Find(args)
	if err != nil {
		return // An unknown command is reported when the line is executed.
	}
	l.cmd = found
	l.rest = others
	// The names of the command are the words that Find removed.
	for _, arg := range args {
		if len(others) > 0 && arg == others[0] {
			others = others[1:]
		} else {
			l.path = append(l.path, arg)
		}
	}
}

// descendByNames consumes the leading words that are subcommands.
func (l *commandLine) descendByNames() {
	for len(l.rest) > 0 {
		next := Subcommand(l.cmd, l.rest[0])
		if next == nil {
			return
		}
		l.cmd = next
		l.path = append(l.path, l.rest[0])
		l.rest = l.rest[1:]
	}
}

// descendByActionFlag rewrites "topic --list" to "topic list".
func (l *commandLine) descendByActionFlag() {
	for i, arg := range l.rest {
		name := strings.TrimLeft(arg, "-")
		if next := Subcommand(l.cmd, name); next != nil && name != arg && OwnFlag(l.cmd, "--"+name) == nil {
			l.cmd = next
			l.path = append(l.path, name)
			l.rest = slices.Concat(l.rest[:i], l.rest[i+1:])
			return
		}
	}
}

// descendPastAliases finds a subcommand after flags, as in "kafka-transactions.sh --bootstrap-server HOST list".
func (l *commandLine) descendPastAliases() {
	l.rest = translateFlags(l.cmd, l.rest)
	next, others, err := l.cmd.Find(l.rest)
	if err != nil || next == l.cmd {
		return
	}
	name := 0 // index of the subcommand in rest, which is the word that Find removed
	for name < len(others) && l.rest[name] == others[name] {
		name++
	}
	l.cmd = next
	l.path = append(l.path, l.rest[name])
	l.rest = others
}

// Subcommand returns the subcommand of cmd that has this name or alias, or nil.
func Subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, c := range cmd.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return c
		}
	}
	return nil
}

// translateCommand rewrites another tool's command name to Ottla's. It accepts noun and verb in either order, so "list
// topics" becomes "topic list".
func translateCommand(root *cobra.Command, args []string) []string {
	name := func(i int) string {
		word := strings.TrimSuffix(strings.TrimPrefix(args[i], "kafka-"), ".sh")
		if replacement, ok := commandAliases[word]; ok && !strings.HasPrefix(word, "-") {
			return replacement
		}
		return word
	}
	switch {
	case len(args) == 0:
		return args
	case strings.HasPrefix(args[0], "-"): // kcat's mode flag may appear anywhere
		for i, arg := range args {
			if replacement := commandAliases[arg]; replacement != "" && arg[0] == '-' {
				if cmd, _, err := root.Find(args); err != nil || cmd != root {
					break
				}
				return slices.Concat(strings.Fields(replacement), args[:i], args[i+1:])
			}
		}
		return args
	case len(args) > 1 && commandAliases[args[0]+" "+args[1]] != "":
		return append(strings.Fields(commandAliases[args[0]+" "+args[1]]), args[2:]...)
	case Subcommand(root, args[0]) != nil:
		return args
	}
	if words := strings.Fields(name(0)); len(words) > 0 && Subcommand(root, words[0]) != nil {
		return append(words, args[1:]...)
	}
	if len(args) > 1 {
		if cmd := Subcommand(root, name(1)); cmd != nil && Subcommand(cmd, name(0)) != nil {
			return append([]string{name(1), name(0)}, args[2:]...)
		}
	}
	return args
}

// translateFlags replaces flag aliases with Ottla's flags and arguments.
func translateFlags(cmd *cobra.Command, args []string) []string {
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	expanded := make([][]string, len(flagAliases))
	var rest []string
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			rest = append(rest, args[i:]...)
			break
		}
		arg := doubleDash(cmd, args[i])
		name, value, attached := splitFlag(arg)
		if name == "" {
			// as in "kafka-server-start server.properties"
			if cmd.Name() == "serve" && strings.HasSuffix(arg, ".properties") {
				rest = append(rest, "--config")
			}
			rest = append(rest, arg)
			continue
		}
		if !attached && i+1 < len(args) {
			value = args[i+1]
		}
		own := OwnFlag(cmd, name)
		row, words, takesValue := findAlias(cmd, name, value, attached || i+1 < len(args))
		if row >= 0 && (own == nil || flagAliases[row].overridesOwnFlag(cmd)) {
			if attached && !takesValue && name[1] == '-' { // --from-beginning=false must not mean --from-beginning
				rest = append(rest, arg)
				continue
			}
			expanded[row] = append(expanded[row], words...)
			noteAlias(cmd, name, words)
			// Split combined flags such as -eZ. Drop kcat's -q and -u, which do not affect the records.
			if attached && !takesValue && strings.Trim(value, "qu") != "" {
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
	return append(slices.Concat(expanded...), rest...)
}

// noteAlias records on a flag that words set it in place of alias, so that an error can name what the user has typed.
func noteAlias(cmd *cobra.Command, alias string, words []string) {
	if len(words) == 0 || !strings.HasPrefix(words[0], "--") {
		return
	}
	name, _, _ := strings.Cut(words[0][2:], "=")
	if flag := cmd.Flag(name); flag != nil {
		if flag.Annotations == nil {
			flag.Annotations = map[string][]string{}
		}
		flag.Annotations[TypedAs] = []string{alias}
	}
}

// doubleDash rewrites -topic to --topic, because Kafka's Java tools accept both forms.
func doubleDash(cmd *cobra.Command, arg string) string {
	name, _, _ := strings.Cut(arg, "=")
	if len(name) < 3 || name[0] != '-' || name[1] == '-' {
		return arg
	}
	if long := "-" + name; OwnFlag(cmd, long) != nil || slices.Contains(AliasNames(cmd), long) {
		return "-" + arg
	}
	return arg
}

// splitFlag splits --name=value and -nvalue into name and value. name is empty if arg is not a flag.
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

// OwnFlag looks up a native flag of cmd by its --long or -short name.
func OwnFlag(cmd *cobra.Command, name string) *pflag.Flag {
	cmd.InheritedFlags() // merges the inherited flags into cmd.Flags()
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return cmd.Flags().Lookup(long)
	}
	return cmd.Flags().ShorthandLookup(name[1:])
}

// findAlias returns the index in flagAliases that matches a flag and its value, and the replacement words. The index is
// -1 if no alias matches.
func findAlias(cmd *cobra.Command, name, value string, hasValue bool) (row int, words []string, takesValue bool) {
	for i, a := range flagAliases {
		if !slices.Contains(strings.Fields(a.flags), name) || !a.appliesTo(cmd) {
			continue
		}
		if a.value == "" {
			return i, strings.Fields(a.replacement), false
		}
		m := regexp.MustCompile(`^(?:` + a.value + `)$`).FindStringSubmatch(value)
		if !hasValue || m == nil {
			continue
		}
		found := m[len(m)-1]
		// kafka-topics.sh takes a regular expression, so users escape the dots in topic names.
		topic := strings.ReplaceAll(found, `\`, "")
		r := strings.NewReplacer(
			"VALUE", found, "TOPIC", topic, "GROUP", found, "ID", found, "FILE", found, "USER", found)
		for _, word := range strings.Fields(a.replacement) {
			words = append(words, r.Replace(word))
		}
		return i, words, true
	}
	return -1, nil, false
}

// overridesOwnFlag reports whether the alias applies although cmd has a flag of the same name. Only the form of the
// value can tell the two apart, as in "-o beginning" and "-o json". Hidden commands imitate a script with their own
// flags.
func (a *flagAlias) overridesOwnFlag(cmd *cobra.Command) bool {
	restrictsValue := a.value != "" && a.value != anyValue
	return restrictsValue && a.replacement != noOp && !cmd.Hidden
}

// appliesTo reports whether cmd has the flag or argument that the alias expands to.
func (a *flagAlias) appliesTo(cmd *cobra.Command) bool {
	word, _, _ := strings.Cut(a.replacement, " ")
	word, _, _ = strings.Cut(word, "=")
	if strings.HasPrefix(word, "--") {
		return OwnFlag(cmd, word) != nil
	}
	return strings.Contains(cmd.Use, " "+word) || strings.Contains(cmd.Use, " ["+word)
}

// AliasNames returns the long flag aliases that cmd accepts.
func AliasNames(cmd *cobra.Command) (out []string) {
	for _, a := range flagAliases {
		for _, name := range strings.Fields(a.flags) {
			if strings.HasPrefix(name, "--") && a.appliesTo(cmd) {
				out = append(out, name)
			}
		}
	}
	return out
}

// TypedAs is the annotation of a flag that holds the alias by which the user has set it.
const TypedAs = "typed-as"
