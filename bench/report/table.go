package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"ottla/bench/results"
)

// Table holds the results of one section.
type Table struct {
	results.Section
	run     *results.Run
	samples []results.Sample // without those of the warm-up
	Notes   []string         // errors of failed samples
}

// tableOf returns a run's table of a section.
func tableOf(section results.Section, run *results.Run) *Table {
	t := &Table{Section: section, run: run}
	for _, s := range run.Samples {
		if s.Section != section.Name {
			continue
		}
		if s.Round > 0 {
			t.samples = append(t.samples, s)
		}
		if s.Note != "" {
			first, _, _ := strings.Cut(s.Note, "\n")
			when := fmt.Sprint("round ", s.Round)
			if s.Round == 0 {
				when = "the warm-up"
			}
			t.Notes = append(t.Notes, fmt.Sprintf("%s on `%s`, in %s: %s.", s.Row, s.Broker, when, first))
		}
	}
	return t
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
				runs++
				clientCores += s.Values[results.ClientCores]
				brokerCores += s.Values[results.BrokerCores]
			}
		}
		if runs == 0 || clientCores < busyCore*runs || clientCores < 2*brokerCores {
			return false
		}
	}
	return true
}

// coldMark returns the text to append to the title of a row if Kafka was measured before it was warm.
func (t *Table) coldMark(row string) string {
	var runs, share float64
	for _, s := range t.samples {
		if s.Row == row && s.Broker == results.Kafka {
			runs++
			share += s.Values[results.CompilerShare]
		}
	}
	if share > results.ColdShare*runs {
		return " (Kafka not warm)"
	}
	return ""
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
	{results.OttlaBucket, "Ottla, bucket"},
	{results.OttlaPostgres, "Ottla, PostgreSQL"},
	{results.Null, "does nothing"},
	{results.NullDisk, "only writes and fsyncs"},
	{results.NullLog, "only appends and fsyncs"},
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
	{"on a bucket", results.Kafka, results.OttlaBucket},
	{"with PostgreSQL", results.Kafka, results.OttlaPostgres},
}

// line is one printed line of a table. It shows one metric of one load.
type line struct {
	row    string
	title  string
	metric results.Metric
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
				l = &line{row: s.Row, title: title(s.Row, m), metric: m, cells: map[results.Broker]*cell{}}
				rows[s.Row] = l
				out = append(out, l)
			}
			c := l.cells[s.Broker]
			if c == nil {
				c = &cell{}
				l.cells[s.Broker] = c
			}
			c.text = text
			if text == "" {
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
	return fmt.Sprintf("%s <sub>%s–%s</sub>",
		number(c.median()), number(c.values[0]), number(c.values[len(c.values)-1]))
}

// compare returns the factor by which Ottla's median is better than Kafka's. The second result is true if the ranges of
// their values do not overlap. The third is false if the two cannot be compared, for example because a value is
// missing.
func (l *line) compare(kafka, ottla results.Broker) (times float64, clear, ok bool) {
	k := l.cells[kafka]
	o := l.cells[ottla]
	measured := func(c *cell) bool { return c != nil && len(c.values) > 0 }
	if !measured(k) || !measured(o) || l.metric.Better == results.Fact || l.isFixedHeap(kafka) {
		return 0, false, false
	}
	times = o.median() / k.median()
	if l.metric.Better == results.Lower {
		times = k.median() / o.median()
	}
	overlap := k.values[0] <= o.values[len(o.values)-1] && o.values[0] <= k.values[len(k.values)-1]
	return times, !overlap, !math.IsNaN(times)
}

// isFixedHeap reports whether a cell has Kafka's memory. Its JVM gets a heap of a fixed size, and in time touches all
// of it under any load, so the figure shows that setting and not what the load needs.
func (l *line) isFixedHeap(broker results.Broker) bool {
	return broker.IsKafka() && l.metric.Name == results.ResidentMemory
}

// text returns a broker's cell as Markdown.
func (l *line) text(broker results.Broker) string {
	if l.cells[broker] != nil && l.isFixedHeap(broker) {
		return l.cells[broker].String() + " (fixed heap)"
	}
	return l.cells[broker].String()
}

// hasOneRound reports whether one of two brokers that can be compared was measured only once.
func (l *line) hasOneRound(kafka, ottla results.Broker) bool {
	return len(l.cells[kafka].values) == 1 || len(l.cells[ottla].values) == 1
}

// Main returns the table of the main metrics as Markdown, or "" if it has no lines.
func (t *Table) Main() string { return t.markdown(t.lines(false)) }

// Details returns the table of the detail metrics (processor time) as Markdown, or "" if it has no lines.
func (t *Table) Details() string { return t.markdown(t.lines(true)) }

func (t *Table) markdown(lines []*line) string {
	if len(lines) == 0 {
		return ""
	}
	head := []string{""}
	table := make([][]string, len(lines))
	for i, l := range lines {
		table[i] = []string{l.title + t.coldMark(l.row)}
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
		add(c.title, func(l *line) string { return l.text(c.broker) })
	}
	for _, c := range comparisons {
		add(c.title, func(l *line) string {
			times, clear, ok := l.compare(c.kafka, c.ottla)
			switch {
			case !ok:
				return ""
			case !clear:
				return "≈ " + number(times)
			case times < 1 && !l.hasOneRound(c.kafka, c.ottla):
				return "**" + number(times) + "**"
			}
			return number(times)
		})
	}
	var out strings.Builder
	fmt.Fprintf(&out, "| %s |\n%s|\n", strings.Join(head, " | "), strings.Repeat("|---", len(head)))
	for _, cells := range table {
		fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | "))
	}
	return out.String()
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
