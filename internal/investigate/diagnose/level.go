package diagnose

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/evidence"
)

// dangerSoon: out of memory sooner than this is a storm.
const dangerSoon = week

// horseman returns the finding with this id.
func horseman(hs []Horseman, id string) Horseman {
	if i := slices.IndexFunc(hs, func(h Horseman) bool { return h.ID == id }); i >= 0 {
		return hs[i]
	}
	return Horseman{Status: NotChecked}
}

func statusOf(hs []Horseman, id string) Status { return horseman(hs, id).Status }

// level is the verdict in one word.
//
// A storm needs a leak and a heap in danger. A leak that has stopped is one only if the heap is full already. Where
// memory does not grow with producers there is no storm: on Ottla a leak is harmless, and on Redpanda it costs other
// producers their state. Healthy needs evidence that could have shown a leak.
func (f *findings) level(v *Verdict) Level {
	h1, h4b := statusOf(v.Horsemen, "H1"), statusOf(v.Horsemen, "H4b")
	if f.scan.Cluster.Vendor == evidence.VendorOttla && f.life.Bounded != "" {
		if (h1 == NotChecked || f.missesVolumes()) && !f.scan.Remains && !f.leaks() {
			return Inconclusive
		}
		return Healthy
	}
	danger := f.endangered() && f.life.Bounded == ""
	full := f.death() != nil || len(f.heap) > 0 && f.heap[0].Deadline() == 0
	storm := h1 == Found || f.running() || full && (f.leaks() || h1 == Half && f.growing() && f.death() != nil)
	young := slices.ContainsFunc(f.leftovers, func(l Leftover) bool { return l.suspect })
	switch {
	case storm && danger && !f.safeIfRepaired && f.scan.Cluster.Vendor != evidence.VendorWarpStream:
		return Storm
	case f.death() != nil && h1 == NotChecked && f.leaks() && !danger:
		return Inconclusive // The leak that the files show is too small to have killed the broker.
	case f.leaks(), len(f.ranked) > 0, young, danger, f.fillsWithin(outlook), h1 == Found, h1 == Half, h4b == Half, statusOf(v.Horsemen, "H5") == Found:
		return Armed
	case h1 == NotChecked, f.missesHistory(), f.death() != nil, len(f.missingIDs(false)) > 0, len(slices.DeleteFunc(f.unchecked(), f.switchedOff)) > 0:
		return Inconclusive
	}
	return Healthy
}

// fillsWithin reports whether the forecast has a heap of a known size fill up within a time.
func (f *findings) fillsWithin(d time.Duration) bool {
	return len(f.heap) > 0 && f.heap[0].HeapMax > 0 && f.heap[0].PerSecond > 0 && f.life.Bounded == "" && f.heap[0].Deadline() < d
}

// missesVolumes reports whether a part of a live Ottla cluster could not be seen. A missing broker that leads no
// partition hides nothing.
func (f *findings) missesVolumes() bool {
	if f.scan.Cluster.Vendor != evidence.VendorOttla {
		return false
	}
	if s := f.scan.Source(evidence.SourceRegistry); s != nil && (s.State == evidence.Partly || s.State == evidence.Failed) {
		return true
	}
	return slices.ContainsFunc(f.scan.Partitions, func(p evidence.Partition) bool { return p.Leader < 0 || f.isMissing(p.Leader) })
}

// missesProducers reports whether the cluster may get new producers that the forecast omits.
func (f *findings) missesProducers() bool {
	return f.unexplained() || f.unaccounted.ids > 0 || f.missesHistory() || f.unreadLeaks() != nil ||
		(f.covered < 1 || f.scan.Given.SomeTopics) && !f.counterClears()
}

// unchecked returns the kinds of coordinator state of which the scan cannot rule out a leak. Each new transactional id
// takes a producer id, so the counter covers those too. Sweeps, older scans and clusters without the coordinators' logs
// never count either kind, and are judged by their producers alone.
func (f *findings) unchecked() (out []evidence.Kind) {
	s := f.scan.Source(evidence.SourceCoordinators)
	if s == nil || s.State == evidence.Unsupported || s.Why == evidence.NotInSweep {
		return nil
	}
	for _, l := range f.leftovers {
		few := complete(l.Basis) && l.Count < youngBirths
		if !complete(l.RateBasis) && !few && (l.Kind == evidence.ConsumerGroups || !f.counter.Known) {
			out = append(out, l.Kind)
		}
	}
	return out
}

// sourceOfKind names the source whose --skip also excludes a kind from the count.
var sourceOfKind = map[evidence.Kind]string{
	evidence.TransactionalIDs: evidence.SourceTransactions, evidence.ConsumerGroups: evidence.SourceGroups,
}

// switchedOff reports whether the user has excluded a kind from the scan. The verdict then covers the rest.
func (f *findings) switchedOff(kind evidence.Kind) bool {
	return slices.ContainsFunc(f.scan.Sources, func(s evidence.Source) bool {
		return (s.Name == evidence.SourceCoordinators || s.Name == sourceOfKind[kind]) && strings.HasPrefix(s.Why, evidence.SwitchedOff)
	})
}

// endangered reports whether short-lived clients take more than a quarter of any broker's heap, now or later, or
// whether one is full within a week. A heap of unknown size is judged as 6 GiB.
func (f *findings) endangered() bool {
	for i := range f.heap {
		h := &f.heap[i]
		part := shareOf(h.Peak(), h.JudgedMax)
		if (h.HeapMax == 0 || f.scan.Remains && h.PerSecond <= 0) && part < shareAbsent {
			continue // a heap of this size would be, or is, full of something else
		}
		if part > shareFound || h.Deadline() < dangerSoon {
			return true
		}
	}
	return false
}
