package report

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"ottla/bench/results"
)

// Line selects one metric of one load for the summary.
type Line struct {
	Label                string
	Section, Row, Metric string
	Ottla                results.Broker // the kind of Ottla that is compared with Kafka
	Limit                Limit          // may be zero
	ChartOnly            bool           // omits the line from the table, which must stay short
}

// Limit selects the best result that Ottla could have in a line, from the same row.
type Limit struct {
	Label, Metric string
	Broker        results.Broker
}

// compared is a line of the summary with its results.
type compared struct {
	Line
	unit     string
	cells    map[results.Broker]*cell
	times    float64 // the factor by which Ottla is better
	clear    bool    // the rounds of the two brokers do not overlap
	oneRound bool
	limit    *cell // may be nil
}

// Summary holds the lines of the summary that have results for both brokers.
type Summary struct {
	lines []compared
	kafka []string // the versions of Apache Kafka
	leak  string   // the first row of the table; may be empty
}

func summaryOf(lines []Line, tables []*Table) (s Summary) {
	for _, want := range lines {
		for _, t := range tables {
			l := t.find(want.Row, want.Metric)
			if t.Name != want.Section || l == nil {
				continue
			}
			var limit *cell
			if limits := t.find(want.Row, want.Limit.Metric); limits != nil {
				limit = limits.cells[want.Limit.Broker]
			}
			if times, clear, ok := l.compare(results.Kafka, want.Ottla); ok {
				oneRound := l.hasOneRound(results.Kafka, want.Ottla)
				want.Label += t.coldMark(l.row)
				s.lines = append(s.lines, compared{want, l.metric.Unit, l.cells, times, clear, oneRound, limit})
				if version := t.run.Versions["Apache Kafka"]; !slices.Contains(s.kafka, version) {
					s.kafka = append(s.kafka, version)
				}
			}
		}
	}
	return s
}

// find returns the line of a main metric, or nil.
func (t *Table) find(row, metric string) *line {
	for _, l := range t.lines(false) {
		if l.row == row && l.metric.Name == metric {
			return l
		}
	}
	return nil
}

// Table returns the summary as Markdown, with one median in each cell. The better one is bold if it was better in every
// round. A line with only one round has no median, and shows no winner; its label says so.
func (s Summary) Table() string {
	var out strings.Builder
	fmt.Fprintf(&out, "|  | Ottla | Kafka %s |\n| --- | ---: | ---: |\n", strings.Join(s.kafka, " or "))
	out.WriteString(s.leak)
	for _, l := range s.lines {
		if l.ChartOnly {
			continue
		}
		hasWinner := l.clear && !l.oneRound
		label := l.label()
		if l.limit != nil {
			label += fmt.Sprintf(" (%s allows %s)", l.Limit.Label, l.figure(l.limit, false))
		}
		ottla := l.figure(l.cells[l.Ottla], hasWinner && l.times > 1)
		kafka := l.figure(l.cells[results.Kafka], hasWinner && l.times < 1)
		fmt.Fprintf(&out, "| %s | %s | %s |\n", label, ottla, kafka)
	}
	return out.String()
}

func (l compared) label() string {
	if l.oneRound {
		return l.Label + " (1 round)"
	}
	return l.Label
}

func (l compared) figure(c *cell, bold bool) string {
	text := strings.Replace(number(c.median())+" "+l.unit, " 1/s", "/s", 1)
	if bold {
		return "**" + text + "**"
	}
	return text
}

// chart returns an SVG with a bar for each line, on a logarithmic scale: to the right if Ottla is better, and to the
// left if Kafka is.
func (s Summary) chart() []byte {
	const labels, middle, perDecade, step, factorMax = 400, 650, 85, 24, 200
	end := top + step*len(s.lines)
	c := newCanvas(end+24, "How many times better Ottla or Kafka is",
		"ratios of the medians, on a logarithmic scale; a pale bar means that the rounds overlap", "")
	c.text(middle-10, top-10, "strong end", "Kafka is better")
	c.text(middle+10, top-10, "strong", "Ottla is better")
	for decade := -2; decade <= 2; decade++ {
		fmt.Fprintf(c, "<path class=\"grid\" d=\"M%d %dV%d\"/>\n", middle+decade*perDecade, top, end)
	}
	for i, l := range s.lines {
		y := float64(top + step*i + step/2)
		factor := l.times
		class := "bar ottla"
		direction := 1.0
		anchor := ""
		if factor < 1 {
			factor = 1 / factor
			class = "bar kafka"
			direction = -1
			anchor = "end"
		}
		if !l.clear {
			class += " pale"
		}
		length := direction * max(perDecade*math.Log10(min(factor, factorMax)), 1)
		c.text(labels, y+4, "end", "%s", html.EscapeString(strings.ReplaceAll(l.label(), "`", "")))
		fmt.Fprintf(c, "<path class=\"%s\" d=\"M%d %.0fh%.1f\"/>\n", class, middle, y, length)
		c.text(middle+length+direction*6, y+4, strings.TrimSpace("mute "+anchor), "%s×", number(factor))
	}
	return c.finish()
}
