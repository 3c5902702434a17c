package judge

import (
	"slices"

	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/evidence"
)

// A Fit is whether the producers that an event loads fit into a heap.
type Fit int

// The values of Fit. Of several brokers, the highest applies.
const (
	Fits Fit = iota
	MayFit
	DoesNotFit
)

// FitOf judges an event on one broker. With MayFit, it also returns the gaps that prevent a decision.
func (f *Findings) FitOf(event forecast.Event, h *forecast.Heap) (Fit, Gaps) {
	switch {
	case f.Scan.Cluster.Vendor == evidence.VendorOttla:
		return Fits, nil
	case h.Start == nil:
		return MayFit, nil
	case h.HeapMax == 0:
		return MayFit, Gaps{{Kind: HeapSize}}
	case h.Start.Of(event) > h.HeapMax:
		return DoesNotFit, nil
	case event == forecast.Restart && f.IsMissing(h.Broker) && h.Start.CrashBytes > h.HeapMax: // It may have crashed.
		return MayFit, Gaps{{Kind: BrokersDown}}
	}
	spare := (h.HeapMax - h.Start.Of(event)) * forecast.Fillable / f.EntryBytes(1)
	open := slices.DeleteFunc(slices.Clone(f.Gaps), func(g Gap) bool {
		switch {
		case g.Kind == OldRecords:
			return event != forecast.Copy || h.Start.CopyMost <= h.HeapMax
		case g.Kind == ExcludedTopics: // A broker loads all topics, and no counter shows a leak that has stopped.
			return false
		case g.Kind == BrokersDown: // The other replicas show its logs, and a partition without any is another gap.
			return true
		case g.Hides < Start, g.State != "":
			return true
		}
		spare -= g.Entries
		return g.Entries > 0 && spare >= 0
	})
	if len(open) > 0 {
		return MayFit, open
	}
	return Fits, nil
}

// FitsAll reports whether an event is known to fit on every broker.
func (f *Findings) FitsAll(event forecast.Event) bool {
	return !slices.ContainsFunc(f.Heaps, func(h forecast.Heap) bool {
		fit, _ := f.FitOf(event, &h)
		return fit != Fits
	})
}
