package fleet

import (
	"bufio"
	"cmp"
	_ "embed" // the page
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

// JSON prints the report in the form that docs/reference/fleet.md describes.
func JSON(w io.Writer, r *Report) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(r)
}

// line is a row in words.
type line struct {
	Cluster, Labels, Broker, Births, Topic, Application, Heap, Until, Level, Change, Why string
	Class                                                                                string
}

func (r *Row) line() line {
	l := line{
		Cluster: report.Clean(r.Name), Labels: report.Clean(labelWords(r.Labels)), Broker: "?", Births: r.birthWords(), Topic: "-", Heap: "?", Until: r.untilWords(),
		Level: string(r.Level), Change: r.changeWords(), Why: report.Clean(cmp.Or(r.Why, r.note())), Class: string(r.Level),
	}
	l.Application = report.Clean(r.Application)
	if r.Cause != "" {
		l.Why = report.Clean(r.Cause.before(r.Why))
	}
	if r.hasRisks() {
		l.Why = strings.TrimSuffix(r.riskWords()+"; "+l.Why, "; ")
	}
	if r.Vendor != "" && r.Vendor != evidence.VendorUnknown || r.Version != "" {
		l.Broker = report.Clean(strings.TrimSpace(string(r.Vendor) + " " + r.Version))
	}
	if r.TopTopic != "" {
		l.Topic = report.Clean(r.TopTopic)
		if r.TopExplains > 0 {
			l.Topic += " " + phrase.Percent(min(r.TopExplains, 1))
		}
	}
	if r.HeapShare >= 0 {
		l.Heap = r.about() + phrase.Percent(r.share())
	}
	return l
}

// riskWords is the short form of the row's warnings.
func (r *Row) riskWords() string {
	var risks []string
	if r.Restart != nil {
		words := r.restartWords()
		if safe := evidence.Duration(r.Restart.Seconds); safe >= time.Hour {
			words += " later than " + phrase.Clock(r.At.Add(safe))
		}
		risks = append(risks, words)
	}
	if r.Copy != nil {
		risks = append(risks, "a new replica may need "+phrase.Bytes(r.Copy.Bytes)+" of heap")
	}
	words := strings.Join(risks, "; ")
	if !r.RisksAt.IsZero() {
		words += " (full scan of " + phrase.Clock(r.RisksAt) + ")"
	}
	return words
}

// restartWords names the start that is unsafe.
func (r *Row) restartWords() string {
	if r.Restart.Affected && r.Restart.OnlyAfterCrash {
		return "a broker may not start after a crash"
	}
	if r.Restart.Affected {
		return "do not restart or upgrade a broker"
	}
	return "do not upgrade Kafka"
}

// about returns the mark of a figure that rests on an assumption, or "".
func (r *Row) about() string {
	if r.HeapAssumed || len(r.Assumed) > 0 {
		return "~"
	}
	return ""
}

func (r *Row) birthWords() string {
	rate := phrase.Rate(r.BirthsPerSecond)
	if r.Asked == LevelSweep {
		rate = phrase.Count(r.birthsPerDay()) + "/day"
	}
	if r.BirthsMean {
		rate += " (mean)"
	}
	switch {
	case !r.BirthsKnown, r.BirthsAtLeast && r.BirthsPerSecond == 0:
		return "?"
	case r.BirthsAtLeast:
		return "at least " + rate
	}
	return rate
}

func (r *Row) untilWords() string {
	// A sweep sees neither the heap nor what is already on it.
	if r.UntilFull == Unknown || r.Asked == LevelSweep && r.Vendor != evidence.VendorOttla {
		return "?"
	}
	return r.about() + r.timeLeft().Words()
}

func (r *Row) changeWords() string {
	if r.Was != "" && r.Was != string(r.Level) {
		return r.Change + " (" + r.Was + ")"
	}
	return r.Change
}

// note is what a row says beside its numbers.
func (r *Row) note() string {
	switch {
	case r.Asked == LevelSweep && r.Level == diagnose.Armed:
		return escalateHint
	case r.MustMeasure:
		return "measure the heap to narrow the time"
	case r.Resumed:
		return "as of " + phrase.Clock(r.At)
	case r.Escalated:
		return "escalated"
	case r.brieflySwept():
		return "covers only " + phrase.SpanInWords(r.SweptSeconds)
	}
	return ""
}

func labelWords(labels map[string]string) string {
	var out []string
	for k, v := range labels {
		out = append(out, k+"="+v)
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// Markdown prints the report for a ticket or a chat.
func Markdown(w io.Writer, r *Report) error {
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "**%s** (%s)\n\n", report.MarkdownCell(r.Sentence), phrase.Clock(r.At))
	head := []string{
		"CLUSTER", "VENDOR", "NEW PRODUCERS", "TOP TOPIC", "HEAP", "OUT OF MEMORY", "LEVEL", "CHANGE", "WHY",
		"APPLICATION", "LABELS",
	}
	fmt.Fprintf(out, "| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	for _, g := range groupsOf(r.Rows) {
		l := g.line()
		cells := []string{
			l.Cluster, l.Broker, l.Births, l.Topic, l.Heap, l.Until, l.Level, l.Change, l.Why, l.Application, l.Labels,
		}
		for j := range cells {
			cells[j] = report.MarkdownCell(cells[j])
		}
		fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | "))
	}
	for _, note := range r.Notes {
		fmt.Fprintf(out, "\nNote: %s\n", report.MarkdownCell(note))
	}
	return out.Flush()
}

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("fleet").Parse(pageText))

// HTML prints one self-contained page: no network, no script, dark and light, legible on a phone.
func HTML(w io.Writer, r *Report) error {
	page := struct {
		Report *Report
		When   string
		Lines  []line
	}{r, phrase.Clock(r.At), nil}
	for _, g := range groupsOf(r.Rows) {
		page.Lines = append(page.Lines, g.line())
	}
	out := bufio.NewWriter(w)
	if err := report.Page(out, pageTemplate, page); err != nil {
		return err
	}
	return out.Flush()
}
