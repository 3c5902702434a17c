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

// newChart draws values, in which NaN marks a step without a sample. format formats a value for the labels.
func newChart(title string, values *curve, format func(float64) string) *chart {
	var sampled []int // indexes into values
	for i := range values {
		if hasSample(values, i) {
			sampled = append(sampled, i)
		}
	}
	if len(sampled) == 0 {
		return &chart{Title: title, Summary: "No samples yet."}
	}
	first := sampled[0]
	last := sampled[len(sampled)-1]
	peak := first
	for _, i := range sampled {
		if values[i] >= values[peak] {
			peak = i
		}
	}
	top := scaleTop(values[peak])
	line, area := chartPaths(values, top)
	at := func(i int) string {
		if i == len(values)-1 {
			return format(values[i]) + " now"
		}
		return format(values[i]) + ", " + phrase.Span(float64(len(values)-1-i)*historyStep.Seconds()) + " ago"
	}
	summary := fmt.Sprintf("First: %s. Highest: %s. Latest: %s.", at(first), at(peak), at(last))
	if len(sampled) < last-first+1 {
		summary += " Some samples are missing."
	}
	return &chart{Title: title, Top: format(top), Line: line, Area: area, Summary: summary}
}

// hasSample reports whether step i has a sample. i may be out of range.
func hasSample(values *curve, i int) bool { return i >= 0 && i < len(values) && !math.IsNaN(values[i]) }

// chartPaths returns the SVG paths of a curve and of the area below it, on a scale from zero to top.
func chartPaths(values *curve, top float64) (linePath, areaPath string) {
	var line, area, run strings.Builder
	for i, v := range values {
		if !hasSample(values, i) {
			continue
		}
		// Each run of samples spans the full width of its steps, so that a single sample is visible too.
		y := chartHeight * (1 - v/top)
		if !hasSample(values, i-1) {
			run.Reset()
			fmt.Fprintf(&run, "%d,%.0f", i, y)
			fmt.Fprintf(&area, "M%d,%d ", i, chartHeight)
		}
		fmt.Fprintf(&run, " %d,%.0f", i+1, y)
		if !hasSample(values, i+1) {
			fmt.Fprintf(&line, "M%s", &run)
			fmt.Fprintf(&area, "%sV%dZ", &run, chartHeight)
		}
	}
	return line.String(), area.String()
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
