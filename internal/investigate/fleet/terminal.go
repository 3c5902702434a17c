package fleet

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/report"
)

const (
	// columnsMax is the width of the longest line.
	columnsMax = 120
	// healthyRowsMax is the number of uneventful rows above which a terminal only counts them.
	healthyRowsMax = 10
	indent         = "    "
)

// uneventful reports whether a cluster is healthy, has no leak, and has not just recovered from one.
func (r *Row) uneventful() bool {
	return r.Level == diagnose.Healthy && r.TopTopic == "" && r.Why == "" && !r.hasRisks() &&
		r.Was != string(diagnose.Armed) && r.Was != string(diagnose.Storm)
}

// Terminal prints the sentence, a table with the most urgent cluster first, and then the failures. Unless the style is
// verbose, it omits the healthy clusters if they could scroll the others off the screen.
func Terminal(w io.Writer, r *Report, style report.Style) error {
	var shown []Row
	brief := 0.0 // the uneventful rows whose sweeps cover only a short time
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
	var rows []*Row
	var failures []group
	for _, g := range groupsOf(shown) {
		if len(g) > 1 || (g[0].Cause != "" && g[0].onlyFailed()) {
			failures = append(failures, g)
		} else {
			rows = append(rows, g[0])
		}
	}
	out := bufio.NewWriter(w)
	printWrapped(out, "", r.Sentence)
	if len(rows) > 0 {
		fmt.Fprintln(out)
		if err := printTable(out, rows, style); err != nil {
			return err
		}
	}
	for _, g := range failures {
		fmt.Fprintln(out)
		printFailure(out, g, style.Verbose)
	}
	if omitted := len(r.Rows) - len(shown); omitted > 0 {
		fmt.Fprintf(out, "\n%s healthy clusters are not shown. -v lists them.\n", phrase.Count(float64(omitted)))
		if brief > 0 {
			fmt.Fprintf(out, "The sweeps of %s of them cover less than %s, so a leak that pauses can be missed.\n",
				phrase.Count(brief), phrase.SpanInWords(longWeekend.Seconds()))
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintln(out)
		printWrapped(out, "", "note: "+note)
	}
	return out.Flush()
}

func printFailure(out *bufio.Writer, g group, verbose bool) {
	l := g.line()
	head := g.size()
	if g[0].Cause != causeAuthentication { // Its level says unreachable, which would send the reader to the network.
		head += " " + l.Level
	}
	if l.Change != "" {
		head += ", " + l.Change
	}
	printWrapped(out, "", head+": "+l.Why)
	switch {
	case verbose && len(g) > 1 && g[0].Level == Unreachable:
		for _, row := range g {
			printWrapped(out, indent, group{row}.names(1)+": "+row.Why)
		}
	case verbose || len(g) <= namesMax:
		printWrapped(out, indent, g.names(len(g)))
	default:
		printWrapped(out, indent, g.names(namesMax)+"; -v lists them")
	}
}

// A column has one cell for each row.
type column struct {
	head  string
	cells []string
}

func (c column) width() int {
	width := len(c.head)
	for _, cell := range c.cells {
		width = max(width, report.Columns(cell))
	}
	return width
}

func widthOf(columns []column) (width int) {
	const gap = 2 // the spaces between two columns
	for _, c := range columns {
		width += c.width() + gap
	}
	return width - gap
}

// movable has the columns that move below their rows if the table is too wide, in the order in which they do.
var movable = []string{"NOTE", "VENDOR", "LABELS", "APPLICATION", "CHANGE", "TOP TOPIC"}

// layOut returns the columns that fit into a line, and those that go below their rows. No text is lost, except that
// the vendor is worth a second line only if verbose is set.
func layOut(rows []*Row, verbose bool) (columns, below []column) {
	for _, head := range []string{
		"CLUSTER", "VENDOR", "NEW PRODUCERS", "TOP TOPIC", "APPLICATION", "HEAP", "OUT OF MEMORY", "LEVEL", "CHANGE",
		"LABELS", "NOTE",
	} {
		columns = append(columns, column{head: head})
	}
	for _, row := range rows {
		l := row.line()
		for i, cell := range []string{
			l.Cluster, l.Broker, l.Births, l.Topic, l.Application, l.Heap, l.Until, l.Level, l.Change, l.Labels, l.Why,
		} {
			columns[i].cells = append(columns[i].cells, cell)
		}
	}
	columns = slices.DeleteFunc(columns, func(c column) bool { return slices.Max(c.cells) == "" })
	for _, head := range movable {
		i := slices.IndexFunc(columns, func(c column) bool { return c.head == head })
		if i < 0 || widthOf(columns) <= columnsMax {
			continue
		}
		if head != "VENDOR" || verbose {
			below = slices.Insert(below, 0, columns[i])
		}
		columns = slices.Delete(columns, i, i+1)
	}
	// If that is not enough, long cluster names are truncated, and repeated in full below their rows.
	if excess := widthOf(columns) - columnsMax; excess > 0 {
		names := columns[0]
		room := names.width() - excess
		whole := column{head: names.head, cells: make([]string, len(rows))}
		for i, name := range names.cells {
			if report.Columns(name) > room {
				start, _ := splitAt(name, room-1)
				names.cells[i] = start + "…"
				whole.cells[i] = name
			}
		}
		below = slices.Insert(below, 0, whole)
	}
	return columns, below
}

func printTable(out *bufio.Writer, rows []*Row, style report.Style) error {
	columns, below := layOut(rows, style.Verbose)
	// WideTable colours the level only if it is not in the last column.
	columns = append(columns, column{cells: make([]string, len(rows))})
	t := report.Table{Rows: make([][]string, len(rows))}
	for _, c := range columns {
		t.Head = append(t.Head, c.head)
		for i, cell := range c.cells {
			t.Rows[i] = append(t.Rows[i], cell)
		}
	}
	for _, row := range rows {
		t.Levels = append(t.Levels, row.Level)
	}
	var text strings.Builder
	table := bufio.NewWriter(&text)
	report.WideTable(table, &t, style.Colour)
	if err := table.Flush(); err != nil {
		return err
	}
	lines := strings.Split(text.String(), "\n")
	fmt.Fprintln(out, lines[0])
	for i := range rows {
		fmt.Fprintln(out, lines[i+1])
		var details []string
		for _, c := range below {
			if cell := c.cells[i]; cell != "" && cell != "-" && cell != "?" {
				details = append(details, strings.ToLower(c.head)+": "+cell)
			}
		}
		printWrapped(out, indent, strings.Join(details, "; "))
	}
	if slices.ContainsFunc(rows, func(r *Row) bool { return r.HeapAssumed }) {
		fmt.Fprintln(out, "\n~ The heap size is unknown, so 6 GiB is assumed. Set `heap:` in the list.")
	}
	if slices.ContainsFunc(rows, func(r *Row) bool { return len(r.Assumed) > 0 }) {
		fmt.Fprintln(out, "\n~ Broker settings were not read, so defaults are assumed. Set `broker-config:` in the list.")
	}
	return nil
}

// printWrapped prints untrusted text in lines of at most columnsMax. The first starts with prefix, and the others are
// indented. It breaks a word only if that is longer than a line.
func printWrapped(out *bufio.Writer, prefix, text string) {
	for text = report.Clean(text); text != ""; prefix = indent {
		start, rest := splitAt(text, columnsMax-len(prefix))
		if space := strings.LastIndexByte(start, ' '); space > 0 && rest != "" && rest[0] != ' ' {
			start = text[:space]
		}
		fmt.Fprintln(out, prefix+strings.TrimRight(start, " "))
		text = strings.TrimLeft(text[len(start):], " ")
	}
}

// splitAt returns the longest start of s that fits into so many columns, and the rest.
func splitAt(s string, columns int) (start, rest string) {
	for i, r := range s {
		columns -= report.Columns(string(r))
		if columns < 0 {
			return s[:i], s[i:]
		}
	}
	return s, ""
}
