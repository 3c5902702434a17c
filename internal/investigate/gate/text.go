package gate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/explain"
)

const (
	findingsShown = 10
	namesShown    = 3
	clientsShown  = 3
)

// setupID is the client id that the advice suggests for the tests' own producers.
const setupID = "test-setup"

// plainTopic matches the names that need no escaping in a string literal of any language. A hidden name does not match.
var plainTopic = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// Syntax writes an option as the reader has to type it.
type Syntax struct {
	AllowTopic    func(topic string) string
	AllowClientID func(clientID string) string
	Records       func(n int) string
	MaxProducers  func(n int) string
}

// Message is a part of the result that needs attention.
type Message struct {
	Severity Severity
	Title    string // one line without counts, so that a CI system can follow it from run to run
	Text     string
}

// Messages describes the first findings, and what could not be checked.
func (r *Result) Messages(syntax Syntax) (out []Message) {
	repaired := map[string]bool{}
	for _, f := range r.Findings[:min(len(r.Findings), findingsShown)] {
		text := r.headline(f) + f.rows() + r.advice(f, syntax)
		if repair := f.repair(); repair != "" && !repaired[repair] { // Each repair is printed once, for any topic.
			repaired[repair] = true
			if len(f.Topics) == 1 && plainTopic.MatchString(f.Topics[0]) {
				repair = strings.ReplaceAll(repair, "TOPIC", f.Topics[0])
			}
			text += "\n\n" + repair
		}
		out = append(out, Message{f.Severity(), f.title(), text})
	}
	if more := len(r.Findings) - findingsShown; more > 0 {
		text := fmt.Sprintf("Findings that are not shown: %d.", more)
		out = append(out, Message{r.Findings[findingsShown].Severity(), "More findings", text})
	}
	gaps := r.Gaps
	if r.Verdict() == NoClient {
		gaps = []string{"no client connected to produce or consume."}
	}
	if len(gaps) > 0 {
		const label = "NOT CHECKED: "
		out = append(out, Message{Incomplete, "Producers were not checked", label + strings.Join(gaps, "\n\n"+label)})
	}
	return out
}

// Text describes the whole result in paragraphs, and ends with a newline.
func (r *Result) Text(syntax Syntax) string {
	var paragraphs []string
	for _, m := range r.Messages(syntax) {
		paragraphs = append(paragraphs, m.Text)
	}
	if summary := r.Summary(syntax); summary != "" {
		paragraphs = append(paragraphs, summary)
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

// Summary has the busiest topic, and what a run that passed has shown. It contains no client id.
func (r *Result) Summary(syntax Syntax) string {
	var lines []string
	if len(r.Topics) > 0 {
		lines = append(lines, r.Topics[0].asBusiest())
	}
	if r.allowed > 0 {
		lines = append(lines, fmt.Sprintf("Allowed by topic or client id, and not counted: %d.", r.allowed))
	}
	if r.Verdict() == Passed {
		lines = append(lines, r.passed(syntax))
	}
	return strings.Join(lines, "\n")
}

func (t Topic) asBusiest() string {
	if t.Allowed > 0 {
		return fmt.Sprintf("Busiest topic: %q, with %s counted and %d allowed.",
			t.Name, producers(t.Producers), t.Allowed)
	}
	return fmt.Sprintf("Busiest topic: %q, with %s.", t.Name, producers(t.Producers))
}

// passed gives the all-clear only with a budget. Without one, a producer for each of nine batches passes in silence.
func (r *Result) passed(syntax Syntax) string {
	switch {
	case len(r.Findings) > 0:
		return "Passed, with warnings."
	case r.writers == 0:
		return "Passed: no new idempotent producer wrote a record.\n" +
			"Producers without idempotence leave no state on a broker, and are not checked."
	case r.rule.MaxProducers > 0:
		return fmt.Sprintf("No producer leak: %s wrote records, and no topic is above the budget of %d.",
			producers(r.writers), r.rule.MaxProducers)
	}
	return fmt.Sprintf("Passed: %s wrote records, and no client created %d idempotent ones that each wrote %s.\n"+
		"A producer for each batch fails only with a budget for each topic, such as %s.",
		producers(r.writers), Threshold, atMost(r.rule.Records), syntax.MaxProducers(suggestedBudget))
}

func producers(n int) string { return phrase.Plural(float64(n), "producer", "producers") }

func atMost(records int) string {
	if records == 1 {
		return "only one record"
	}
	return fmt.Sprintf("at most %d records", records)
}

func (f Finding) title() string {
	if f.Kind == CrowdedTopic {
		return fmt.Sprintf("Producers of the topic %q", f.Topics[0])
	}
	things := "Producers"
	switch {
	case f.Kind == Groups:
		things = "Groups"
	case f.Kind == SpreadProducers:
		things = "Single-use producers"
	case f.transactional:
		things = "Transactional ids"
	}
	c := f.Clients[0]
	return fmt.Sprintf("%s of the client %q (%s)", things, c.ClientID, strings.TrimSpace(c.Library+" at "+c.Address))
}

func (r *Result) headline(f Finding) string {
	label := "Warning: "
	if f.Fails {
		label = "LEAK: "
	}
	wrote := atMost(max(f.records, r.rule.Records))
	switch {
	case f.Kind == CrowdedTopic && f.Fails:
		return label + fmt.Sprintf("%d producers wrote to one topic, and the budget is %d.", f.Count, r.rule.MaxProducers)
	case f.Kind == CrowdedTopic:
		return label + fmt.Sprintf("%d producers wrote to one topic.", f.Count)
	case f.Kind == Groups:
		return label + fmt.Sprintf("one client joined %d groups with generated names, each only once.", f.Count)
	case f.transactional:
		return label + fmt.Sprintf("one client created %d transactional ids that each wrote %s, or none.", f.Count, wrote)
	}
	return label + fmt.Sprintf("one client created %d producers that each wrote %s.", f.Count, wrote)
}

// rows returns the clients and the names of a finding. Each row starts with a newline.
func (f Finding) rows() string {
	var out strings.Builder
	row := func(label, value string) {
		if value != "" {
			fmt.Fprintf(&out, "\n  %-10s %s", label, value)
		}
	}
	for _, c := range f.Clients[:min(len(f.Clients), clientsShown)] {
		clientID := strconv.Quote(c.ClientID)
		if len(f.Clients) > 1 {
			clientID += ", with " + producers(c.Count)
		}
		if c.hasDefaultID() {
			clientID += " (the library's default; set client.id to tell your clients apart)"
		}
		row("client id", clientID)
		row("library", cmp.Or(c.Software(), "not reported"))
		row("address", c.Address)
	}
	if more := len(f.Clients) - clientsShown; more > 0 {
		row("clients", fmt.Sprintf("%d more", more))
	}
	row("topic", quoteSome(f.Topics))
	row("names", quoteSome(f.Names))
	return out.String()
}

// advice explains how to decide on a warning, or how to allow what is no leak. Each line starts with a newline.
func (r *Result) advice(f Finding, syntax Syntax) string {
	switch {
	case slices.Contains(f.Topics, hiddenTopics) && f.Fails:
		return "\nTo count each topic separately, give the gate's user DESCRIBE on the topics."
	case f.Kind == CrowdedTopic && f.Fails:
		return "\nIf the tests' own setup creates them, raise the budget.\nOr " + r.exemption(f, syntax)
	case f.Fails:
		return "\nIf only the tests' own setup does this, " + r.exemption(f, syntax)
	case f.Kind == CrowdedTopic:
		return fmt.Sprintf("\nThat is a leak if the application creates one for each batch: make it fail with a budget, such as %s."+
			"\nIt is harmless if the tests create one for each class: accept that many with %s.",
			syntax.MaxProducers(suggestedBudget), syntax.MaxProducers(f.Count))
	case f.Kind == SpreadProducers:
		return fmt.Sprintf("\nThat is a leak if the application creates one for each request: to find out, send %d to one topic."+
			"\nIt is harmless if each test has its own topic and producer: %s", Threshold, r.exemption(f, syntax))
	case f.Kind == FewRecords:
		return fmt.Sprintf("\nThat is a leak if the application creates one for each request: count them as single-use with %s."+
			"\nIt is harmless if the tests create one for each class: turn this warning off with %s.",
			syntax.Records(f.records), syntax.Records(r.rule.Records))
	}
	return ""
}

func (c Client) hasDefaultID() bool {
	return c.ClientID == "" || clients.DefaultOf(c.ClientID) != ""
}

// exemption returns the advice to allow a finding. It avoids the names that the tests are likely to share with the
// application: a default client id, and with a budget any name, because allowing it would turn the budget off.
func (r *Result) exemption(f Finding, syntax Syntax) string {
	c := f.Clients[0]
	mayKeepName := r.rule.MaxProducers == 0 && f.Kind != SpreadProducers
	switch {
	case mayKeepName && len(f.Topics) == 1:
		return "allow it with " + syntax.AllowTopic(f.Topics[0])
	case mayKeepName && !c.hasDefaultID() && strings.ContainsFunc(c.ClientID, unicode.IsLetter):
		return "allow it with " + syntax.AllowClientID(c.ClientID)
	}
	return "give it the client id " + setupID + ", and allow it with " + syntax.AllowClientID(setupID)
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

// repair returns "" for a warning that healthy tests also cause.
func (f Finding) repair() string {
	switch {
	case f.Kind == Groups:
		return "Repair: outside tests, use a fixed group.id, or assign the partitions without a group."
	case !f.Fails && f.Kind != TransactionalIDs:
		return ""
	case f.transactional:
		return "Repair: outside tests, reuse one producer with a fixed transactional.id for all transactions."
	}
	const advice = "Repair: create one producer when the application starts, and use it for every record"
	software := f.Clients[0].Library
	// A library that is unknown or not reported may still show in its default client id.
	if explain.Library(software) == "" {
		software = clients.DefaultOf(f.Clients[0].ClientID)
	}
	snippet, found := explain.ClientSnippet("H1", software)
	if !found {
		return advice + ".\nFor examples, run: ottla investigate explain H1"
	}
	lines := strings.Split(strings.ReplaceAll(snippet, "\t", "    "), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight("  "+line, " ")
	}
	return advice + ". For example:\n\n" + strings.Join(lines, "\n")
}
