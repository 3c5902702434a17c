// Package judge is the third stage of a diagnosis: the causes, the gaps in the evidence, and the level.
package judge

import (
	"slices"
	"strings"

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
	f.Level = f.level()
	f.Assumed = f.assumptions()
	return f
}

// Partial reports whether the forecast may omit a leak.
func (f *Findings) Partial() bool {
	return !f.Scan.Remains && f.Life.Bounded == "" && (f.MissesProducers() || f.Unchecked() != nil)
}

// Incomplete reports whether the forecast omits producer ids that the cluster hands out now, groups or transactional
// ids that could not be checked, or most old records of a leak.
func (f *Findings) Incomplete() bool {
	ids := f.Leftover(evidence.TransactionalIDs) // Their producers may have entries in the topics that were not read.
	return f.Unexplained() || ids.Unattributed && ids.Growing && f.Covered < 1 || f.UnreadLeaks() != nil ||
		slices.ContainsFunc(f.Unchecked(), func(k evidence.Kind) bool { return !f.SwitchedOff(k) })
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

// level is the verdict in one word.
//
// A storm needs a leak and a heap in danger. A leak that has stopped is one only if the heap is full already. Where
// memory does not grow with producers there is no storm: on Ottla a leak is harmless, and on Redpanda it costs other
// producers their state. Healthy needs evidence that could have shown a leak.
func (f *Findings) level() Level {
	h1, h4b := StatusOf(f.Horsemen, "H1"), StatusOf(f.Horsemen, "H4b")
	if f.Scan.Cluster.Vendor == evidence.VendorOttla && f.Life.Bounded != "" {
		if (h1 == NotChecked || f.MissesVolumes()) && !f.Scan.Remains && !f.Leaks() {
			return Inconclusive
		}
		return Healthy
	}
	danger := f.Endangered() && f.Life.Bounded == ""
	full := f.Death() != nil || f.Worst != nil && f.Worst.Deadline() == 0
	storm := h1 == Found || f.Running() || full && (f.Leaks() || h1 == Half && f.Growing() && f.Death() != nil)
	young := slices.ContainsFunc(f.Leftovers, func(l past.Leftover) bool { return l.Suspect })
	switch {
	case storm && danger && !f.SafeIfRepaired && f.Scan.Cluster.Vendor != evidence.VendorWarpStream:
		return Storm
	case f.Death() != nil && h1 == NotChecked && f.Leaks() && !danger:
		return Inconclusive // The leak that the files show is too small to have killed the broker.
	case f.Leaks(), len(f.Ranked) > 0, young, danger, f.FillsWithin(curve.Outlook), h1 == Found, h1 == Half, h4b == Half, StatusOf(f.Horsemen, "H5") == Found:
		return Armed
	case h1 == NotChecked, f.MissesHistory(), f.Death() != nil, len(f.MissingIDs(false)) > 0, len(slices.DeleteFunc(f.Unchecked(), f.SwitchedOff)) > 0:
		return Inconclusive
	}
	return Healthy
}

// MissesVolumes reports whether a part of a live Ottla cluster could not be seen. A missing broker that leads no
// partition hides nothing.
func (f *Findings) MissesVolumes() bool {
	if f.Scan.Cluster.Vendor != evidence.VendorOttla {
		return false
	}
	if s := f.Scan.Source(evidence.SourceRegistry); s != nil && (s.State == evidence.Partly || s.State == evidence.Failed) {
		return true
	}
	return slices.ContainsFunc(f.Scan.Partitions, func(p evidence.Partition) bool { return p.Leader < 0 || f.IsMissing(p.Leader) })
}

// MissesProducers reports whether the cluster may get new producers that the forecast omits.
func (f *Findings) MissesProducers() bool {
	return f.Unexplained() || f.Unaccounted.IDs > 0 || f.MissesHistory() || f.UnreadLeaks() != nil ||
		(f.Covered < 1 || f.Scan.Given.SomeTopics) && !f.CounterClears()
}

// Unchecked returns the kinds of coordinator state of which the scan cannot rule out a leak. Each new transactional id
// takes a producer id, so the counter covers those too. Sweeps, older scans and clusters without the coordinators' logs
// never count either kind, and are judged by their producers alone.
func (f *Findings) Unchecked() (out []evidence.Kind) {
	s := f.Scan.Source(evidence.SourceCoordinators)
	if s == nil || s.State == evidence.Unsupported || s.Why == evidence.NotInSweep {
		return nil
	}
	for _, l := range f.Leftovers {
		few := past.Conclusive(l.Basis) && l.Count < past.YoungBirths
		if !past.Conclusive(l.RateBasis) && !few && (l.Kind == evidence.ConsumerGroups || !f.Counter.Known) {
			out = append(out, l.Kind)
		}
	}
	return out
}

// SourceOfKind names the source whose --skip also excludes a kind from the count.
var SourceOfKind = map[evidence.Kind]string{
	evidence.TransactionalIDs: evidence.SourceTransactions, evidence.ConsumerGroups: evidence.SourceGroups,
}

// SwitchedOff reports whether the user has excluded a kind from the scan. The verdict then covers the rest.
func (f *Findings) SwitchedOff(kind evidence.Kind) bool {
	return slices.ContainsFunc(f.Scan.Sources, func(s evidence.Source) bool {
		return (s.Name == evidence.SourceCoordinators || s.Name == SourceOfKind[kind]) && strings.HasPrefix(s.Why, evidence.SwitchedOff)
	})
}
