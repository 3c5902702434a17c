package main

import (
	"testing"

	"ottla/bench/results"
)

func TestSettled(t *testing.T) {
	for name, c := range map[string]struct {
		rate, cpu, compiler []float64
		want                bool
	}{
		"too few runs":          {[]float64{800, 800, 800}, []float64{9, 9, 9}, []float64{0, 0, 0}, false},
		"the rate grows":        {[]float64{287, 500, 600, 700}, []float64{9, 9, 9, 9}, []float64{0, 0, 0, 0}, false},
		"processor time falls":  {[]float64{800, 800, 800, 800}, []float64{9, 9, 7, 7}, []float64{0, 0, 0, 0}, false},
		"the compilers work":    {[]float64{800, 800, 800, 800}, []float64{9, 9, 9, 9}, []float64{0, 0, 1, 0}, false},
		"settled after a start": {[]float64{287, 800, 830, 810, 840}, []float64{30, 9, 9, 9, 9}, []float64{3, 1, 1, 0.1, 0}, true},
	} {
		var runs []results.Sample
		for i := range c.rate {
			v := map[string]float64{rate.Name: c.rate[i], cpuEach.Name: c.cpu[i], p99.Name: float64(100 - 20*i)}
			runs = append(runs, results.Sample{Seconds: 3, CompilerSeconds: c.compiler[i], Values: v})
		}
		if got := compiled(runs) && steady(runs, []results.Metric{rate, cpuEach, p99}); got != c.want {
			t.Errorf("%s: settled is %v, want %v", name, got, c.want)
		}
	}
}
