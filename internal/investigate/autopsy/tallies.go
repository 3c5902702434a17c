package autopsy

import (
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// addTallies adds the transactional ids and consumer groups that the broker kept as a coordinator.
func (r *remains) addTallies() {
	if r.e.ottla() {
		return
	}
	if t := r.tally(evidence.TransactionalIDs, "TransactionMetadata"); t.Basis != "" {
		r.scan.Tallies = append(r.scan.Tallies, t)
	}
	if t := r.tally(evidence.ConsumerGroups, groupClasses...); t.Basis != "" {
		if t.Source == evidence.SourceHeapDump && t.Count > 0 {
			t.OffsetsEach = float64(r.hist.simple("OffsetAndMetadata").Objects) / t.Count
		}
		r.scan.Tallies = append(r.scan.Tallies, t)
	}
}

// tally returns the number of transactional ids or consumer groups. It prefers a complete count from the heap, and
// otherwise takes the largest count of any input. The result's Basis is empty if no input has a count.
func (r *remains) tally(kind evidence.Kind, classes ...string) evidence.Tally {
	best := r.heapTally(kind, classes)
	// the largest count from text logs or the coordinators' topics, which also give an id prefix and a rate
	var named evidence.Tally
	for _, t := range r.e.Names {
		if t.Kind == kind && (named.Basis == "" || t.Count > named.Count) {
			named = t
		}
	}
	if named.Basis == evidence.Estimated && r.partitionGap() != "" {
		named.Basis = evidence.AtLeast
	}
	if best.Basis == "" || (best.Basis != evidence.Counted && named.Count > best.Count) {
		return named
	}
	best.Prefix = named.Prefix
	if best.Seconds == 0 && named.Seconds > 0 && named.Count > 0 {
		// Scale the rate down, because it may include ids from partitions for which the broker was only a follower.
		best.PerSecond = named.PerSecond * min(best.Count/named.Count, 1)
		best.Seconds = named.Seconds
		best.RateBasis = named.RateBasis
	}
	return best
}

// heapTally counts the heap objects of the given classes. If there is an earlier histogram, it also computes their
// growth rate.
func (r *remains) heapTally(kind evidence.Kind, classes []string) evidence.Tally {
	count := func(h *Histogram) (n float64, known bool) {
		if h == nil {
			return 0, false
		}
		n = float64(h.simple(classes...).Objects)
		return n, n > 0 || (!h.Cut && !h.excerpt)
	}
	h := r.hist
	n, known := count(h)
	if !known {
		return evidence.Tally{}
	}
	t := evidence.Tally{
		Kind:      kind,
		At:        h.At,
		Count:     n,
		Basis:     evidence.Counted,
		RateBasis: evidence.Unchecked,
		Source:    evidence.SourceHeapDump,
		How:       "object count in " + h.Source,
	}
	if r.heapGap() != "" {
		t.Basis = evidence.AtLeast
	}
	first := r.firstHistogram()
	before, known := count(first)
	if !known || first.Cut {
		return t
	}
	if h.At.Sub(first.At) >= rateWindowMin && !r.restartedBetween(first.At, h.At) {
		// The rate is a lower bound, because some ids may have expired between the two histograms.
		t.Seconds = h.At.Sub(first.At).Seconds()
		t.RateBasis = evidence.AtLeast
		t.PerSecond = max(n-before, 0) / t.Seconds
	}
	return t
}

func (r *remains) restartedBetween(from, to time.Time) bool {
	return r.started.After(from) && r.started.Before(to)
}

// alignWithTally makes the history and the tally of transactional ids or groups describe the same broker and moment.
func (r *remains) alignWithTally(h *evidence.History) {
	i := slices.IndexFunc(r.scan.Tallies, func(t evidence.Tally) bool { return t.Kind == h.Kind })
	j := slices.IndexFunc(r.e.Names, func(t evidence.Tally) bool { return t.Kind == h.Kind && t.Source == h.Source })
	if i < 0 || j < 0 {
		return
	}
	t := &r.scan.Tallies[i]
	named := &r.e.Names[j]
	if t.Basis == evidence.Counted && t.Count < named.Count { // The broker was a follower for the rest.
		for k := range h.Samples {
			h.Samples[k].Weight *= t.Count / named.Count
		}
	}
	if t.Seconds == named.Seconds && msTime(h.To).Sub(named.At) > stoppedAfter { // The rate is outdated.
		t.PerSecond = 0
	}
}
