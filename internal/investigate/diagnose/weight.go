package diagnose

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"ottla/internal/clients"
	"ottla/internal/investigate/evidence"
)

// weigh ranks the leaks by the heap that they will take when the first broker is full, or else at their peak. That
// counts both what they hold and how fast they grow. Certain leaks come before possible ones.
func (f *findings) weigh() {
	horizon, total := math.Inf(1), 0.0
	if len(f.heap) > 0 {
		horizon = f.deadline(&f.heap[0])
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
	for i := range f.leftovers {
		f.leftovers[i].HeapShare = share{f.leftovers[i].HeapShare, finite(total)}.of()
	}
	for _, t := range f.ranked {
		t.weight = share{t.weight, finite(total)}.of()
	}
	slices.SortStableFunc(f.ranked, func(a, b *topicFacts) int { return cmp.Or(int(b.leak-a.leak), cmp.Compare(b.weight, a.weight)) })
}

func order(first bool) int {
	if first {
		return 1
	}
	return 0
}

// freedBy is what is free on the fullest broker when no new producers write to the topic any more and the last of its entries has gone; nil if
// nothing tells how much there is.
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
	return &Relief{Broker: h.Broker, Bytes: bytes, Share: shareOf(bytes, h.HeapMax), Seconds: t.stay}
}

// tellApart leaves applications POSSIBLE where several topics leak and nothing shows which of them each writes to: the busiest one would be named
// for all.
func (f *findings) tellApart(topic string, who []Suspect) []Suspect {
	if len(f.listed()) < 2 {
		return who
	}
	for i := range who {
		w := &who[i]
		seen := w.Source == evidence.SourceLogs || w.Source == evidence.SourceHeapDump || w.Source == evidence.SourceMetrics
		if !seen || slices.ContainsFunc(f.scan.Attributions, func(a evidence.Attribution) bool { return a.Topic == topic && w.is(&a) }) {
			continue
		}
		w.Confidence = Possible
		w.Why += "; which of the topics that leak it writes to was not seen"
	}
	slices.SortStableFunc(who, func(a, b Suspect) int { return order(b.Confidence != Possible) - order(a.Confidence != Possible) })
	return who
}

// is says whether an attribution is of this application.
func (s *Suspect) is(a *evidence.Attribution) bool {
	what, name := surestName(a)
	return what == s.What && (name == s.Name || what == clientID && clients.Family(name) == clients.Family(s.Name))
}
