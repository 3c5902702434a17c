package console

import (
	"fmt"
	"math"
	"strings"

	"ottla/internal/base/phrase"
)

// chartHeight is the height of the viewBox in chart.html. Its width is one unit for each step.
const chartHeight = 100

// chart is a curve, ready to be drawn as SVG.
type chart struct {
	Title      string
	Top        string // the upper end of the scale, which starts at zero
	Line, Area string // SVG paths; empty if there are no samples
	Summary    string // the text alternative
}

func perSecond(v float64) string { return strings.TrimSuffix(rate(v), ".0") + "/s" }

func newChart(title string, values *curve, format func(float64) string) *chart {
	known := func(i int) bool { return i >= 0 && i < len(values) && !math.IsNaN(values[i]) }
	first := -1
	last := -1
	peak := -1
	count := 0
	for i, v := range values {
		if !known(i) {
			continue
		}
		count++
		if first < 0 {
			first = i
			peak = i
		}
		last = i
		if v >= values[peak] {
			peak = i
		}
	}
	if count == 0 {
		return &chart{Title: title, Summary: "No samples yet."}
	}
	top := scaleTop(values[peak])
	var line, area, run strings.Builder
	for i, v := range values {
		if !known(i) {
			continue
		}
		// Each run of samples spans the full width of its steps, so that a single sample is visible too.
		y := chartHeight * (1 - v/top)
		if !known(i - 1) {
			run.Reset()
			fmt.Fprintf(&run, "%d,%.0f", i, y)
			fmt.Fprintf(&area, "M%d,%d ", i, chartHeight)
		}
		fmt.Fprintf(&run, " %d,%.0f", i+1, y)
		if !known(i + 1) {
			fmt.Fprintf(&line, "M%s", &run)
			fmt.Fprintf(&area, "%sV%dZ", &run, chartHeight)
		}
	}
	at := func(i int) string {
		if i == len(values)-1 {
			return format(values[i]) + " now"
		}
		return format(values[i]) + ", " + phrase.Span(float64(len(values)-1-i)*historyStep.Seconds()) + " ago"
	}
	summary := fmt.Sprintf("First: %s. Highest: %s. Latest: %s.", at(first), at(peak), at(last))
	if count <= last-first {
		summary += " Some samples are missing."
	}
	return &chart{Title: title, Top: format(top), Line: line.String(), Area: area.String(), Summary: summary}
}

// scaleTop returns the first of 1, 2, 5, 10, 20 and so on that is not below peak.
func scaleTop(peak float64) float64 {
	for power := 1.0; ; power *= 10 {
		for _, factor := range []float64{1, 2, 5} {
			if factor*power >= peak {
				return factor * power
			}
		}
	}
}
