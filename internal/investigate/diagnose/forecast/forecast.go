// Package forecast is the second stage of a diagnosis: what will happen. It adds up the leaks on each broker, and
// computes when its heap is full, and how much heap it needs to start or to copy partitions.
package forecast

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// Forecast is what will happen to the brokers' heaps. It does not change after Foresee has returned.
type Forecast struct {
	*past.Facts
	Heaps   []Heap             // by broker, the fullest first
	Worst   *Heap              // the first of them, or nil
	Ranked  []*past.Topic      // those that leak or may, the largest first
	Weights map[string]float64 // each leak's share of the leaked memory, by its topic or its evidence.Kind
	Restart *RestartRisk       // nil if every broker would start
	Copy    *CopyRisk          // nil if no copy of partitions is known to exceed a heap

	logs    partitionLogs
	copies  map[int32][]copyLoad // by broker
	traffic []topicTraffic
	// Replay is what the hardest start after a crash loads, whether or not it fits into the heap.
	Replay   StartupReplay
	Replayed []evidence.Replay // the partitions of which it loads expired producers
	// FillsOnlyBy is the return without which the fullest heap does not fill, if there is one.
	FillsOnlyBy past.Return
	// SafeIfRepaired is set if a stopped leak may be on holiday, and no heap is in danger unless it returns.
	SafeIfRepaired bool

	Loaded  map[int32]*curve.Load // by broker
	Cleaner float64               // bytes of the log cleaner's buffer
}

// Foresee continues the facts into the future.
func Foresee(facts *past.Facts) *Forecast {
	f := whileRunning(facts)
	f.weigh()
	f.logs = f.storedLogs()
	f.addStarts()
	f.Restart = f.restartRisk(f.logs)
	f.FillsOnlyBy, f.SafeIfRepaired = f.weighReturns()
	return f
}

// whileRunning returns a forecast that has only the heaps of brokers that keep running.
func whileRunning(facts *past.Facts) *Forecast {
	f := &Forecast{Facts: facts, Ranked: facts.Suspected(), Cleaner: setup.CleanerBufferOfScan(facts.Scan)}
	f.Loaded = f.loads()
	f.Heaps = f.heaps()
	if len(f.Heaps) > 0 {
		f.Worst = &f.Heaps[0]
	}
	return f
}

// KeepsOnHeap reports whether the brokers are known to keep leaked state in memory, without a limit.
func (f *Forecast) KeepsOnHeap() bool {
	return f.Life.Bounded == "" && f.Scan.Cluster.Vendor != evidence.VendorWarpStream
}

// weigh computes each leak's share of the leaked memory. It then sorts f.Ranked: definite leaks come before possible
// ones, and within each group the largest share comes first.
//
// So that growth counts as well as current size, the shares use each leak's projected size at the time when the first
// broker runs out of heap. If no broker will run out, they use each leak's peak size.
func (f *Forecast) weigh() {
	horizon := min(f.Worst.Deadline(), setup.LifeMax)
	total := 0.0
	f.Weights = map[string]float64{}
	weight := func(loads map[int32]*curve.Load) (bytes float64) {
		for _, id := range slices.Sorted(maps.Keys(loads)) {
			bytes += loads[id].At(horizon)
		}
		total += bytes
		return calc.Finite(bytes)
	}
	for _, t := range f.Ranked {
		f.Weights[t.Name] = weight(t.Loads)
	}
	for _, l := range f.Leftovers {
		loads := map[int32]*curve.Load{}
		f.Spread(loads, l.Kind, l.Rest)
		f.Weights[string(l.Kind)] = weight(loads)
	}
	// total is complete only now, so the bytes become shares in a second pass.
	for name, bytes := range f.Weights {
		f.Weights[name] = calc.Share{Part: bytes, Whole: calc.Finite(total)}.Of()
	}
	slices.SortStableFunc(f.Ranked, func(a, b *past.Topic) int {
		return cmp.Or(int(b.Leak-a.Leak), cmp.Compare(f.Weights[b.Name], f.Weights[a.Name]))
	})
}

// DangerSoon: out of memory sooner than this is a storm.
const DangerSoon = calc.Week

// trends returns the trends of all leaks.
func (f *Forecast) trends() (all []*past.Trend) {
	for _, t := range f.Ranked {
		all = append(all, t.Trend)
	}
	for _, l := range f.Leftovers {
		if l.Leaks {
			all = append(all, l.Trend)
		}
	}
	return all
}

// Repeats reports whether the forecast repeats the past of a leak.
func (f *Forecast) Repeats() bool {
	return slices.ContainsFunc(f.trends(), func(t *past.Trend) bool { return t.Future.Repeats() })
}

// LeakTopics returns the topics that certainly have a leak, running or not, the largest first.
func (f *Forecast) LeakTopics() []*past.Topic {
	return slices.DeleteFunc(slices.Clone(f.Ranked), func(t *past.Topic) bool { return t.Leak != past.RealLeak })
}

// OpenSuspects returns the topics that may leak, and have not been seen to stop.
func (f *Forecast) OpenSuspects() []*past.Topic {
	return slices.DeleteFunc(slices.Clone(f.Ranked), func(t *past.Topic) bool {
		return t.Leak != past.MaybeLeak || t.Trend.Stopped()
	})
}

// Leaks reports whether there certainly is a leak of any kind, running or not.
func (f *Forecast) Leaks() bool {
	return len(f.LeakTopics()) > 0 || slices.ContainsFunc(f.Leftovers, func(l past.Leftover) bool { return l.Leaks })
}

// Running reports whether there is a leak that has not been seen to stop.
func (f *Forecast) Running() bool {
	return slices.ContainsFunc(f.LeakTopics(), func(t *past.Topic) bool { return !t.Trend.Stopped() }) ||
		slices.ContainsFunc(f.Leftovers, func(l past.Leftover) bool { return l.Leaks && l.Growing })
}

func (f *Forecast) weighReturns() (fillsOnlyBy past.Return, safeIfRepaired bool) {
	for _, t := range f.trends() {
		if t.State() == past.MayReturn && t.Return >= past.NextRun {
			fillsOnlyBy = max(fillsOnlyBy, t.Return)
		}
	}
	if fillsOnlyBy.Unlikely() {
		rest := whileRunning(f.IfRepaired())
		safeIfRepaired = rest.Worst != nil && !rest.Endangered() && rest.Worst.Deadline() > Horizon
	}
	othersMayFill := (f.Running() || len(f.OpenSuspects()) > 0) && !safeIfRepaired
	if othersMayFill || f.Worst.Deadline() == 0 || f.Worst.Deadline() > Horizon {
		return past.NoReturn, safeIfRepaired
	}
	return fillsOnlyBy, safeIfRepaired
}

// UnreadLeaks returns the topics that leak, and whose old records the scan has tried to read but largely failed to.
// Their growth and their busiest hours are unknown, so the forecast may be too late.
func (f *Forecast) UnreadLeaks() (names []string) {
	s := f.Scan.Source(evidence.SourceHistory)
	if s == nil || (s.State != evidence.Partly && s.State != evidence.Failed) || f.Life.Bounded != "" {
		return nil
	}
	for _, t := range f.LeakTopics() {
		if !f.HasHistory(t.Name) || t.History.Source == evidence.SourceSets {
			names = append(names, t.Name)
		}
	}
	return names
}

// Listed returns the topics that the verdict lists: the leaks, and after them the minor ones.
func (f *Forecast) Listed() []*past.Topic { return slices.Concat(f.Ranked, f.MinorTopics()) }

// NextRunCanFill reports whether a leak may be on the first day of a daily schedule, and its next run may not fit into
// the fullest heap. The first run may have been cut short, so the next one can last a working day.
func (f *Forecast) NextRunCanFill() bool {
	const workingHours = 10
	h := f.Worst
	return slices.ContainsFunc(f.Ranked, func(t *past.Topic) bool {
		x := t.Trend
		if x.Return != past.NextRun || x.Curve.To.Sub(x.Onset) <= calc.Day/2 {
			return false
		}
		next := max(workingHours*x.Curve.Busiest(time.Hour, x.Onset)/max(x.Count, 1), 1)
		return (1+next)*h.Taken()+h.RestMost > Fillable*h.HeapMax
	})
}
