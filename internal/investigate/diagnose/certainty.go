package diagnose

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// holding returns the report's sentences on how much leaked state the fullest broker holds, and how fast it grows.
func (f *findings) holding(v *Verdict) string {
	if len(f.heap) == 0 || (len(f.ranked) == 0 && !f.leaks()) {
		return ""
	}
	if f.scan.Cluster.Vendor == evidence.VendorOttla {
		return f.diskWords()
	}
	h := &f.heap[0]
	var what []string
	for _, p := range h.Parts {
		if p.Count >= 1 && (p.Kind == evidence.ProducerEntries || f.leftover(p.Kind).Leaks) {
			what = append(what, amount(p.Count, p.Basis)+" "+string(p.Kind))
		}
	}
	if len(what) == 0 {
		return ""
	}
	s := sentenceFrom(fmt.Sprintf("%s holds %s", brokerName(h.Broker), phrase.List(what)))
	s += " They take " + phrase.Bytes(h.Taken())
	if h.HeapMax > 0 {
		s += " of its " + phrase.Bytes(h.HeapMax) + " heap"
	}
	l := f.loaded[h.Broker]
	if f.repeats() { // The next hour may be a pause, or a burst.
		if peak := l.at(week); peak > 1.05*l.bytes() {
			s += ", and up to " + phrase.Bytes(peak) + " within a week"
		}
	} else if f.running() && l.at(time.Hour) > l.bytes() {
		s += ", and " + phrase.Bytes(l.at(time.Hour)-l.bytes()) + " more in an hour"
	}
	return prose(s+".", lifeWords(v))
}

// narrowingWords says which measurement would narrow a wide range of the time left. It returns "" if the range is
// narrow, if step 1 is that measurement, or if the size of the heap is the greater unknown.
func (f *findings) narrowingWords(v *Verdict) string {
	h := v.Worst
	runningBrokerFills := v.hasLeak() && v.onHeap() && !f.scan.Remains
	if !runningBrokerFills || !v.TimeLeft().wide() || v.MustMeasure() || h.HeapMax == 0 {
		return ""
	}
	const lead = "The time left depends on "
	// byLeak is the range that would remain if the load at which the broker fails were known.
	future := projectionOf(h.load)
	limit := Fillable*h.HeapMax - h.RestLeast
	byLeak := Range{Soonest: future.high.Until(limit), Latest: future.low.Until(limit)}
	measured := h.RestLeast >= h.RestMost
	switch {
	case v.ifResumed:
		return "Unless the application was repaired, scan again on the next working day."
	case !measured && byLeak.wide():
		return lead + "what else is on the heap, and on the leak's course. To measure both, run ottla investigate watch with --metrics URL."
	case !measured:
		return lead + "what else is on the heap. To measure that, add --metrics URL."
	case byLeak.wide():
		return lead + "the leak's course. To measure that, run ottla investigate watch."
	}
	return lead + "how full a heap the broker can work with. Its time in garbage collection shows that (jstat -gcutil)."
}

// diskWords returns a sentence on the disk space that leaked producer entries will take on an Ottla broker. Ottla keeps
// an entry until the producer's records are deleted.
func (f *findings) diskWords() string {
	perSecond := 0.0
	longest := time.Duration(0)
	for _, t := range f.ranked {
		perSecond += t.entries
		if t.topic == nil {
			continue
		}
		// Without a time limit, or with compaction, the records may stay forever, so there is no total.
		if retention := numberOf(t.topic.Configs["retention.ms"].Value); retention < 0 || compacted(t.topic) {
			longest = curve.Forever
		} else {
			longest = max(longest, evidence.Duration(retention/1000))
		}
	}
	if perSecond <= 0 {
		return ""
	}
	s := fmt.Sprintf("Their entries take about %s of disk a day, and stay as long as the records",
		phrase.Bytes(perSecond*day.Seconds()*ottlaEntryBytes))
	if longest > 0 && longest < curve.Forever {
		total := perSecond * max(longest, f.life.Expiration()).Seconds() * ottlaEntryBytes
		return fmt.Sprintf("%s: %s, for a total of %s.", s, inWords(longest), phrase.Bytes(total))
	}
	return s + "."
}

// certainty returns up to three lines for the report, which list the figures that were counted, estimated and not
// checked.
func (f *findings) certainty() (out []Certainty) {
	things := map[evidence.Basis][]string{}
	add := func(basis evidence.Basis, what string) {
		// The report has only three lines, so a bound is shown as an estimate.
		if basis != evidence.Counted && basis != evidence.Unchecked {
			basis = evidence.Estimated
		}
		things[basis] = append(things[basis], what)
	}
	onHeap := len(f.heap) > 0 && len(f.heap[0].Parts) > 0
	if onHeap && (f.heap[0].Entries > 0 || f.heap[0].Parts[0].Basis == evidence.Counted) {
		add(f.heap[0].Parts[0].Basis, "the producer entries")
	}
	if f.mayHideEntries() && !f.scan.Remains {
		add(evidence.Unchecked, "old entries in some partitions")
	}
	for _, l := range f.leftovers {
		add(l.Basis, "the "+string(l.Kind))
	}
	i := slices.IndexFunc(f.ranked, func(t *topicFacts) bool { return t.pace.Activity != Unmeasured && !t.pace.Mean })
	if i >= 0 && !f.ranked[i].pace.From.IsZero() {
		p := &f.ranked[i].pace
		add(evidence.Counted, fmt.Sprintf("the new producers between %s and %s UTC",
			p.From.UTC().Format(time.TimeOnly), p.To.UTC().Format(time.TimeOnly)))
	} else if len(f.ranked) > 0 {
		add(evidence.Estimated, "the rate of new producers")
	}
	if (f.covered < 1 && !f.scan.Remains) || f.scan.Given.SomeTopics {
		add(evidence.Unchecked, "some topics")
	}
	if !f.scan.Remains {
		add(evidence.Unchecked, "connections, which can also fill a heap")
	}
	if onHeap && f.leaks() && f.heap[0].RestLeast < f.heap[0].RestMost {
		h := &f.heap[0]
		means := "--metrics"
		if f.scan.Remains {
			means = "a histogram"
		}
		add(evidence.Estimated, fmt.Sprintf("the rest of the heap, at %s to %s (%s measures it)",
			phrase.Bytes(h.RestLeast), phrase.Bytes(h.RestMost), means))
	}
	for _, basis := range []evidence.Basis{evidence.Counted, evidence.Estimated, evidence.Unchecked} {
		if len(things[basis]) > 0 {
			out = append(out, Certainty{Basis: basis, What: phrase.List(things[basis])})
		}
	}
	return out
}
