package diagnose

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// Certainty is one line of the report's section on how certain the verdict is.
type Certainty struct {
	Basis evidence.Basis `json:"basis"` // counted, estimated or unchecked
	What  string         `json:"what"`  // a lower-case phrase that lists what was counted, estimated or not checked
}

// holding returns the report's sentences on how much leaked state the fullest broker holds, and how fast it grows.
func (d *diagnosis) holding() string {
	if d.Worst == nil || (len(d.Ranked) == 0 && !d.Leaks()) {
		return ""
	}
	if d.Scan.Cluster.Vendor == evidence.VendorOttla {
		return d.diskWords()
	}
	h := d.Worst
	var what []string
	holds := "holds"
	take := "take"
	for _, p := range h.Parts {
		if p.Count >= 1 && p.Kind == evidence.ProducerEntries && d.Gaps.Has(judge.ExtrapolatedEntries) {
			holds = "may hold"
			take = "would take"
			what = append(what, phrase.Count(p.Count)+" "+string(p.Kind))
		} else if p.Count >= 1 && (p.Kind == evidence.ProducerEntries || d.Leftover(p.Kind).Leaks) {
			what = append(what, judge.Amount(p.Count, p.Basis)+" "+string(p.Kind))
		}
	}
	if len(what) == 0 {
		return ""
	}
	s := phrase.Sentence(fmt.Sprintf("%s %s %s", phrase.Broker(h.Broker), holds, phrase.List(what)))
	s += " They " + take + " " + phrase.Bytes(h.Taken())
	if h.HeapMax > 0 {
		s += " of its " + phrase.Bytes(h.HeapMax) + " heap"
	}
	l := d.Loaded[h.Broker]
	if d.Repeats() { // The next hour may be a pause, or a burst.
		if peak := l.At(calc.Week); peak > 1.05*l.Bytes() {
			s += ", and up to " + phrase.Bytes(peak) + " within a week"
		}
	} else if d.Running() && l.At(time.Hour) > l.Bytes() {
		s += ", and " + phrase.Bytes(l.At(time.Hour)-l.Bytes()) + " more in an hour"
	}
	return phrase.Prose(s+".", d.lifeWords())
}

// narrowingWords says which measurement would narrow a wide range of the time left. It returns "" if the range is
// narrow, if step 1 is that measurement, or if the size of the heap is the greater unknown.
func (d *diagnosis) narrowingWords() string {
	h := d.Worst
	runningBrokerFills := d.Leaks() && d.KeepsOnHeap()
	if !runningBrokerFills || !d.Worst.TimeLeft().Wide() || advice.MustMeasure(d.advice.Remedies) || h.HeapMax == 0 {
		return ""
	}
	const lead = "The time left depends on "
	// byLeak is the range that would remain if the load at which the broker fails were known.
	future := forecast.ProjectionOf(h.Load)
	limit := forecast.Fillable*h.HeapMax - h.RestLeast
	byLeak := forecast.Range{Soonest: future.High.Until(limit), Latest: future.Low.Until(limit)}
	measured := h.RestLeast >= h.RestMost
	switch {
	case d.FillsOnlyBy != past.NoReturn:
		return "Unless the application was repaired, scan again on the next working day."
	case !measured && byLeak.Wide():
		return lead + "what else is on the heap, and on the leak's course. To measure both, run ottla investigate watch with --metrics URL."
	case !measured:
		return lead + "what else is on the heap. To measure that, add --metrics URL."
	case byLeak.Wide():
		return lead + "the leak's course. To measure that, run ottla investigate watch."
	}
	return lead + "how full a heap the broker can work with. Its time in garbage collection shows that (jstat -gcutil)."
}

// diskWords returns a sentence on the disk space that leaked producer entries will take on an Ottla broker. Ottla keeps
// an entry until the producer's records are deleted.
func (d *diagnosis) diskWords() string {
	perSecond := 0.0
	longest := time.Duration(0)
	for _, t := range d.Ranked {
		perSecond += t.Entries
		if t.Topic == nil {
			continue
		}
		// Without a time limit, or with compaction, the records may stay forever, so there is no total.
		if retention := calc.NumberOf(t.Topic.Configs["retention.ms"].Value); retention < 0 ||
			setup.Compacted(t.Topic) {
			longest = curve.Forever
		} else {
			longest = max(longest, evidence.Duration(retention/1000))
		}
	}
	if perSecond <= 0 {
		return ""
	}
	s := fmt.Sprintf("Their entries take about %s of disk a day, and stay as long as the records",
		phrase.Bytes(perSecond*calc.Day.Seconds()*judge.OttlaEntryBytes))
	if longest > 0 && longest < curve.Forever {
		total := perSecond * max(longest, d.Life.Expiration()).Seconds() * judge.OttlaEntryBytes
		return fmt.Sprintf("%s: %s, for a total of %s.", s, phrase.Duration(longest), phrase.Bytes(total))
	}
	return s + "."
}

// certainty returns up to three lines for the report, which list the figures that were counted, estimated and not
// checked.
func (d *diagnosis) certainty() (out []Certainty) {
	things := map[evidence.Basis][]string{}
	add := func(basis evidence.Basis, what string) {
		// The report has only three lines, so a bound is shown as an estimate.
		if basis != evidence.Counted && basis != evidence.Unchecked {
			basis = evidence.Estimated
		}
		things[basis] = append(things[basis], what)
	}
	onHeap := d.Worst != nil && len(d.Worst.Parts) > 0
	if onHeap && (d.Worst.Entries > 0 || d.Worst.Parts[0].Basis == evidence.Counted) {
		add(d.Worst.Parts[0].Basis, "the producer entries")
	}
	if d.Gaps.Has(judge.UncountedEntries) {
		add(evidence.Unchecked, "old entries in some partitions")
	}
	for _, l := range d.Leftovers {
		add(l.Basis, "the "+string(l.Kind))
	}
	i := slices.IndexFunc(d.Ranked, func(t *past.Topic) bool { return t.Pace.Activity != Unmeasured && !t.Pace.Mean })
	if i >= 0 && !d.Ranked[i].Pace.From.IsZero() {
		p := &d.Ranked[i].Pace
		add(evidence.Counted, fmt.Sprintf("the new producers between %s and %s UTC",
			p.From.UTC().Format(time.TimeOnly), p.To.UTC().Format(time.TimeOnly)))
	} else if len(d.Ranked) > 0 {
		add(evidence.Estimated, "the rate of new producers")
	}
	if d.Gaps.Has(judge.UnreadTopics, judge.ExcludedTopics) {
		add(evidence.Unchecked, "some topics")
	}
	if d.Source.Present {
		add(evidence.Unchecked, "connections, which can also fill a heap")
	}
	if onHeap && d.Leaks() && d.Worst.RestLeast < d.Worst.RestMost {
		h := d.Worst
		add(evidence.Estimated, fmt.Sprintf("the rest of the heap, at %s to %s (%s measures it)",
			phrase.Bytes(h.RestLeast), phrase.Bytes(h.RestMost), d.Source.HeapMeasure))
	}
	for _, basis := range []evidence.Basis{evidence.Counted, evidence.Estimated, evidence.Unchecked} {
		if len(things[basis]) > 0 {
			out = append(out, Certainty{Basis: basis, What: phrase.List(things[basis])})
		}
	}
	return out
}

// covers returns Verdict.Covers.
func (d *diagnosis) covers() string {
	if len(d.Partitions) == 0 {
		return ""
	}
	topics := 0.0
	whole := false
	period := curve.Forever
	var unread []string
	internal := d.InternalTopics()
	silent := map[string]time.Duration{}
	for i := range d.Scan.Topics {
		if silence, empty := d.EmptyFor(&d.Scan.Topics[i]); empty && !d.Scan.Topics[i].Internal {
			silent[d.Scan.Topics[i].Name] = silence
		}
	}
	for name, parts := range d.Partitions {
		if !internal[name] {
			topics++
		}
		switch {
		case d.HasHistory(name) && d.HistorySpan(name) == curve.Forever: // The topic may be minutes old.
			whole = true
		case d.HasHistory(name):
			period = min(period, d.HistorySpan(name), past.ShownMax)
		case silent[name] > 0 && len(d.Histories) > 0:
			period = min(period, silent[name], past.ShownMax)
		case !internal[name] && slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return p.End != 0 }):
			unread = append(unread, name)
		}
	}
	which := "that the account may describe"
	if d.Scan.Given.SomeTopics {
		which = "selected with --topic"
	}
	s := fmt.Sprintf("This covers %s %s", phrase.Plural(topics, "topic", "topics"), which)
	slices.Sort(unread)
	switch {
	case len(unread) > 0 && (whole || period <= past.ShownMax):
		return s + ", but not the older records of " + phrase.Names(unread) + "."
	case len(unread) > 0:
		return s + ", but no older records."
	case period <= past.ShownMax && whole:
		return fmt.Sprintf("%s, over at least %s or since their first records.", s, phrase.Duration(period))
	case period <= past.ShownMax:
		return fmt.Sprintf("%s, over at least %s.", s, phrase.Duration(period))
	case whole:
		return s + ", since their first records."
	}
	return s + "."
}

// ignoredHeapsWords returns a sentence for each --heap-used that restOf ignores as implausible.
func (d *diagnosis) ignoredHeapsWords() (out []string) {
	for i := range d.Heaps {
		h := &d.Heaps[i]
		measured := d.Metrics[h.Broker].Measured
		if measured == 0 || d.Life.Bounded != "" {
			continue
		}
		ignored := fmt.Sprintf("--heap-used is ignored for %s: %s is ", phrase.Broker(h.Broker), phrase.Bytes(measured))
		switch {
		case h.HeapMax > 0 && measured > h.HeapMax:
			out = append(out, ignored+"more than its heap of "+phrase.Bytes(h.HeapMax)+".")
		case measured < d.LeastMeasurable(h.Load):
			out = append(out, ignored+"less than the "+phrase.Bytes(h.Load.Bytes()+d.LeastRest(h.Load))+
				" that an idle broker needs with these entries. Measure again, or pass --metrics.")
		}
	}
	return out
}
