package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/cli/usage"
	"ottla/internal/investigate/report"
)

// helpColumns is the maximum width of a line of help.
const helpColumns = 100

var (
	// helpLabel matches the indentation of a line and, in a row of a list, the name before the description.
	helpLabel = regexp.MustCompile(`^(?: +\S.*? {2,}|\s*)`)
	// exampleWord matches a shell word, or a flag with its value. Examples are wrapped only between these.
	exampleWord = regexp.MustCompile(`(?:-\S+ [./]*\b)?(?:'[^']*'|"[^"]*"|\S)+`)
)

// tasks groups the top-level commands, in the order of the help. Cobra's own groups are always sorted by name.
var tasks = []struct {
	title    string
	commands []string
}{
	{"Start here", []string{"serve", "investigate"}},
	{"Work with topics and records", []string{"topic", "produce", "consume", "group", "txn", "schema", "console"}},
	{"Trace and prevent producer leaks", []string{"producers", "autopsy", "gate", "storm"}},
	{"Control access", []string{"user", "acl", "quota"}},
	{"Operate brokers", []string{"ready", "broker", "cluster", "broker-api-versions"}},
	{"Move, check and restore data", []string{"migrate", "check", "restore", "dump"}},
}

// printHelp is the help function of all commands. It prints cobra's usual layout, but with commands and flags in
// groups, and wrapped to helpColumns.
func printHelp(cmd *cobra.Command, _ []string) {
	var page helpPage
	page.WriteString(strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short)) + "\n")
	var forms string
	if cmd.Runnable() {
		forms = "  " + cmd.UseLine() + "\n"
	}
	if cmd.HasAvailableSubCommands() {
		forms += "  " + cmd.CommandPath() + " [command]"
	}
	page.section("Usage", forms)
	if len(cmd.Aliases) > 0 {
		page.section("Aliases", "  "+cmd.NameAndAliases())
	}
	page.section("Examples", cmd.Example)
	page.commands(cmd)
	if cmd.HasParent() { // The root has the flags of serve, which would push its commands off the screen.
		page.flags(cmd.LocalFlags())
		page.section("Global Flags", flagRows(cmd.InheritedFlags()))
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&page, "\nUse \"%s [command] --help\" for more information about a command.\n", cmd.CommandPath())
	}
	fmt.Fprint(cmd.OutOrStdout(), wrapHelp(page.String()))
}

// helpPage collects the sections of a command's help.
type helpPage struct{ strings.Builder }

// section adds a section, unless its body is empty.
func (p *helpPage) section(title, body string) {
	if body != "" {
		fmt.Fprintf(p, "\n%s:\n%s\n", title, strings.TrimRight(body, " \n"))
	}
}

// commands lists the subcommands of parent, and those of the root by task.
func (p *helpPage) commands(parent *cobra.Command) {
	unlisted := slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool {
		return !c.IsAvailableCommand() && c.Name() != "help"
	})
	if parent.HasParent() {
		p.section("Available Commands", commandRows(unlisted))
		return
	}
	for _, task := range tasks {
		var listed []*cobra.Command
		for _, name := range task.commands {
			i := slices.IndexFunc(unlisted, func(c *cobra.Command) bool { return c.Name() == name })
			listed = append(listed, unlisted[i])
			unlisted = slices.Delete(unlisted, i, i+1)
		}
		p.section(task.title, commandRows(listed))
	}
	p.section("Other commands", commandRows(unlisted))
}

// commandRows returns a row for each command. Two spaces end the name, so that wrapHelp finds the description.
func commandRows(commands []*cobra.Command) string {
	var rows strings.Builder
	for _, c := range commands {
		fmt.Fprintf(&rows, "  %-*s  %s\n", c.NamePadding(), c.Name(), c.Short)
	}
	return rows.String()
}

// flags lists flags in the groups of usage.GroupFlags. The groups are in the order of their first flags.
func (p *helpPage) flags(all *pflag.FlagSet) {
	var titles []string
	groups := map[string]*pflag.FlagSet{}
	all.VisitAll(func(f *pflag.Flag) {
		title := cmp.Or(usage.FlagGroup(f), "Flags")
		if groups[title] == nil {
			titles = append(titles, title)
			groups[title] = &pflag.FlagSet{} // It keeps the order in which flags are added.
		}
		groups[title].AddFlag(f)
	})
	for _, title := range titles {
		p.section(title, flagRows(groups[title]))
	}
}

// flagRows returns a row for each flag. pflag would add "[=true|false]" to each switch, and so narrow all descriptions.
func flagRows(flags *pflag.FlagSet) string {
	var shown pflag.FlagSet
	flags.VisitAll(func(f *pflag.Flag) {
		row := *f
		if f.Value.Type() == "bool" {
			row.Value = struct{ pflag.Value }{f.Value} // This hides the method by which pflag recognizes a switch.
		}
		shown.AddFlag(&row)
	})
	return shown.FlagUsages()
}

// wrapHelp wraps the lines of text that are wider than helpColumns.
func wrapHelp(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if report.Columns(line) > helpColumns {
			lines[i] = wrapHelpLine(line)
		}
	}
	return strings.Join(lines, "\n")
}

// wrapHelpLine wraps one line. The description of a flag or command continues in its own column. An example continues
// after a backslash, so that it can still be pasted into a shell.
func wrapHelpLine(line string) string {
	current := helpLabel.FindString(line)
	words := strings.Fields(line[len(current):])
	indent := strings.Repeat(" ", report.Columns(current))
	suffix := ""
	if strings.HasPrefix(line, "  ottla ") {
		current = "  "
		words = exampleWord.FindAllString(line, -1)
		indent = "      "
		suffix = ` \`
	}
	var out strings.Builder
	for i, word := range words {
		switch {
		// The first word stays on the first line, however long it is.
		case i == 0:
			current += word
		case report.Columns(current+" "+word+suffix) > helpColumns:
			out.WriteString(current + suffix + "\n")
			current = indent + word
		default:
			current += " " + word
		}
	}
	return out.String() + current
}
