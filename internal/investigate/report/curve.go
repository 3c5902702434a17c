package report

import (
	"math"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/past"
)

// The glyphs of a sparkline, from silence to the highest rate.
const (
	sparkBlocks = "▁▂▃▄▅▆▇█"
	sparkASCII  = "_.:-=+*#"
)

const (
	// sparkColumnsMin and sparkColumnsMax bound the space that is reserved for a sparkline.
	sparkColumnsMin, sparkColumnsMax = 14, 42
	// silentShare is the share of the highest rate up to which a sparkline shows silence.
	silentShare = 0.02
)

// A leakCurve is the curve of one row in the table of leaks.
type leakCurve struct {
	*past.Curve
	title string // what it counts, such as "New producer entries in orders"
	words string // its period, rhythm and growth
}

// newLeakCurve returns nil if the leak has no curve.
func newLeakCurve(title string, curve *past.Curve, pace diagnose.Pace) *leakCurve {
	if curve == nil || len(curve.PerSecond) == 0 || curve.StepSeconds <= 0 {
		return nil
	}
	c := &leakCurve{Curve: curve, title: title}
	rhythm := curve.Rhythm
	switch {
	case rhythm != "" && pace.Activity == diagnose.Stopped:
		rhythm += ", until it stopped"
	case rhythm == "steady" && pace.Paused:
		rhythm += ", until it paused"
	case rhythm == "steady" && curve.WeeklyGrowth > 0:
		rhythm = "continuous"
	}
	c.words = phrase.SpanInWords(c.seconds())
	if rhythm != "" {
		c.words += ": " + rhythm
	}
	if curve.WeeklyGrowth > 0 {
		c.words += "; up " + phrase.Percent(curve.WeeklyGrowth) + " in a week"
	}
	return c
}

func (c *leakCurve) seconds() float64 { return c.StepSeconds * float64(len(c.PerSecond)) }

// sparkline draws the curve in at most so many columns.
func (c *leakCurve) sparkline(columns int, glyphs string) string {
	levels := []rune(glyphs)
	rates := c.resampled(columns)
	line := make([]rune, len(rates))
	highest := slices.Max(rates)
	for i, rate := range rates {
		line[i] = levels[0]
		if rate > silentShare*highest {
			line[i] = levels[max(int(math.Round(rate/highest*float64(len(levels)-1))), 1)]
		}
	}
	return string(line)
}

// resampled returns the mean rates in at most n equal intervals, of which the last ends with the curve. Long intervals
// are a divisor or a multiple of a day, because others would show a beat that a daily rhythm does not have.
func (c *leakCurve) resampled(n int) []float64 {
	const hour = 3600
	length := max(c.seconds()/float64(n), c.StepSeconds)
	for _, hours := range []float64{1, 2, 3, 4, 6, 8, 12, 24, 48, 72} {
		if length > hour/2 && length <= hours*hour {
			length = hours * hour
			break
		}
	}
	rates := make([]float64, max(int(math.Round(c.seconds()/length)), 1))
	steps := length / c.StepSeconds
	for i := range rates {
		to := float64(len(c.PerSecond)) - float64(len(rates)-1-i)*steps
		from := max(to-steps, 0)
		// Each step counts by its overlap with the interval.
		for step := math.Floor(from); step < to; step++ {
			rates[i] += c.PerSecond[int(step)] * (min(step+1, to) - max(step, from)) / (to - from)
		}
	}
	return rates
}

// curve writes a sparkline and its description. They take one line unless the terminal is too narrow.
func (p *printer) curve(indent int, c *leakCurve) {
	glyphs := sparkBlocks
	if p.style.ASCII {
		glyphs = sparkASCII
	}
	line := c.sparkline(min(max(p.style.Width-indent-2-Columns(c.words), sparkColumnsMin), sparkColumnsMax), glyphs)
	p.hang(spaces(indent)+p.paint(cyan, line)+"  ", indent+Columns(line)+2, c.words, "")
}
