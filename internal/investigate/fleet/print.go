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
	"unicode/utf8"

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

// whyMax is the longest reason in a terminal's table, in characters.
const whyMax = 90

// line is a row in words.
type line struct {
	Cluster, Labels, Broker, Births, Topic, Heap, Until, Level, Change, Why string
	Class                                                                   string
}

func (r *Row) line() line {
	l := line{
		Cluster: report.Clean(r.Name), Labels: report.Clean(labelWords(r.Labels)), Broker: "?", Births: r.birthWords(), Topic: "-", Heap: "?", Until: r.untilWords(),
		Level: string(r.Level), Change: r.changeWords(), Why: report.Clean(cmp.Or(r.Why, r.note())), Class: string(r.Level),
	}
	if r.Restart != nil {
		l.Why = strings.TrimSuffix(r.restartWords()+"; "+l.Why, "; ")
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

// restartWords is the short form of the row's warning.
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

var heading = []string{"CLUSTER", "VENDOR", "NEW PRODUCERS", "TOP TOPIC", "HEAP", "OUT OF MEMORY", "LEVEL", "CHANGE", ""}

func (l *line) cells() []string {
	why := l.Why
	if utf8.RuneCountInString(why) > whyMax {
		why = string([]rune(why)[:whyMax-3]) + "..."
	}
	return []string{l.Cluster, l.Broker, l.Births, l.Topic, l.Heap, l.Until, l.Level, l.Change, why}
}

const changeColumn = 7

// healthyRowsMax is the number of uneventful rows above which a terminal only counts them.
const healthyRowsMax = 10

// uneventful reports whether a cluster is healthy, has no leak, and has not just recovered from one.
func (r *Row) uneventful() bool {
	return r.Level == diagnose.Healthy && r.TopTopic == "" && r.Why == "" && r.Restart == nil &&
		r.Was != string(diagnose.Armed) && r.Was != string(diagnose.Storm)
}

// Terminal prints the sentence and one line for each cluster, the most urgent first. Unless the style is verbose, it
// omits the healthy clusters if they could scroll the others off the screen.
func Terminal(w io.Writer, r *Report, style report.Style) error {
	var shown []Row
	brief := 0.0
	for i := range r.Rows {
		if row := &r.Rows[i]; !row.uneventful() {
			shown = append(shown, *row)
		} else if row.brieflySwept() {
			brief++
		}
	}
	if style.Verbose || len(r.Rows)-len(shown) <= healthyRowsMax {
		shown = r.Rows
	}
	out := bufio.NewWriter(w)
	fmt.Fprintln(out, report.Clean(r.Sentence))
	if len(shown) > 0 {
		fmt.Fprintln(out)
		printTable(out, shown, len(r.Changes) > 0, style.Colour)
	}
	if omitted := len(r.Rows) - len(shown); omitted > 0 {
		fmt.Fprintf(out, "\n%s healthy clusters are not shown. -v lists them.\n", phrase.Count(float64(omitted)))
		if brief > 0 {
			fmt.Fprintf(out, "The sweeps of %s of them cover less than %s, so a leak that pauses can be missed.\n",
				phrase.Count(brief), phrase.SpanInWords(longWeekend.Seconds()))
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintf(out, "\nnote: %s\n", report.Clean(note))
	}
	return out.Flush()
}

func printTable(out *bufio.Writer, clusters []Row, changes, colour bool) {
	shown := func(cells []string) []string {
		if changes {
			return cells
		}
		return slices.Delete(cells, changeColumn, changeColumn+1)
	}
	t, assumed := report.Table{Head: shown(slices.Clone(heading))}, false
	for i := range clusters {
		l := clusters[i].line()
		t.Rows, t.Levels = append(t.Rows, shown(l.cells())), append(t.Levels, clusters[i].Level)
		assumed = assumed || clusters[i].HeapAssumed
	}
	report.WideTable(out, &t, colour)
	if assumed {
		fmt.Fprintln(out, "\n~ The heap size is unknown, so 6 GiB is assumed. Set `heap:` in the list.")
	}
	if slices.ContainsFunc(clusters, func(r Row) bool { return len(r.Assumed) > 0 }) {
		fmt.Fprintln(out, "\n~ Broker settings were not read, so defaults are assumed. Set `broker-config:` in the list.")
	}
}

// Markdown prints the report for a ticket or a chat.
func Markdown(w io.Writer, r *Report) error {
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "**%s** (%s)\n\n", report.MarkdownCell(r.Sentence), phrase.Clock(r.At))
	head := slices.Clone(heading)
	head[len(head)-1] = "WHY"
	fmt.Fprintf(out, "| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	for i := range r.Rows {
		l := r.Rows[i].line()
		cells := l.cells()
		cells[len(cells)-1] = l.Why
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
	for i := range r.Rows {
		page.Lines = append(page.Lines, r.Rows[i].line())
	}
	out := bufio.NewWriter(w)
	if err := report.Page(out, pageTemplate, page); err != nil {
		return err
	}
	return out.Flush()
}
