package history

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/sim/world"
)

// scrapeHistory has the scrapes of one cluster, oldest first. An expression is evaluated at the last.
type scrapeHistory []timedScrape

type timedScrape struct {
	at time.Time
	world.Scraped
}

// promVector has the series by their labels in printed form.
type promVector map[string]promSeries

type promSeries struct {
	labels map[string]string // nil for a scalar
	value  float64
}

type promExpr func(scrapeHistory) promVector

const scalarKey = "scalar"

func promScalar(value float64) promVector { return promVector{scalarKey: {value: value}} }

func (v promVector) put(labels map[string]string, value float64) {
	v[fmt.Sprint(labels)] = promSeries{labels, value}
}

// promMetric adds the label instance. The labels job, namespace and cluster are the same for all, so they are absent.
func promMetric(name string) promExpr {
	return func(s scrapeHistory) promVector {
		out := promVector{}
		for _, x := range s[len(s)-1].Scraped[name] {
			labels := map[string]string{"instance": fmt.Sprint(x.Broker)}
			maps.Copy(labels, x.Labels)
			out.put(labels, x.Value)
		}
		return out
	}
}

// selected keeps the series with the wanted labels. A name that ends with ! is the left side of !=.
func selected(x promExpr, wanted map[string]string) promExpr {
	return func(s scrapeHistory) promVector {
		out := x(s)
		for name, value := range wanted {
			name, negated := strings.CutSuffix(name, "!")
			maps.DeleteFunc(out, func(_ string, x promSeries) bool { return (x.labels[name] == value) == negated })
		}
		return out
	}
}

// labelFilter keeps only the listed labels, or all others.
type labelFilter struct {
	only  bool
	names []string
}

func (f labelFilter) apply(labels map[string]string) map[string]string {
	out := maps.Clone(labels)
	maps.DeleteFunc(out, func(name, _ string) bool { return slices.Contains(f.names, name) != f.only })
	return out
}

func (f labelFilter) index(v promVector) promVector {
	out := promVector{}
	for _, x := range v {
		out.put(f.apply(x.labels), x.value)
	}
	return out
}

func sumOfValues(all []float64) (sum float64) {
	for _, x := range all {
		sum += x
	}
	return sum
}

var promAggregates = map[string]func([]float64) float64{
	"max": slices.Max[[]float64], "min": slices.Min[[]float64], "sum": sumOfValues,
	"count": func(all []float64) float64 { return float64(len(all)) },
}

// promRanges are the functions of a series over time. increase does not extrapolate, and ignores a restart.
var promRanges = map[string]func([]float64) float64{
	"max_over_time": slices.Max[[]float64], "min_over_time": slices.Min[[]float64],
	"avg_over_time":  func(all []float64) float64 { return sumOfValues(all) / float64(len(all)) },
	"last_over_time": func(all []float64) float64 { return all[len(all)-1] },
	"increase":       func(all []float64) float64 { return all[len(all)-1] - all[0] },
}

// reduced combines the values of the series that have the same labels after a filter.
func reduced(reduce func([]float64) float64, by labelFilter, vectors ...promVector) promVector {
	out := promVector{}
	values := map[string][]float64{}
	for _, v := range vectors {
		for _, x := range v {
			labels := by.apply(x.labels)
			key := fmt.Sprint(labels)
			values[key] = append(values[key], x.value)
			out.put(labels, reduce(values[key]))
		}
	}
	return out
}

func aggregated(reduce func([]float64) float64, by labelFilter, x promExpr) promExpr {
	return func(s scrapeHistory) promVector { return reduced(reduce, by, x(s)) }
}

func overTime(reduce func([]float64) float64, x promExpr, window time.Duration) promExpr {
	return func(s scrapeHistory) promVector {
		var vectors []promVector
		for i := range s {
			if s[len(s)-1].at.Sub(s[i].at) < window {
				vectors = append(vectors, x(s[:i+1]))
			}
		}
		return reduced(reduce, labelFilter{}, vectors...)
	}
}

type promOperator struct {
	symbol   string
	asNumber bool // a comparison yields 0 or 1, and does not filter
	match    labelFilter
}

func (op promOperator) of(left, right promExpr) promExpr {
	return func(s scrapeHistory) promVector {
		a := left(s)
		b := right(s)
		if op.symbol == "or" {
			present := op.match.index(a)
			maps.DeleteFunc(b, func(_ string, x promSeries) bool {
				_, found := present[fmt.Sprint(op.match.apply(x.labels))]
				return found
			})
			maps.Copy(a, b)
			return a
		}
		return op.combine(a, b)
	}
}

func (op promOperator) combine(a, b promVector) promVector {
	out := promVector{}
	if scalar, is := a[scalarKey]; is {
		for key, y := range b {
			if value, keep := op.apply(scalar.value, y.value); keep {
				out[key] = promSeries{y.labels, value}
			}
		}
		return out
	}
	partners := op.match.index(b)
	for key, x := range a {
		y, found := b[scalarKey]
		if !found {
			y, found = partners[fmt.Sprint(op.match.apply(x.labels))]
		}
		value, keep := op.apply(x.value, y.value)
		if keep && found != (op.symbol == "unless") {
			out[key] = promSeries{x.labels, value}
		}
	}
	return out
}

func (op promOperator) apply(a, b float64) (value float64, keep bool) {
	results := map[string]float64{
		"+": a + b, "-": a - b, "*": a * b, "/": a / b, "^": math.Pow(a, b), "and": a, "unless": a,
	}
	if result, found := results[op.symbol]; found {
		return result, true
	}
	holds := map[string]bool{"==": a == b, "!=": a != b, "<": a < b, "<=": a <= b, ">": a > b, ">=": a >= b}[op.symbol]
	switch {
	case !op.asNumber:
		return a, holds
	case holds:
		return 1, true
	}
	return 0, true
}
