package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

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

// printHelp is the help function of all commands. It prints cobra's usual layout, wrapped to helpColumns.
func printHelp(cmd *cobra.Command, _ []string) {
	fmt.Fprint(cmd.OutOrStdout(), wrapHelp(strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short))+"\n\n"+cmd.UsageString()))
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
