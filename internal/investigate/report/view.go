package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// View holds the texts of a report, in display order. The terminal, Markdown, HTML and console formats all render a
// View, and add only headings and hints. The texts contain untrusted names, and are not escaped.
type View struct {
	Word     string         // the verdict, such as "STORM"
	Level    diagnose.Level // the verdict's severity, which selects the colour of the Word field
	Sentence string         // the cause
	Outlook  string         // the most urgent fact
	Details  []string
	Leaks    Table
	Holding  string
	Steps    []Step
	Notes    []string // the details that would push step 1 off the first screen
	Useless  string   // a sentence that lists ineffective remedies, such as "A restart alone does not help."
	Tables   []Table  // the tables shown by default, such as "Also found"
	Covers   string   // the scope of the verdict, unless Details has it
	Footer   string
	// Migration is the sentence on moving topics to Ottla, if any.
	Migration string

	// The fields below are hidden by default. The terminal prints them with -v or --remedies, and other formats put
	// them in collapsed sections.
	Further      []Step
	NoHelp       Table
	FurtherNotes []string
	Evidence     []Table
}

// Table is a titled table. Head may be nil.
type Table struct {
	Title string
	Head  []string
	Rows  [][]string
	// Details applies only to the tables in Files.Tables. If it is set, the table always goes into the report's
	// evidence section. Otherwise it goes into the main section, unless that already lists leaks.
	Details bool

	// Levels colours the cells of the column "Level" in a terminal. It has a value for each row, or is nil.
	Levels []diagnose.Level

	curves []*leakCurve // only in the table of leaks: one for each row, or nil if that leak has none
	// whole is a column whose cells are repeated below their row if a terminal truncates them. 0 means none.
	whole int
}

// NewView returns the report on a live cluster.
func NewView(v *diagnose.Verdict) *View { return newView(v, Files{}) }

func newView(v *diagnose.Verdict, files Files) *View {
	out := &View{
		Word:      strings.ToUpper(string(v.Level)),
		Level:     v.Level,
		Sentence:  Sentence(v),
		Details:   v.Details,
		Holding:   v.Holding,
		Footer:    footer(v, files),
		Migration: v.Migration,
	}
	if cause, outlook, found := strings.Cut(out.Sentence, ". "); found && files.Facts == nil {
		out.Sentence = cause + "."
		out.Outlook = outlook
	}
	if !slices.Contains(v.Details, v.Covers) {
		out.Covers = v.Covers
	}
	out.Leaks = leakTable(v, out.addSteps(v))
	if lead := v.Lead(); lead != nil && len(out.Leaks.Rows) > 0 {
		out.Sentence = lead.Cause
		out.Outlook = lead.Outlook
		out.Details = nonEmpty(lead.Caution)
		out.Notes = append(nonEmpty(lead.Displaced), v.Details...)
	}
	blind := blindTable(v)
	out.Evidence = evidenceTables(v, files)
	out.Tables = []Table{alsoFound(v, files)}
	for _, t := range files.Tables {
		if t.Details || len(out.Leaks.Rows) > 0 {
			out.Evidence = append(out.Evidence, t)
		} else {
			out.Tables = append(out.Tables, t)
		}
	}
	out.Tables = append(out.Tables, certaintyTable(v))
	if v.Level == diagnose.Inconclusive { // Show prominently which evidence is missing.
		out.Tables = append(out.Tables, blind)
	} else {
		out.Evidence = append(out.Evidence, blind)
	}
	empty := func(t Table) bool { return len(t.Rows) == 0 }
	out.Tables = slices.DeleteFunc(out.Tables, empty)
	out.Evidence = slices.DeleteFunc(append(out.Evidence, ledgerTable(v)), empty)
	return out
}

func nonEmpty(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

// Sentence returns the verdict's headline without a prefix such as "STORM: ".
func Sentence(v *diagnose.Verdict) string {
	head, rest, found := strings.Cut(v.Sentence, ": ")
	if found && strings.EqualFold(head, string(v.Level)) {
		return rest
	}
	return v.Sentence
}

// alsoFound returns a table of the problems found in addition to the listed leaks. It is empty in a report on a dead
// broker's files, which lists them elsewhere.
func alsoFound(v *diagnose.Verdict, files Files) Table {
	t := Table{Title: "Also found"}
	for _, o := range v.Others {
		shown := slices.ContainsFunc(v.Leftovers, func(l diagnose.Leftover) bool {
			return l.Leaks && strings.HasPrefix(o.Name, string(l.Kind))
		})
		if (o.Status == diagnose.Found || o.Status == diagnose.Half) && !shown && files.Facts == nil {
			t.Rows = append(t.Rows, []string{phrase.Capital(o.Name), o.Why})
		}
	}
	return t
}

func certaintyTable(v *diagnose.Verdict) Table {
	t := Table{Title: "How certain this is"}
	for i, c := range v.Certainty {
		basis := phrase.Capital(string(c.Basis))
		if i > 0 && v.Certainty[i-1].Basis == c.Basis {
			basis = ""
		}
		t.Rows = append(t.Rows, []string{basis, c.What})
	}
	var denied []string
	for _, b := range v.Blind {
		if b.State == evidence.Denied {
			denied = append(denied, b.Source)
		}
	}
	if denied != nil {
		t.Rows = append(t.Rows, []string{
			"Denied", "the requests for " + phrase.List(denied) + ". --dry-run lists the permissions.",
		})
	}
	return t
}

func footer(v *diagnose.Verdict, files Files) string {
	if len(files.Facts) > 0 {
		return phrase.Capital(files.Facts[0][0]) + ": " + files.Facts[0][1] + "."
	}
	product := string(v.Cluster.Vendor)
	switch v.Cluster.Vendor {
	case evidence.VendorKafka:
		product = "Kafka " + v.Version
	case evidence.VendorOttla:
		product = "Ottla"
	default:
		product = phrase.Capital(cmp.Or(product, "an unknown product")) + " with the APIs of Kafka " + v.Version
	}
	all := v.Brokers
	answered := v.Brokers
	for _, m := range v.Missing {
		if m.Down { // Add the broker to the total, because v.Brokers omits brokers that are down.
			all++
		} else {
			answered--
		}
	}
	return fmt.Sprintf("%s, %d of %s responded, %s. Scanned %s.",
		product, answered, plural(all, "broker"), plural(v.Topics, "topic"), phrase.Clock(v.At))
}

// fixLevels maps each exit code of --verify-fix to the severity whose colour is used to print the result.
var fixLevels = map[int]diagnose.Level{
	0: diagnose.Healthy, 1: diagnose.Armed, 2: diagnose.Storm, 3: diagnose.Inconclusive,
}

// fixView returns the report of --verify-fix.
func fixView(f *diagnose.Fix) *View {
	_, sentence, _ := strings.Cut(f.Sentence, ": ")
	out := &View{
		Word:     f.Word,
		Level:    fixLevels[f.Exit],
		Sentence: phrase.Capital(cmp.Or(sentence, f.Sentence)),
		Details:  f.Details,
	}
	out.Leaks.Head = []string{"", "before", "after", ""}
	for _, r := range f.Rows {
		out.Leaks.Rows = append(out.Leaks.Rows, []string{r.Name, r.Before, r.After, r.Note})
		// Do not capitalize a headline that starts with a topic name.
		if r.Name != "entries" && !strings.Contains(r.Name, " ") && strings.HasPrefix(sentence, r.Name) {
			out.Sentence = sentence
		}
	}
	if len(f.Points) == 0 {
		return out
	}
	last := f.Points[len(f.Points)-1].At
	out.Leaks.Head[1] = phrase.Moment(f.Points[0].At, last)
	out.Leaks.Head[2] = phrase.Moment(last, last)
	readings := Table{
		Title: "Readings",
		Head:  []string{"scanned", "entries", "predicted at most", "new producers", "from"},
	}
	for _, p := range f.Points {
		readings.Rows = append(readings.Rows, []string{
			phrase.ClockSeconds(p.At), count(p.Entries), count(p.Predicted), phrase.Rate(p.Births), p.Source,
		})
	}
	out.Evidence = []Table{readings}
	if f.Done.After(last) && f.Exit != 3 { // With that exit code, something else may still be leaking.
		out.Holding = "If nothing changes, the last leaked entry expires at " + phrase.Moment(f.Done, last) + "."
	}
	return out
}

func count(n int64) string {
	if n < 0 {
		return unknown
	}
	return phrase.Count(float64(n))
}

const unknown = "unknown"

func plural(n int, noun string) string { return phrase.Plural(float64(n), noun, noun+"s") }

// uncapital lowercases the first letter, so that a sentence can follow a colon.
func uncapital(s string) string {
	n := min(len(s), 1)
	return strings.ToLower(s[:n]) + s[n:]
}
