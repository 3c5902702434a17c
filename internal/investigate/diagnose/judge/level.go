// Package judge is the third stage of a diagnosis: the causes, the gaps in the evidence, and the level.
package judge

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// Findings is the judgement of a forecast. It does not change after Judge has returned.
type Findings struct {
	*forecast.Forecast
	Level    Level
	Gaps     Gaps
	Horsemen []Horseman
	Onset    past.Onset
	OnHeap   []HeapCause
	Assumed  []setup.Assumption

	Suspects   []Topic     // the largest first, at most SuspectsMax
	Explained  float64     // their share of the cluster's new producers, or -1
	MeanBirths past.Births // with each leak at the rate of its trend; known only if a leak is intermittent

	readers *suspect.ConsumerIndex
}

// Judge decides what a forecast means.
func Judge(ahead *forecast.Forecast) *Findings {
	f := &Findings{Forecast: ahead, readers: suspect.NewConsumerIndex(ahead.Scan.Groups)}
	f.Onset = f.ClusterOnset(f.LeakTopics(), f.Running())
	f.explain()
	f.Horsemen = []Horseman{f.recreated(), f.idempotence(), f.longLife(), f.noStableID(), f.idChurn(), f.immortal()}
	if f.Scan.Remains {
		f.Horsemen = f.unproven(f.Horsemen)
		f.OnHeap = f.heapCauses()
		// The entries that a killed broker held are gone. What matters is what its start will rebuild.
		if f.Death() == nil && f.Restart.Unsafe() {
			f.rankByStart()
		}
	}
	alarm := f.alarm()
	f.Assumed = f.assumptions(alarm != "")
	f.Gaps = f.gaps()
	f.Level = f.level(alarm)
	return f
}

// Level is the verdict in one word; its exit codes are those of `ottla investigate`.
type Level string

// The levels and the exit codes that stand for them.
const (
	Healthy      Level = "healthy"      // 0
	Armed        Level = "armed"        // 1: some of what it takes is there, or it is small
	Storm        Level = "storm"        // 2: horsemen 1 and 2 found, and heap share > 25 % or out of memory within 7 days
	Inconclusive Level = "inconclusive" // 3: too little could be seen to say
)

// Exit is the exit code that stands for the level.
func (l Level) Exit() int {
	switch l {
	case Healthy:
		return 0
	case Armed:
		return 1
	case Storm:
		return 2
	}
	return 3
}

// HorsemanOf returns the finding with this id.
func HorsemanOf(hs []Horseman, id string) Horseman {
	if i := slices.IndexFunc(hs, func(h Horseman) bool { return h.ID == id }); i >= 0 {
		return hs[i]
	}
	return Horseman{Status: NotChecked}
}

func StatusOf(hs []Horseman, id string) Status { return HorsemanOf(hs, id).Status }

// level is the verdict in one word. Healthy needs evidence that could have shown a leak, or a leak that is harmless.
func (f *Findings) level(alarm Level) Level {
	switch {
	case f.Death() != nil && (alarm == "" || f.Gaps.Has(Producers) && f.Leaks() && !f.Endangered()):
		return Inconclusive // The files show no leak that is large enough to have killed the broker.
	case alarm == "" && f.Scan.Killed, alarm == "" && f.Gaps.Hide(Leak) && !f.Leaks():
		return Inconclusive
	}
	return cmp.Or(alarm, Healthy)
}

// alarm returns Storm or Armed, or "" if nothing that was seen calls for either.
//
// A storm needs a leak and a heap in danger. A leak that has stopped is one only if the heap is full already. Where
// memory does not grow with producers there is no storm: on Ottla a leak is harmless, and on Redpanda it costs other
// producers their state.
func (f *Findings) alarm() Level {
	h1, h4b := StatusOf(f.Horsemen, "H1"), StatusOf(f.Horsemen, "H4b")
	if f.Scan.Cluster.Vendor == evidence.VendorOttla && f.Life.Bounded != "" {
		return ""
	}
	danger := f.Endangered() && f.Life.Bounded == ""
	full := f.Death() != nil || f.Worst != nil && f.Worst.Deadline() == 0
	storm := h1 == Found || f.Running() || full && (f.Leaks() || h1 == Half && f.Growing() && f.Death() != nil)
	young := slices.ContainsFunc(f.Leftovers, func(l past.Leftover) bool { return l.Suspect })
	switch {
	case storm && danger && !f.SafeIfRepaired && f.Scan.Cluster.Vendor != evidence.VendorWarpStream:
		return Storm
	case f.Leaks(), len(f.Ranked) > 0, young, danger, f.FillsWithin(curve.Outlook), h1 == Found, h1 == Half, h4b == Half, StatusOf(f.Horsemen, "H5") == Found:
		return Armed
	}
	return ""
}
