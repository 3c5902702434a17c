package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"ottla/bench/results"
)

// Table holds the results of one section of a benchmark run.
type Table struct {
	results.Section
	Run     *results.Run
	samples []results.Sample // excludes warm-up runs
	Notes   []string         // errors of failed samples
}

func tableOf(run *results.Run, s results.Section) *Table {
	t := &Table{Section: s, Run: run}
	for _, sample := range run.Samples {
		if sample.Section != s.Name {
			continue
		}
		if sample.Round > 0 {
			t.samples = append(t.samples, sample)
		}
		if sample.Note != "" {
			first, _, _ := strings.Cut(sample.Note, "\n")
			t.Notes = append(t.Notes, fmt.Sprintf("%s, %s, round %d: %s", sample.Row, sample.Broker, sample.Round, first))
		}
	}
	return t
}

// Measured returns a text with the date of the measurement, the Git commit that was measured, and the number of rounds.
func (t *Table) Measured() string {
	day, _, _ := strings.Cut(cmp.Or(t.Began, t.Run.Began), "T")
	rounds := map[int]bool{}
	for _, s := range t.samples {
		rounds[s.Round] = true
	}
	in := "in one round"
	if len(rounds) > 1 {
		in = fmt.Sprintf("in %d rounds", len(rounds))
	}
	return day + ", commit " + cmp.Or(t.Commit, t.Run.Commit) + ", " + in
}

// Rival returns the name of the program that the table compares Ottla with.
func (t *Table) Rival() string {
	if slices.ContainsFunc(t.samples, func(s results.Sample) bool { return s.Broker == results.MirrorMaker }) {
		return "MirrorMaker"
	}
	return "Kafka"
}

// WarmUp lists, for each row of the table, how long Kafka's warm-up took.
func (t *Table) WarmUp() string {
	var rows []string
	seconds, unsettled := map[string]float64{}, map[string]map[results.Broker]bool{}
	for _, s := range t.Run.Samples {
		if s.Section == t.Name && s.Round == 0 && s.Seconds > 0 {
			if seconds[s.Row] == 0 {
				rows, unsettled[s.Row] = append(rows, s.Row), map[results.Broker]bool{}
			}
			seconds[s.Row] += s.Seconds
			// Only the last warm-up run shows whether the results became stable.
			unsettled[s.Row][s.Broker] = s.Note != ""
		}
	}
	for i, row := range rows {
		rows[i] = fmt.Sprintf("%.0f", seconds[row])
		if unsettled[row][results.Kafka] || unsettled[row][results.KafkaFsync] || unsettled[row][results.MirrorMaker] {
			rows[i] += " (not settled)"
		}
	}
	return strings.Join(rows, ", ")
}

// clientLimits reports whether the client was the bottleneck in a row of the table. That is the case if it kept a core
// busy and used at least twice the broker's processor time, against both Kafka and Ottla in their default
// configurations.
func (t *Table) clientLimits(row string) bool {
	const busyCore = 0.9
	for _, broker := range []results.Broker{results.Kafka, results.Ottla} {
		var runs, clientCores, brokerCores float64
		for _, s := range t.samples {
			if s.Row == row && s.Broker == broker {
				runs, clientCores, brokerCores = runs+1, clientCores+s.Values[results.ClientCores], brokerCores+s.Values[results.BrokerCores]
			}
		}
		if runs == 0 || clientCores < busyCore*runs || clientCores < 2*brokerCores {
			return false
		}
	}
	return true
}

// columns lists the brokers in the order of their columns.
var columns = []struct {
	broker results.Broker
	title  string
}{
	{results.Kafka, "Kafka"},
	{results.KafkaFsync, "Kafka, fsync"},
	{results.MirrorMaker, "MirrorMaker 2"},
	{results.OttlaBefore, "Ottla before, no fsync"},
	{results.OttlaNoFsync, "Ottla, no fsync"},
	{results.OttlaBeforeFsync, "Ottla before"},
	{results.Ottla, "Ottla"},
	{results.Null, "does nothing"},
	{results.NullDisk, "only writes and fsyncs"},
}

// comparisons lists the columns that show by which factor Ottla is better than Kafka.
var comparisons = []struct {
	title        string
	kafka, ottla results.Broker
}{
	{"neither fsyncs", results.Kafka, results.OttlaNoFsync},
	{"both fsync", results.KafkaFsync, results.Ottla},
	{"as shipped", results.Kafka, results.Ottla},
	{"times better", results.MirrorMaker, results.Ottla},
}

// line is one printed line of a table. It shows one metric of one load.
type line struct {
	row    string
	title  string
	better results.Better
	cells  map[results.Broker]*cell
}

// cell holds one broker's values from all rounds.
type cell struct {
	values []float64 // sorted
	text   string    // printed instead of a number
}

// lines returns a line for each combination of row and metric that was measured.
func (t *Table) lines(details bool) (out []*line) {
	for _, m := range t.Metrics {
		if m.Detail != details {
			continue
		}
		rows := map[string]*line{}
		for _, s := range t.samples {
			value, measured := s.Values[m.Name]
			text := s.Texts[m.Name]
			if !measured && text == "" {
				continue
			}
			l := rows[s.Row]
			if l == nil {
				l = &line{row: s.Row, title: title(s.Row, m), better: m.Better, cells: map[results.Broker]*cell{}}
				rows[s.Row] = l
				out = append(out, l)
			}
			c := l.cells[s.Broker]
			if c == nil {
				c = &cell{}
				l.cells[s.Broker] = c
			}
			if c.text = text; text == "" {
				c.values = append(c.values, value)
				slices.Sort(c.values)
			}
		}
	}
	return out
}

func title(row string, m results.Metric) string {
	if m.Title != "" {
		row += ": " + m.Title
	}
	if m.Unit != "" {
		row += " (" + m.Unit + ")"
	}
	return row
}

func (c *cell) median() float64 {
	n := len(c.values)
	return (c.values[(n-1)/2] + c.values[n/2]) / 2
}

// String returns the median, followed by the minimum and maximum in small print.
func (c *cell) String() string {
	switch {
	case c == nil:
		return ""
	case len(c.values) == 0:
		return c.text
	case len(c.values) == 1:
		return number(c.values[0])
	}
	return fmt.Sprintf("%s <sub>%s - %s</sub>", number(c.median()), number(c.values[0]), number(c.values[len(c.values)-1]))
}

// compare returns the factor by which Ottla's median is better than Kafka's. The second result is true if the ranges of
// their values do not overlap. The third is false if the two cannot be compared, for example because a value is
// missing.
func (l *line) compare(kafka, ottla results.Broker) (times float64, clear, ok bool) {
	k, o := l.cells[kafka], l.cells[ottla]
	if k == nil || o == nil || len(k.values) == 0 || len(o.values) == 0 || l.better == results.Fact {
		return 0, false, false
	}
	times = o.median() / k.median()
	if l.better == results.Lower {
		times = k.median() / o.median()
	}
	overlap := k.values[0] <= o.values[len(o.values)-1] && o.values[0] <= k.values[len(k.values)-1]
	return times, !overlap, !math.IsNaN(times)
}

// Main returns the table of the main metrics as Markdown, or "" if it has no lines.
func (t *Table) Main() string { return t.markdown(t.lines(false)) }

// Details returns the table of the detail metrics (processor time) as Markdown, or "" if it has no lines.
func (t *Table) Details() string { return t.markdown(t.lines(true)) }

func (t *Table) markdown(lines []*line) string {
	if len(lines) == 0 {
		return ""
	}
	head, table := []string{""}, make([][]string, len(lines))
	for i, l := range lines {
		table[i] = []string{l.title}
		if t.clientLimits(l.row) {
			table[i][0] += " †"
		}
	}
	add := func(title string, text func(*line) string) {
		column := make([]string, len(lines))
		for i, l := range lines {
			column[i] = text(l)
		}
		if strings.Join(column, "") == "" {
			return
		}
		head = append(head, title)
		for i := range lines {
			table[i] = append(table[i], column[i])
		}
	}
	for _, c := range columns {
		add(c.title, func(l *line) string { return l.cells[c.broker].String() })
	}
	for _, c := range comparisons {
		add(c.title, func(l *line) string {
			times, clear, ok := l.compare(c.kafka, c.ottla)
			switch {
			case !ok:
				return ""
			case !clear:
				return "≈ " + number(times)
			case times < 1:
				return "**" + number(times) + "**"
			}
			return number(times)
		})
	}
	var out strings.Builder
	for _, cells := range slices.Concat([][]string{head, slices.Repeat([]string{"---"}, len(head))}, table) {
		fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | "))
	}
	return out.String()
}

// Losses describes each result in the table for which even Kafka's worst round was better than Ottla's best.
func (t *Table) Losses() (out []string) {
	for _, l := range append(t.lines(false), t.lines(true)...) {
		for _, c := range comparisons {
			if times, clear, ok := l.compare(c.kafka, c.ottla); ok && clear && times < 1 {
				out = append(out, fmt.Sprintf("%s, %s: %s", l.title, c.title, number(times)))
			}
		}
	}
	return out
}

// number formats v with three significant digits and thousands separators.
func number(v float64) string {
	if math.IsInf(v, 0) {
		return "∞"
	}
	if v != 0 {
		unit := math.Pow(10, math.Floor(math.Log10(math.Abs(v)))-2)
		v = math.Round(v/unit) * unit
	}
	digits := 0
	if a := math.Abs(v); a > 0 && a < 100 {
		digits = min(2-int(math.Floor(math.Log10(a))), 4)
	}
	text := strconv.FormatFloat(v, 'f', digits, 64)
	for at := strings.IndexByte(text+".", '.') - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}
