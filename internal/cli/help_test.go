package cli

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"ottla/internal/cli/scripts"
	"ottla/internal/node/config"
)

// overlongLine matches a line that is too wide for the help, in a paragraph that is already wrapped in the source.
var overlongLine = regexp.MustCompile(`(?m)^\S.{100,}\n\S`)

// TestHelpWidth checks that the help of every command, even a hidden one, fits 100 columns without losing a word.
func TestHelpWidth(t *testing.T) {
	unwrap := func(text string) string {
		return strings.Join(strings.Fields(strings.ReplaceAll(text, " \\\n", " ")), " ")
	}
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		code, help, errs := client(nil, "", append(strings.Fields(path)[1:], "--help")...)
		if code != exitOK {
			t.Errorf("%s: exit code %d: %s", path, code, errs)
		}
		for line := range strings.SplitSeq(strings.ReplaceAll(help, "\t", "        "), "\n") {
			if n := utf8.RuneCountInString(line); n > 100 {
				t.Errorf("%s: line has %d columns: %s", path, n, line)
			}
		}
		if line := overlongLine.FindString(cmd.Long); line != "" {
			t.Errorf("%s: wrapping leaves a short line within a paragraph: %s", path, line)
		}
		got := unwrap(help)
		flags, name := strings.ReplaceAll(cmd.LocalFlags().FlagUsages(), "[=true|false]", ""), path
		switch path {
		case "ottla": // Its flags are those of serve, whose help it refers to.
			flags = `the flags of "ottla serve"`
		case "ottla keys":
			name = "ottla help keys"
		}
		for _, want := range append(strings.Split(flags, "\n"), name, cmd.Long, cmd.Example) {
			if !strings.Contains(got, unwrap(want)) {
				t.Errorf("%s: help lacks %q", path, want)
			}
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	root := Commands()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	walk(root)
}

func TestWrapHelp(t *testing.T) {
	long := strings.Repeat("x", 80)
	for _, c := range []struct{ name, in, want string }{
		{"exact fit", "LONG 1234567890123456789\n", "LONG 1234567890123456789\n"},
		{"prose", "LONG 12345678901234567890", "LONG\n12345678901234567890"},
		{"flag", "  -n, --count int   LONG more", "  -n, --count int   LONG\n                    more"},
		{"example", "  ottla LONG --config /etc/a", "  ottla LONG \\\n      --config /etc/a"},
		{"quoted word", "  ottla LONG 'two long words'", "  ottla LONG \\\n      'two long words'"},
	} {
		if got := strings.ReplaceAll(wrapHelp(strings.ReplaceAll(c.in, "LONG", long)), long, "LONG"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// helpOf returns what a command line prints, which must succeed.
func helpOf(t *testing.T, line string) string {
	t.Helper()
	code, help, errs := client(nil, "", strings.Fields(line)...)
	if code != exitOK {
		t.Fatalf("%s: exit code %d: %s", line, code, errs)
	}
	return help
}

// rowNames returns the first word of each row of a help's list.
func rowNames(list string) (names []string) {
	for _, row := range regexp.MustCompile(`(?m)^  (\S+)  `).FindAllStringSubmatch(list, -1) {
		names = append(names, row[1])
	}
	return names
}

func TestRootHelpGroupsCommands(t *testing.T) {
	help := helpOf(t, "--help")
	names := rowNames(help)
	if !slices.Equal(names[:2], []string{"serve", "investigate"}) {
		t.Errorf("the commands are %v, want serve and investigate first", names)
	}
	for _, cmd := range Commands().Commands() {
		if listed := slices.Contains(names, cmd.Name()); listed == cmd.Hidden {
			t.Errorf("%s: listed is %v, and hidden is %v", cmd.Name(), listed, cmd.Hidden)
		}
	}
	_, other, _ := strings.Cut(help, "Other commands:")
	if got := rowNames(other); !slices.Equal(got, []string{"completion", "help", "version"}) {
		t.Errorf("the commands without a task are %v; add a new command to tasks", got)
	}
}

func TestKeysHaveAHelpTopic(t *testing.T) {
	serve, keys := helpOf(t, "serve --help"), helpOf(t, "help keys")
	if !strings.Contains(serve, "ottla help keys") || strings.Contains(serve, "node.id") {
		t.Errorf("the help of serve must name the topic, and not list the keys:\n%s", serve)
	}
	for _, key := range config.Keys() {
		if !strings.Contains(keys, "\n  "+key.Name) {
			t.Errorf("the topic lacks %s", key.Name)
		}
	}
}

func TestInvestigateHelpGroupsFlags(t *testing.T) {
	help := helpOf(t, "investigate --help")
	if !strings.Contains(help, "\nSave and compare scans:\n      --record ") {
		t.Errorf("--record is not the first flag of its group:\n%s", help)
	}
	_, rest, _ := strings.Cut(help, "\nFlags:\n")
	if rest, _, _ = strings.Cut(rest, "\n\n"); rest != "  -h, --help   help for investigate" {
		t.Errorf("want only --help outside the groups, got:\n%s", rest)
	}
}

// shellWord matches a word of a shell command, with its quotes.
var shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)

// exampleArgs returns the arguments of ottla in a line of an example, and whether the line runs ottla.
func exampleArgs(line string) (args []string, found bool) {
	for _, word := range shellWord.FindAllString(line, -1) {
		switch {
		case !found:
			found = word == "ottla"
		case slices.Contains([]string{"|", "<", ">", "&", "&&", "#"}, word):
			return args, true
		default:
			args = append(args, strings.NewReplacer(`'`, "", `"`, "").Replace(word))
		}
	}
	return args, found
}

// parseExample checks a command line without running it, and returns the path of its command.
func parseExample(args []string) (string, error) {
	root := newRoot(&Env{Args: args})
	cmd, rest, err := root.Find(scripts.Translate(root, args))
	if err != nil {
		return "", err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return "", err
	}
	return cmd.CommandPath(), errors.Join(cmd.ValidateArgs(cmd.Flags().Args()), cmd.ValidateRequiredFlags())
}

// TestExamples checks that every visible command has an example of itself, and that all examples parse.
func TestExamples(t *testing.T) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		shown := false
		for line := range strings.SplitSeq(strings.ReplaceAll(cmd.Example, "\\\n", ""), "\n") {
			args, found := exampleArgs(line)
			if !found {
				continue
			}
			path, err := parseExample(args)
			if err != nil {
				t.Errorf("%s: %v", line, err)
			}
			shown = shown || path == cmd.CommandPath() || !cmd.HasParent()
		}
		// A command that only groups others has no flags but those that its subcommands inherit.
		onlyGroups := cmd.HasSubCommands() && !cmd.LocalNonPersistentFlags().HasAvailableFlags()
		if !shown && !cmd.Hidden && !onlyGroups {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(Commands())
}
