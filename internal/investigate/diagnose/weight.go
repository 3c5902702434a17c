package diagnose

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"ottla/internal/investigate/evidence"
)

// weigh computes each leak's share of the leaked memory. It then sorts f.ranked: definite leaks come before possible
// ones, and within each group the largest share comes first.
//
// So that growth counts as well as current size, the shares use each leak's projected size at the time when the first
// broker runs out of heap. If no broker will run out, they use each leak's peak size.
func (f *findings) weigh() {
	horizon := lifeMax
	total := 0.0
	if len(f.heap) > 0 {
		horizon = min(f.heap[0].Deadline(), lifeMax)
	}
	weight := func(loads map[int32]*load) (bytes float64) {
		for _, id := range slices.Sorted(maps.Keys(loads)) {
			bytes += loads[id].at(horizon)
		}
		total += bytes
		return finite(bytes)
	}
	for _, t := range f.ranked {
		t.weight = weight(t.loads)
	}
	for i := range f.leftovers {
		if l := &f.leftovers[i]; l.Unattributed {
			l.HeapShare = weight(f.unattributed[l.Kind])
		}
	}
	// total is complete only now, so the bytes become shares in a second pass.
	for i := range f.leftovers {
		f.leftovers[i].HeapShare = share{f.leftovers[i].HeapShare, finite(total)}.of()
	}
	for _, t := range f.ranked {
		t.weight = share{t.weight, finite(total)}.of()
	}
	slices.SortStableFunc(f.ranked, func(a, b *topicFacts) int {
		return cmp.Or(int(b.leak-a.leak), cmp.Compare(b.weight, a.weight))
	})
}

func order(first bool) int {
	if first {
		return 1
	}
	return 0
}

// freedBy returns how much heap the fullest broker regains once the topic's leak has stopped and its producer entries
// have expired. It returns nil if the amount is unknown.
func (f *findings) freedBy(t *topicFacts) *Relief {
	if len(f.heap) == 0 || f.heap[0].Bytes <= 0 {
		return nil
	}
	h := &f.heap[0]
	l := t.loads[h.Broker]
	if l == nil || l.entries.bytes <= 0 {
		return nil
	}
	bytes := finite(math.Min(l.entries.bytes, h.Bytes))
	return &Relief{Broker: h.Broker, Bytes: bytes, Share: shareOf(bytes, h.HeapMax), Seconds: t.stay.Seconds()}
}

// demoteAmbiguous keeps the busiest application from being blamed for every leak when several topics leak. In that
// case, it lowers the confidence to Possible for each suspect that was found in logs, a heap dump or metrics, but was
// not seen writing to the given topic.
func (f *findings) demoteAmbiguous(topic string, who []Suspect) []Suspect {
	if !slices.ContainsFunc(f.ranked, func(t *topicFacts) bool { return t.name != topic }) {
		return who
	}
	for i := range who {
		w := &who[i]
		seen := w.Source == evidence.SourceLogs || w.Source == evidence.SourceHeapDump ||
			w.Source == evidence.SourceMetrics
		if !seen || w.app.direct {
			continue
		}
		w.Confidence = Possible
		w.Why += "; the topic that it writes to was not seen"
	}
	slices.SortStableFunc(who, func(a, b Suspect) int {
		return order(b.Confidence != Possible) - order(a.Confidence != Possible)
	})
	return who
}
