package metrics

import (
	"math"
	"reflect"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// ForHome returns the metrics for one home, which is an open volume. They share all counters and histograms with m, so
// these never go back. The gauges that describe stored data belong to the home alone, and the gauges of m report the
// combination of all open homes. release removes the home's gauges; later updates of them have no effect.
//
// m must be a result of New.
func (m *Metrics) ForHome() (home *Metrics, release func()) {
	h := *m
	s := &scope{}
	h.Log = split(s, m.Log)
	h.Cleaner = split(s, m.Cleaner)
	h.Cold = split(s, m.Cold)
	h.Producers = split(s, m.Producers)
	h.Partitions = split(s, m.Partitions)
	h.Groups = split(s, m.Groups)
	h.Transactions = split(s, m.Transactions)
	h.Groups.Cold = split(s, m.Groups.Cold)
	h.Share = split(s, m.Share)
	h.Sources = m.Sources.all.add(s)
	h.Lag = m.Lag.all.add(s)
	h.volume = m.volumes.onDemand(s)
	return &h, s.release
}

// split returns a copy of a group of metrics, in which each combinedGauge is replaced by a new part of it.
func split[Group any](s *scope, group *Group) *Group {
	out := *group
	for _, field := range reflect.ValueOf(&out).Elem().Fields() {
		if g, ok := field.Interface().(*combinedGauge); ok {
			field.Set(reflect.ValueOf(g.add(s, 0)))
		}
	}
	return &out
}

// scope is the lifetime of a home's gauges.
type scope struct {
	mu       sync.Mutex
	released bool
	removals []func()
}

func (s *scope) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, remove := range s.removals {
		remove()
	}
	s.released = true
	s.removals = nil
}

// parts holds one value for each open home.
type parts[T comparable] struct {
	mu   sync.Mutex
	open []T
}

// add keeps part until s is released.
func (p *parts[T]) add(s *scope, part T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.released {
		return part
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = append(p.open, part)
	s.removals = append(s.removals, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.open = slices.DeleteFunc(p.open, func(other T) bool { return other == part })
	})
	return part
}

func (p *parts[T]) list() []T {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.open)
}

// combination specifies how the values of several homes become the value of the process.
type combination uint8

const (
	sum     combination = iota // for amounts
	highest                    // for ages, lags, ratios and flags, and for values that all homes have in common
	lowest                     // for free space and timestamps
)

// combinedGauge is a gauge that has a part for each open home. The parts are ordinary gauges, and are combined only
// when the gauge is read. A result of NaN means unknown, and is not exported.
type combinedGauge struct {
	// Gauge holds the value that is set outside any home. It is added to a sum, and otherwise applies only while there
	// are no parts.
	prometheus.Gauge
	by       combination
	optional bool // the value is unknown while there are no parts
	parts    parts[prometheus.Gauge]
}

func newCombined(r prometheus.Registerer, by combination, o prometheus.GaugeOpts) *combinedGauge {
	g := &combinedGauge{Gauge: prometheus.NewGauge(o), by: by}
	r.MustRegister(g)
	return g
}

// add returns a new part, which counts until s is released.
func (g *combinedGauge) add(s *scope, initial float64) prometheus.Gauge {
	part := prometheus.NewGauge(prometheus.GaugeOpts{Name: "part"})
	part.Set(initial)
	return g.parts.add(s, part)
}

func (g *combinedGauge) value() float64 {
	open := g.parts.list()
	if g.optional && len(open) == 0 {
		return math.NaN()
	}
	total := gaugeValue(g.Gauge)
	for i, part := range open {
		v := gaugeValue(part)
		switch {
		case g.by == sum:
			total += v
		case i == 0:
			total = v
		case g.by == highest:
			total = max(total, v)
		default:
			total = min(total, v)
		}
	}
	return total
}

func gaugeValue(g prometheus.Gauge) float64 {
	var m dto.Metric
	_ = g.Write(&m) // never fails for a gauge
	return m.GetGauge().GetValue()
}

// Write implements prometheus.Metric.
func (g *combinedGauge) Write(out *dto.Metric) error { return sample{g.Gauge, g.value()}.Write(out) }

// Collect implements prometheus.Collector.
func (g *combinedGauge) Collect(to chan<- prometheus.Metric) {
	if v := g.value(); !math.IsNaN(v) {
		to <- sample{g.Gauge, v}
	}
}

// sample is a fixed value with the name and labels of a gauge.
type sample struct {
	prometheus.Metric
	value float64
}

// Write implements prometheus.Metric.
func (s sample) Write(out *dto.Metric) error {
	err := s.Metric.Write(out)
	out.Gauge = &dto.Gauge{Value: &s.value}
	return err
}

// sumVec is a vector of sums with one label.
type sumVec struct {
	*prometheus.GaugeVec
	gauges []*combinedGauge
}

func newSumVec(r prometheus.Registerer, o prometheus.GaugeOpts, label string) *sumVec {
	v := &sumVec{GaugeVec: prometheus.NewGaugeVec(o, []string{label})}
	r.MustRegister(v)
	return v
}

// with creates the gauge for a label value. It must not be called after New has returned.
func (v *sumVec) with(value string) *combinedGauge {
	g := &combinedGauge{Gauge: v.WithLabelValues(value), by: sum}
	v.gauges = append(v.gauges, g)
	return g
}

// Collect implements prometheus.Collector.
func (v *sumVec) Collect(to chan<- prometheus.Metric) {
	for _, g := range v.gauges {
		g.Collect(to)
	}
}
