package migratecmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/protocol/migrate"
)

// Limits of the text form. The JSON form is complete.
const (
	topicRowsShown = 40 // rows of the table
	linesShown     = 20 // lines of a section
	namesShown     = 5  // names in a line
)

const unknownCell = "unknown"

// report prints a response, and returns exit.ErrFailed if it has an error, a blocked topic or a stopped copy.
func (m *migration) report(cmd *cobra.Command, r *migrate.Response) error {
	if r.Topics == nil {
		r.Topics = []migrate.Topic{}
	}
	p := migrationReport{m, r, cmd.OutOrStdout()}
	var err error
	if m.Output == output.JSON {
		err = output.PrintJSON(p.out, r)
	} else {
		err = p.printDetails()
	}
	if err != nil {
		return err
	}
	if r.Error != "" {
		// Run would add advice that names the flags of the target.
		if m.Output == output.Text && m.Env.Out.Writes.Load() > 0 {
			fmt.Fprintln(m.Env.Stderr)
		}
		prefix := "ottla: "
		for _, line := range bounded(strings.Split(withSourceAdvice(r.Error), "\n")) {
			output.PrintLine(m.Env.Stderr, "%s%s", prefix, line)
			prefix = "  "
		}
	}
	if m.Output == output.Text {
		p.printNextStep()
	}
	if r.Error != "" || len(p.inState(migrate.Blocked, migrate.Stopped)) > 0 {
		return exit.ErrFailed
	}
	return nil
}

func withSourceAdvice(text string) string {
	if a := connect.Advice(errors.New(text)); a != "" && !strings.Contains(text, "--from-config") {
		return text + "\n" + sourceWords.Replace(a)
	}
	if strings.Contains(text, "is SASL missing?") {
		return text + "\nFor example, " + sourceWords.Replace(usage.HowToLogIn)
	}
	return text
}

// migrationReport prints a response as text. Any string in it may come from the source.
type migrationReport struct {
	*migration
	*migrate.Response
	out io.Writer
}

func (p migrationReport) inState(states ...migrate.State) (names []string) {
	for _, t := range p.Topics {
		if slices.Contains(states, t.State) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (p migrationReport) printDetails() error {
	var topics []migrate.Topic
	if p.operation != migrate.Forget {
		topics = migrate.ByUrgency(p.Topics)
	}
	if err := p.printTable(topics); err != nil {
		return err
	}
	var problems []migrate.Item
	for _, t := range topics {
		if t.Problem != "" {
			problems = append(problems, migrate.Item{Kind: "topic", Name: t.Name, Reason: t.Problem})
		}
	}
	p.section("Problems:", itemLines(problems))
	copied := "Also copied:"
	skipped := "Not copied:"
	if p.operation == migrate.Check || p.dryRun {
		copied = "Would also be copied:"
		skipped = "Would not be copied:"
	}
	p.section(copied, itemLines(p.Copied))
	// printDifferences lists these items, so they are not repeated here.
	isDifference := func(item migrate.Item) bool {
		return slices.ContainsFunc(p.Differences, func(d migrate.Difference) bool {
			return d.Name == item.Name && d.Reason == item.Reason
		})
	}
	p.section(skipped, itemLines(slices.DeleteFunc(slices.Clone(p.Skipped), isDifference)))
	var incomplete, complete []string
	for _, t := range p.Together {
		line := fmt.Sprintf("%s (read by %s)", someNames(t.Topics), someNames(t.Groups))
		if len(t.Missing) > 0 {
			incomplete = append(incomplete, line+"; not selected: "+someNames(t.Missing))
		} else {
			complete = append(complete, line)
		}
	}
	// Incomplete sets come first, because a section is truncated.
	p.section("Topics that must move together:", append(incomplete, complete...))
	p.section("Credentials for the source:", expiryLines(p.Topics, time.Now()))
	p.printDifferences()
	p.printStandbys()
	p.printCloseCommands()
	return nil
}

// printDifferences prints a section for each severity. The warnings of the response repeat some of the differences.
func (p migrationReport) printDifferences() {
	lines := func(keep func(migrate.Difference) bool) []string {
		kept := slices.DeleteFunc(slices.Clone(p.Differences), func(d migrate.Difference) bool { return !keep(d) })
		return migrate.LinesByKind(kept, someNames)
	}
	of := func(s migrate.Severity) []string {
		return lines(func(d migrate.Difference) bool { return d.Severity == s })
	}
	if p.operation == migrate.Resume {
		p.section("Differences that resume refuses, unless --accept names their kind:", lines(migrate.Difference.Blocks))
	} else if p.operation != migrate.Finish || p.Error == "" { // That error lists them.
		p.section("Differences that finish refuses, unless --accept names their kind:", lines(migrate.Difference.Blocks))
	}
	p.section("Accepted differences:", lines(func(d migrate.Difference) bool { return d.Accepted }))
	p.section("Differences that finish waits for, or removes:", of(migrate.Pending))
	warnings := slices.DeleteFunc(slices.Clone(p.Warnings), p.isShownElsewhere)
	p.section("Warnings:", append(of(migrate.Warning), warnings...))
	p.section("Notes:", of(migrate.Note))
}

// isShownElsewhere reports whether a warning only repeats an omission or a difference.
func (p migrationReport) isShownElsewhere(warning string) bool {
	hasSameReason := func(d migrate.Difference) bool { return strings.HasSuffix(warning, d.Reason) }
	return p.isOmission(warning) || slices.ContainsFunc(p.Differences, hasSameReason)
}

func (p migrationReport) printTable(topics []migrate.Topic) error {
	if len(topics) == 0 {
		return nil
	}
	heading, cells := p.columns()
	var rows [][]string
	for _, t := range topics[:min(len(topics), topicRowsShown)] {
		state := string(t.State)
		if t.Forced && t.State == migrate.Finished {
			state += " (forced)"
		}
		partitions := unknownCell
		if t.Partitions > 0 {
			partitions = fmt.Sprint(t.Partitions)
		}
		rows = append(rows, append([]string{t.Name, state, partitions}, cells(t)...))
	}
	err := output.PrintTable(p.out, append([]string{"TOPIC", "STATE", "PARTITIONS"}, heading...), rows)
	if n := len(topics) - len(rows); n > 0 {
		output.PrintLine(p.out, "%s", omitted(n))
	}
	return err
}

// columns returns the part of the table that depends on the operation.
func (p migrationReport) columns() (heading []string, cells func(migrate.Topic) []string) {
	switch {
	case p.operation == migrate.Check:
		return []string{"OFFSETS", "SIZE"}, func(t migrate.Topic) []string {
			return []string{formatKnown(t.Offsets, phrase.Exact), formatKnown(t.SourceBytes, phrase.Bytes)}
		}
	case p.operation == migrate.Start, p.operation == migrate.Resume:
		return nil, func(migrate.Topic) []string { return nil }
	case p.operation != migrate.Status && p.Error == "" && !p.dryRun:
		return []string{"LAST KNOWN LAG", "AS OF (UTC)", "ABORTED TRANSACTIONS"}, func(t migrate.Topic) []string {
			contact := unknownCell
			if !t.Contact.IsZero() {
				contact = strings.TrimSuffix(phrase.ClockSeconds(t.Contact), " UTC")
			}
			return []string{formatKnown(t.Lag, phrase.Exact), contact, fmt.Sprint(t.AbortedTransactions)}
		}
	}
	heading = []string{"LAG", "RATE", "TIME LEFT", "SOURCE"}
	if len(p.inState(migrate.Finished)) > 0 {
		heading = append(heading, "ONLY ON SOURCE")
	}
	return heading, func(t migrate.Topic) []string {
		rate := "-"
		left := "-"
		written := "-"
		switch t.State {
		case migrate.Copying:
			rate = phrase.Bytes(t.BytesPerSecond) + "/s"
			left = formatKnown(t.SecondsLeft, timeLeft)
		case migrate.Finished:
			if !t.Backup {
				written = formatKnown(t.WrittenToSource, phrase.Exact)
			}
		}
		source := strings.Join(t.Source[:min(len(t.Source), 1)], "")
		// The last cell is dropped if the table lacks its column.
		return []string{formatKnown(t.Lag, phrase.Exact), rate, left, source, written}[:len(heading)]
	}
}

func formatKnown[N int64 | float64](n *N, format func(float64) string) string {
	if n == nil {
		return unknownCell
	}
	return format(float64(*n))
}

func timeLeft(seconds float64) string {
	if seconds == 0 {
		return "caught up"
	}
	return phrase.Span(max(seconds, 1))
}

func (p migrationReport) section(title string, lines []string) {
	if len(lines) == 0 {
		return
	}
	p.paragraph("%s", title)
	for _, line := range bounded(lines) {
		output.PrintLine(p.out, "  %s", line)
	}
}

// paragraph prints a line, after an empty one unless it is the first.
func (p migrationReport) paragraph(format string, args ...any) {
	if p.Env.Out.Writes.Load() > 0 {
		fmt.Fprintln(p.out)
	}
	output.PrintLine(p.out, format, args...)
}

func omitted(n int) string { return fmt.Sprintf("... and %d more; -o json lists all", n) }

func bounded(lines []string) []string {
	if len(lines) <= linesShown {
		return lines
	}
	return append(lines[:linesShown:linesShown], omitted(len(lines)-linesShown))
}

func someNames(names []string) string {
	var shown []string
	for _, name := range names[:min(len(names), namesShown)] {
		shown = append(shown, phrase.Typed(name))
	}
	if n := len(names) - len(shown); n > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), n)
	}
	return strings.Join(shown, ", ")
}

// itemLines returns one line for all items of the same kind and reason. Each setting has its own line, which lists
// its topics.
func itemLines(items []migrate.Item) (lines []string) {
	var order []migrate.Item
	names := map[migrate.Item][]string{}
	for _, item := range items {
		key := migrate.Item{Kind: item.Kind, Reason: item.Reason}
		if topic, setting, ok := strings.Cut(item.Name, ": "); ok && item.Kind == "setting" {
			key.Name = setting
			item.Name = topic
		}
		if names[key] == nil {
			order = append(order, key)
		}
		names[key] = append(names[key], item.Name)
	}
	for _, key := range order {
		line := strings.Replace(key.Kind, "acl", "ACL", 1)
		switch list := names[key]; {
		case key.Name != "":
			line += " " + phrase.Typed(key.Name) + " of " + someNames(list)
		case len(list) > 1:
			line += "s " + someNames(list)
		case list[0] == "*": // all of this kind
			line += "s"
		default:
			line += " " + someNames(list)
		}
		if key.Reason != "" {
			line += ": " + key.Reason
		}
		lines = append(lines, line)
	}
	return lines
}
