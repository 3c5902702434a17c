package report

import (
	"cmp"
	"html/template"
	"math"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
)

// curveFiguresMax is the number of leaks that get a chart.
const curveFiguresMax = 5

// A Figure is a chart for a web page, whose style sheet provides the colours. Title and Caption are not escaped.
type Figure struct {
	Title, Caption string
	SVG            template.HTML
}

// Figures returns the charts of the largest leaks over time, and then that of the heap with its forecast.
func Figures(v *diagnose.Verdict) (figures []Figure) {
	for _, c := range leakTable(v, nil).curves {
		if c != nil && len(figures) < curveFiguresMax {
			figures = append(figures, c.figure())
		}
	}
	if len(v.Course) > 1 && v.Worst != nil && v.Life.Bounded == "" {
		figures = append(figures, courseFigure(v))
	}
	return figures
}

func (c *leakCurve) figure() Figure {
	highest := slices.Max(c.PerSecond)
	unit := "/s"
	per := 1.0
	// A rate below 1 is shown in a longer unit.
	for _, longer := range []string{"/min", "/h"} {
		if highest*per < 1 {
			unit = longer
			per = per * 60
		}
	}
	var s svg
	s.begin(chartHeight, c.title+" over "+c.words)
	from := seconds(c.From)
	step := round125(highest * per / ticks)
	label := func(rate float64) string { return short(rate) + unit }
	x, y := s.axes(from, from+c.seconds(), max(math.Ceil(highest*per/step), 1)*step, label, step)
	outline := [][2]float64{{x.at, y.at}}
	for i, rate := range c.PerSecond {
		start := from + float64(i)*c.StepSeconds
		height := y.of(rate * per)
		outline = append(outline, [2]float64{x.of(start), height}, [2]float64{x.of(start + c.StepSeconds), height})
	}
	s.polyline("bar", append(outline, [2]float64{x.until, y.at}))
	caption := "Over " + c.words + ". Each bar is the mean of " + phrase.SpanInWords(c.StepSeconds) + "."
	return Figure{c.title, caption, s.end()}
}

// courseFigure draws the leaked memory on the fullest broker. The limit is a zone, because the verdict's earliest and
// latest times assume different sizes for the rest of the heap.
func courseFigure(v *diagnose.Verdict) Figure {
	f := Figure{
		Title:   "Leaked memory on the fullest broker",
		Caption: "The dashed line is the forecast, and the band around it is its range.",
	}
	h := v.Worst
	size := cmp.Or(h.HeapMax, h.JudgedMax)
	highest := size
	for _, p := range v.Course {
		if !p.At.After(v.At) {
			highest = max(highest, p.Bytes)
		}
	}
	var s svg
	s.begin(chartHeight, f.Title+", with a forecast")
	x, y := s.byteAxes(seconds(v.Course[0].At), seconds(v.Course[len(v.Course)-1].At), highest)
	limit := "assumed heap of " + phrase.Bytes(size)
	if h.HeapMax > 0 {
		limit = "heap of " + phrase.Bytes(size)
		earliest := y.of(forecast.Fillable*size - h.RestMost)
		latest := y.of(size - h.RestLeast)
		s.rect("error", x.at, latest, x.until-x.at, earliest-latest)
		f.Caption += " The red zone is the range in which a leak would fill the heap, which also holds other data."
	} else {
		f.Caption += " A heap is full well below the red line, because it also holds other data."
	}
	s.line("limit", x.at, y.of(size), x.until, y.of(size))
	now := x.of(seconds(v.At))
	anchor := "start"
	at := x.at + 6
	if now < chartWidth/2 {
		anchor = "end"
		at = x.until - 6
	}
	s.text("label", anchor, at, y.of(size)-5, limit)

	var past, future, lower, upper [][2]float64
	for _, p := range v.Course {
		point := func(bytes float64) [2]float64 { return [2]float64{x.of(seconds(p.At)), y.of(bytes)} }
		if !p.At.After(v.At) {
			past = append(past, point(p.Bytes))
			future = nil
			lower = nil
			upper = nil
		}
		// The line ends where it leaves the chart. Along the edge, it would look like a leak that levels off.
		if len(future) == 0 || future[len(future)-1][1] > y.until {
			future = append(future, point(p.Bytes))
		}
		lower = append(lower, point(p.Least))
		upper = append(upper, point(p.Most))
	}
	slices.Reverse(lower)
	s.polyline("range", append(upper, lower...))
	s.polyline("curve", past)
	s.polyline("curve forecast", future)
	s.mark("now", now, top+12, "scan")
	f.SVG = s.end()
	return f
}
