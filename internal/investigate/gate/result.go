package gate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/explain"
)

// Verdict is the outcome of a check.
type Verdict int

// The verdicts. Only Passed means that there is no leak.
const (
	Unchecked Verdict = iota // evidence is missing
	NoClient                 // no client produced or consumed
	Leak
	Passed
)

const (
	findingsShown = 10
	namesShown    = 3
)

// plainTopic matches the names that need no escaping in a string literal of any language. A hidden name does not match.
var plainTopic = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// Result is the outcome of Rule.Judge.
type Result struct {
	Findings []Finding // those that fail the check come first

	rule      Rule
	gaps      []string
	connected bool
	writers   int // producers that were created in the run, and wrote
	allowed   int
}

// Verdict returns the outcome. A leak that was seen counts even if other evidence is missing.
func (r *Result) Verdict() Verdict {
	switch {
	case slices.ContainsFunc(r.Findings, r.fails):
		return Leak
	case len(r.gaps) > 0:
		return Unchecked
	case !r.connected:
		return NoClient
	}
	return Passed
}

func (r *Result) fails(f Finding) bool {
	return !r.isSuspicion(f) && (f.Kind == Producers || r.rule.Strict)
}

func (r *Result) isSuspicion(f Finding) bool { return f.Records > r.rule.Records }

// Syntax writes an option as the reader has to type it.
type Syntax struct {
	AllowTopic    func(topic string) string
	AllowClientID func(clientID string) string
	Records       func(n int) string
}

// Text describes the result in paragraphs, and ends with a newline.
func (r *Result) Text(syntax Syntax) string {
	var paragraphs []string
	repaired := map[string]bool{}
	for _, f := range r.Findings[:min(len(r.Findings), findingsShown)] {
		paragraphs = append(paragraphs, r.describe(f, syntax))
		// Each repair is printed once, and none for a mere suspicion.
		if repair := f.repair(); !repaired[repair] && !r.isSuspicion(f) {
			repaired[repair] = true
			paragraphs = append(paragraphs, repair)
		}
	}
	if more := len(r.Findings) - findingsShown; more > 0 {
		paragraphs = append(paragraphs, fmt.Sprintf("Findings that are not shown: %d.", more))
	}
	for _, gap := range r.gaps {
		paragraphs = append(paragraphs, "NOT CHECKED: "+gap)
	}
	switch r.Verdict() {
	case NoClient:
		paragraphs = append(paragraphs, "NOT CHECKED: no client connected to produce or consume.")
	case Passed:
		paragraphs = append(paragraphs, r.summary())
	case Leak, Unchecked:
		// The findings or the gaps above are the result.
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

func (r *Result) summary() string {
	if len(r.Findings) > 0 {
		return "Passed, with warnings."
	}
	if r.writers == 0 {
		return "No producer leak: no new idempotent producer wrote a record.\n" +
			"Producers without idempotence leave no state on a broker, and are not checked."
	}
	text := fmt.Sprintf("No producer leak: %s wrote records, and no client created %d idempotent ones that each wrote %s.",
		phrase.Plural(float64(r.writers), "producer", "producers"), Threshold, atMost(r.rule.Records))
	if r.allowed > 0 {
		text += fmt.Sprintf("\nAllowed by topic or client id, and not counted: %d.", r.allowed)
	}
	return text
}

func atMost(records int) string {
	if records == 1 {
		return "only one record"
	}
	return fmt.Sprintf("at most %d records", records)
}

func (r *Result) describe(f Finding, syntax Syntax) string {
	var out strings.Builder
	if r.fails(f) {
		out.WriteString("LEAK: ")
	} else {
		out.WriteString("Warning: ")
	}
	wrote := atMost(max(f.Records, r.rule.Records))
	switch f.Kind {
	case Producers:
		fmt.Fprintf(&out, "one client created %d producers that each wrote %s.", f.Count, wrote)
	case TransactionalIDs:
		fmt.Fprintf(&out, "one client created %d transactional ids that each wrote %s, or none.", f.Count, wrote)
	case Groups:
		fmt.Fprintf(&out, "one client joined %d groups with generated names, each only once.", f.Count)
	}
	row := func(label, value string) {
		if value != "" {
			fmt.Fprintf(&out, "\n  %-10s %s", label, value)
		}
	}
	clientID := strconv.Quote(f.Source.ClientID)
	if f.hasDefaultID() {
		clientID += " (the library's default; set client.id to tell your clients apart)"
	}
	row("client id", clientID)
	row("library", cmp.Or(f.Source.Software(), "not reported"))
	row("address", f.Source.Address)
	row("topic", quoteSome(f.Topics))
	row("names", quoteSome(f.Names))
	if r.fails(f) {
		out.WriteString("\nIf only the tests' own setup does this, " + f.exemption(syntax))
	}
	if r.isSuspicion(f) {
		fmt.Fprintf(&out, "\nThat is a leak if the application creates one for each request: count them as single-use with %s."+
			"\nIt is harmless if the tests create one for each class: turn this warning off with %s.",
			syntax.Records(f.Records), syntax.Records(r.rule.Records))
	}
	return out.String()
}

func (f Finding) hasDefaultID() bool {
	return f.Source.ClientID == "" || clients.DefaultOf(f.Source.ClientID) != ""
}

// exemption never suggests a default client id, because that would also exempt the application.
func (f Finding) exemption(syntax Syntax) string {
	switch {
	case len(f.Topics) == 1:
		return "allow it with " + syntax.AllowTopic(f.Topics[0])
	case f.hasDefaultID():
		return "give it the client id test-setup, and allow it with " + syntax.AllowClientID("test-setup")
	}
	return "allow it with " + syntax.AllowClientID(f.Source.ClientID)
}

func quoteSome(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), namesShown)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	if more := len(names) - namesShown; more > 0 {
		quoted = append(quoted, fmt.Sprintf("%d more", more))
	}
	return strings.Join(quoted, ", ")
}

func (f Finding) repair() string {
	switch f.Kind {
	case TransactionalIDs:
		return "Repair: outside tests, reuse one producer with a fixed transactional.id for all transactions."
	case Groups:
		return "Repair: outside tests, use a fixed group.id, or assign the partitions without a group."
	case Producers:
		// The advice depends on the library, and follows below.
	}
	const advice = "Repair: create one producer when the application starts, and use it for every record"
	software := f.Source.Library
	// A library that is unknown or not reported may still show in its default client id.
	if explain.Library(software) == "" {
		software = clients.DefaultOf(f.Source.ClientID)
	}
	snippet, found := explain.ClientSnippet("H1", software)
	if !found {
		return advice + ".\nFor examples, run: ottla investigate explain H1"
	}
	if len(f.Topics) == 1 && plainTopic.MatchString(f.Topics[0]) {
		snippet = strings.ReplaceAll(snippet, "TOPIC", f.Topics[0])
	}
	lines := strings.Split(strings.ReplaceAll(snippet, "\t", "    "), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight("  "+line, " ")
	}
	return advice + ". For example:\n\n" + strings.Join(lines, "\n")
}
