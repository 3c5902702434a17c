package cli

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

//go:generate go test . -run TestDocumentIsFresh|TestRecordedReportIsFresh -update

var updateDocument = flag.Bool("update", false, "write docs/reference/commands.md, and the report in the manual")

const (
	documentPath = "../../docs/reference/commands.md"
	anyCluster   = "any Kafka"
)

// commandGuides holds the columns of the table of contents that the command tree lacks. Each top-level command needs a
// row.
var commandGuides = map[string]struct{ worksOn, guide string }{
	"acl":                 {anyCluster, "[Users and ACLs](../operate/users-and-acls.md)"},
	"autopsy":             {"the files of a broker", "[Autopsy](../leaks/autopsy.md)"},
	"broker":              {anyCluster, "[Settings](../operate/settings.md)"},
	"broker-api-versions": {anyCluster, "[Kafka's scripts](kafka-scripts.md)"},
	"check":               {"Ottla's data directory", "[Backups](../operate/back-up.md)"},
	"cluster":             {"Ottla's shared store", "[Clusters](../cluster/overview.md)"},
	"console":             {anyCluster, "[Console](../use/console.md)"},
	"consume":             {anyCluster, "[Topics and records](../use/topics-and-records.md)"},
	"dump":                {"Ottla's data directory", "[File formats](../internals/formats/directory.md)"},
	"gate":                {"Ottla", "[Catch a leak in tests](../leaks/gate.md)"},
	"group":               {anyCluster, "[Groups](../use/groups.md), [Queues](../use/queues.md)"},
	"investigate":         {anyCluster, "[Find a leak](../leaks/find.md)"},
	"migrate":             {"Ottla", "[Move topics](../migrate/move.md)"},
	"produce":             {anyCluster, "[Topics and records](../use/topics-and-records.md)"},
	"producers":           {"Ottla", "[Leaks on Ottla](../leaks/on-ottla.md)"},
	"quota":               {anyCluster, "[Quotas](../operate/quotas.md)"},
	"ready":               {"Ottla on this machine", "[Health checks](health.md)"},
	"restore":             {"Ottla's data directory", "[Backups](../operate/back-up.md)"},
	"schema":              {"Ottla", "[Schema registry](../use/schema-registry.md)"},
	"serve":               {"", "[First application](../start/first-application.md), [Configuration](configuration.md)"},
	"storm":               {anyCluster, "[Storm](../leaks/storm.md)"},
	"topic":               {anyCluster, "[Topics and records](../use/topics-and-records.md)"},
	"txn":                 {anyCluster, "[Transactions](../use/transactions.md)"},
	"user":                {anyCluster, "[Users and ACLs](../operate/users-and-acls.md)"},
	"version":             {},
}

// In the constants below, ´ stands for a backtick, which a raw string cannot hold.

const documentIntro = `# Commands

<!-- Generated from the commands in internal/cli by "make docs". Do not edit. -->

This page lists the commands of ´ottla´. For the subcommands, flags and examples of one, run ´ottla COMMAND --help´.
Those that connect to a cluster take the same [connection settings](connection.md). ´ottla´ also accepts the
[command lines of Kafka's scripts](kafka-scripts.md), and ´ottla completion SHELL´ prints a completion script.

| Command | Purpose | Works on | Guide |
|---|---|---|---|
`

const documentExitCodes = `
## Exit codes

| Code | Meaning |
|---|---|
| %d | The command succeeded. |
| %d | The command failed, ´check´ found corruption, or ´migrate´ found a blocked topic or a stopped copy. |
| %d | The command line is wrong. |
| 3 | Only ´storm´: the broker stopped responding. |

´investigate´ and ´autopsy´ report their verdict in [their own exit codes](investigation.md#exit-codes), and exit
with %d if the command line is wrong. ´gate´ also has [its own](../leaks/gate.md#exit-codes).
`

// documentCommands returns the reference page of the commands. It is an overview: the details are in --help.
func documentCommands(t *testing.T, root *cobra.Command) string {
	var page strings.Builder
	page.WriteString(documentIntro)
	for _, cmd := range visibleCommands(root) {
		row, ok := commandGuides[cmd.Name()]
		if !ok {
			t.Errorf("%s has no row in commandGuides", cmd.CommandPath())
		}
		fmt.Fprintf(&page, "| ´%s´ | %s | %s | %s |\n", cmd.Name(), markdownText(cmd.Short), row.worksOn, row.guide)
	}
	fmt.Fprintf(&page, documentExitCodes, exitOK, exitFailed, exitUsage, exitUsage64)
	return strings.ReplaceAll(page.String(), "´", "`")
}

func visibleCommands(parent *cobra.Command) (visible []*cobra.Command) {
	for _, cmd := range parent.Commands() {
		if !cmd.Hidden {
			visible = append(visible, cmd)
		}
	}
	return visible
}

// helpMarkup matches a code span, a quoted command, a flag, or a character that Markdown would interpret.
var helpMarkup = regexp.MustCompile("`[^`]+`" + `|"ottla\s[^"]+"|\B--[a-z][a-z-]*|[*<\[\\]|\b_|_\b`)

// markdownText converts help to Markdown. Commands and flags become code, and all else remains literal text.
func markdownText(text string) string {
	return helpMarkup.ReplaceAllStringFunc(text, func(match string) string {
		if len(match) == 1 {
			return `\` + match
		}
		return "`" + strings.Trim(match, "`\"") + "`"
	})
}

func TestDocumentIsFresh(t *testing.T) {
	checkGenerated(t, documentPath, documentCommands(t, Commands()))
}

// checkGenerated fails if a file of the manual is stale. With -update, it rewrites the file first.
func checkGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *updateDocument {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is stale: run make docs", path)
	}
}

func TestMarkdownText(t *testing.T) {
	for in, want := range map[string]string{
		"mailer-*-* or a|b":            `mailer-\*-\* or a|b`,
		`\t, http[s] and __x_y`:        `\\t, http\[s] and \__x_y`,
		"see \"ottla group alter\"":    "see `ottla group alter`",
		"with --dry-run, as `ottla *`": "with `--dry-run`, as `ottla *`",
	} {
		if got := markdownText(in); got != want {
			t.Errorf("%q: got %q, want %q", in, got, want)
		}
	}
}
