package report

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"ottla/bench/results"
)

// The size of the picture and the edges of its plot area, in pixels.
const (
	width, height            = 900, 430
	left, right, top, bottom = 84, 750, 90, 370
)

const style = `<style>
text{font:13px system-ui,-apple-system,"Segoe UI","Liberation Sans",Arial,sans-serif;fill:#1f2328}
.title{font-size:17px;font-weight:600}.mute{fill:#59636e}.end{text-anchor:end}.mid{text-anchor:middle}.strong{font-weight:600}
.ground{fill:#fff;stroke:#d0d7de}.grid{stroke:#e3e7eb}.curve{fill:none;stroke-width:2.5;stroke-linejoin:round}.kafka{stroke:#d55e00}.ottla{stroke:#0072b2}.cross{stroke-width:5}.bar{stroke-width:14}.pale{opacity:.4}
@media (prefers-color-scheme:dark){text{fill:#e6edf3}.mute{fill:#9da7b1}.ground{fill:#0d1117;stroke:#3d444d}.grid{stroke:#262c34}.kafka{stroke:#f0883e}.ottla{stroke:#56b4e9}}
</style>
`

// canvas is an SVG that is being written.
type canvas struct{ strings.Builder }

// newCanvas starts a picture with a title and a subtitle. The description is for screen readers, and must be escaped.
func newCanvas(height int, title, subtitle, description string) *canvas {
	c := &canvas{}
	fmt.Fprintf(c, "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 %d %d\" role=\"img\" aria-labelledby=\"t\">\n", width, height)
	fmt.Fprintf(c, "<title id=\"t\">%s</title>\n%s", strings.TrimSpace(title+". "+description), style)
	fmt.Fprintf(c, "<rect class=\"ground\" x=\"0.5\" y=\"0.5\" width=\"%d\" height=\"%d\" rx=\"8\"/>\n", width-1, height-1)
	c.text(20, 30, "title", "%s", title)
	c.text(20, 52, "mute", "%s", subtitle)
	return c
}

func (c *canvas) text(x, y float64, class, format string, args ...any) {
	fmt.Fprintf(c, "<text x=\"%.0f\" y=\"%.0f\" class=\"%s\">%s</text>\n", x, y, class, fmt.Sprintf(format, args...))
}

func (c *canvas) finish() []byte { return []byte(c.String() + "</svg>\n") }

// picture returns an SVG plot of each broker's memory against its number of producer entries, or nil if the table lacks
// a curve. The x axis extends past the end of Kafka's curve, which is marked with a cross if Kafka died. Ottla's curve
// is clipped at the end of the axis.
func picture(t *Table) []byte {
	curves := map[results.Broker][][2]float64{}
	ends := map[results.Broker]string{}
	for _, s := range t.samples {
		if len(s.Curve) > 0 {
			curves[s.Broker] = s.Curve
			ends[s.Broker] = html.EscapeString(s.Texts["end"])
		}
	}
	kafka := curves[results.Kafka]
	ottla := curves[results.Ottla]
	if kafka == nil || ottla == nil {
		return nil
	}
	const beyond = 2.6
	xMax := kafka[len(kafka)-1][0] * beyond
	last := ottla[len(ottla)-1]
	peak := 0.0
	for _, p := range ottla {
		peak = max(peak, p[1])
	}
	ottla = slices.DeleteFunc(slices.Clone(ottla), func(p [2]float64) bool { return p[0] > xMax })
	highest := 0.0
	for _, p := range slices.Concat(kafka, ottla) {
		highest = max(highest, p[1])
	}
	highest = math.Ceil(highest/100) * 100
	x := func(v float64) float64 { return left + (right-left)*v/xMax }
	y := func(v float64) float64 { return bottom - (bottom-top)*v/highest }

	out := newCanvas(height, "Memory under a storm of single-use producers",
		"resident memory in MiB; Kafka has a heap of 256 MiB",
		fmt.Sprintf("Kafka: %s. Ottla: %s.", ends[results.Kafka], ends[results.Ottla]))
	text := out.text
	for v := 0.0; v <= highest; v += 100 {
		fmt.Fprintf(out, "<path class=\"grid\" d=\"M%d %.1fH%d\"/>\n", left, y(v), right)
		text(left-8, y(v)+4, "mute end", "%.0f", v)
	}
	step := math.Pow(10, math.Floor(math.Log10(xMax)))
	if xMax/step < 3 {
		step /= 2
	}
	for v := 0.0; v <= xMax; v += step {
		text(x(v), bottom+20, "mute mid", "%s", number(v))
	}
	text((left+right)/2, bottom+42, "mute mid", "producer entries (one per producer and partition)")
	for _, c := range []struct {
		class  results.Broker
		points [][2]float64
	}{{results.Kafka, kafka}, {results.Ottla, ottla}} {
		fmt.Fprintf(out, "<path class=\"curve %s\" d=\"M", c.class)
		for _, p := range c.points {
			fmt.Fprintf(out, " %.1f %.1f", x(p[0]), y(p[1]))
		}
		out.WriteString("\"/>\n")
	}
	died := kafka[len(kafka)-1]
	if strings.HasPrefix(ends[results.Kafka], results.Silent) {
		fmt.Fprintf(out, "<path class=\"cross kafka\" d=\"M%.0f %.0fl18 18m0 -18l-18 18\"/>\n", x(died[0])-9, y(died[1])-9)
	}
	text(x(died[0])+20, y(died[1])+5, "strong", "Kafka: %s, at %s entries", ends[results.Kafka], number(died[0]))
	text(right, y(ottla[len(ottla)-1][1])-12, "strong end",
		"Ottla goes on to %s entries, in %s MiB (peak: %s MiB)", number(last[0]), number(last[1]), number(peak))
	return out.finish()
}
