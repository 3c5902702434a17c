package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

const (
	// unreadMax is the share of unread records above which a history cannot rule out a leak.
	unreadMax = 0.25
	// A producer that appears in a history has probably started within this share of the history's period before.
	appearanceShare = 0.1
)

// hasHistory reports whether a leak in a topic's past would have shown.
func (f *findings) hasHistory(topic string) bool {
	histories := f.histories[historyKey{evidence.ProducerEntries, topic}]
	return len(histories) > 0 && histories[0].Unread <= unreadMax
}

// missesHistory reports whether the scan tried to read old records, and missed so many that a paused leak in them could
// endanger a heap.
func (f *findings) missesHistory() bool {
	s := f.scan.Source(evidence.SourceHistory)
	if s == nil || s.State == evidence.Seen || s.State == evidence.Skipped && !f.scan.Interrupted && !f.scan.Budget.Exhausted {
		return false
	}
	entries := f.omitted
	if ever := f.counter.Ever(); s.State == evidence.Failed && ever >= 0 {
		entries = float64(ever) // The entries of a leak can all expire during its pause.
	}
	for _, x := range f.issuedIDs() {
		if f.at()-x.since > firstPauseMax {
			entries = min(entries, x.ids+2*float64(pidError(f.counter.Model, brokersOf(f.scan))))
		}
	}
	return entries*f.entryBytes(1) > shareAbsent*f.judgedHeap(float64(f.heapMax))
}

// covers returns Verdict.Covers.
func (f *findings) covers() string {
	if f.scan.Remains || len(f.partitions) == 0 {
		return ""
	}
	topics, unread, oldest := 0.0, 0.0, f.at()
	internal := f.internalTopics()
	for name, parts := range f.partitions {
		switch topics += float64(order(!internal[name])); {
		case f.hasHistory(name):
			oldest = min(oldest, float64(f.histories[historyKey{evidence.ProducerEntries, name}][0].From)/1000)
		case !internal[name] && slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return p.Bound() != 0 }):
			unread++
		}
	}
	which := "that the account may describe"
	if f.scan.Given.SomeTopics {
		which = "selected with --topic"
	}
	s := fmt.Sprintf("This covers %s %s", phrase.Plural(topics, "topic", "topics"), which)
	switch {
	case oldest < f.at() && unread > 0:
		return fmt.Sprintf("%s, but not the older records of %s of them.", s, phrase.Count(unread))
	case oldest < f.at():
		return fmt.Sprintf("%s, over up to %s.", s, phrase.SpanInWords(min(f.at()-oldest, shownMax)))
	case unread > 0:
		return s + ", but no older records."
	}
	return s + "."
}

// issued is the number of producer ids that the cluster has handed out since a time, in Unix seconds.
type issued struct{ since, ids float64 }

// issuedIDs returns what saved sweeps, and the producers that appear in the histories, show of the id counter's past.
func (f *findings) issuedIDs() (out []issued) {
	recent := f.at() - (week + day).Seconds()
	if sweeps := f.histories[historyKey{evidence.ProducerIDs, ""}]; sweeps != nil {
		c := curve.Of(sweeps...)
		out = append(out, issued{max(c.From, recent), c.Sum(recent, c.To)})
	}
	if f.counter.Ever() < 0 {
		return out
	}
	type sighting struct {
		at, pid int64
		since   float64 // 0 if the producer may be older than the history
	}
	var all []sighting
	for i := range f.scan.Histories {
		h, highest := &f.scan.Histories[i], int64(0)
		margin := appearanceShare * min(float64(h.To-h.From), float64(week.Milliseconds()))
		for _, x := range h.Samples {
			if x.PID > highest && x.PID <= f.counter.Ever() {
				since := float64(x.From) - margin
				all = append(all, sighting{x.From, x.PID, since / 1000 * float64(order(highest > 0 && since > float64(h.From)))})
				highest = x.PID
			}
		}
	}
	slices.SortStableFunc(all, func(a, b sighting) int { return cmp.Compare(a.at, b.at) })
	highest, off := int64(0), pidError(f.counter.Model, brokersOf(f.scan))
	for _, x := range all {
		if x.pid > highest && x.since > recent {
			return append(out, issued{x.since, float64(f.counter.Ever() - x.pid - off)})
		}
		highest = max(highest, x.pid)
	}
	return out
}

// unaccountedIDs returns the producer ids that no curve accounts for, if their entries could matter to a heap. They
// reveal a paused leak in a topic that the account cannot see, or that the samples have missed.
func (f *findings) unaccountedIDs() (worst issued) {
	if f.scan.Remains || f.life.Bounded != "" || f.scan.Given.SomeTopics {
		return worst
	}
	for _, x := range f.issuedIDs() {
		seconds := max(f.at()-x.since, 1)
		accounted := f.leftover(evidence.TransactionalIDs).Count
		for _, t := range f.topics {
			c := curve.Of(f.histories[historyKey{evidence.ProducerEntries, t.name}]...)
			accounted += max(c.Rate(max(x.since, c.From), c.To)/t.fanOut, t.births) * seconds
		}
		entries := (x.ids - accounted) * min(f.life.Seconds/seconds, 1)
		if accounted < explainedEnough*x.ids && x.ids-accounted > worst.ids && entries*f.entryBytes(1) > shareAbsent*f.judgedHeap(float64(f.heapMax)) {
			worst = issued{x.since, x.ids - accounted}
		}
	}
	return worst
}

func (f *findings) unaccountedWords() string {
	return fmt.Sprintf("the cluster has handed out about %s producer ids since %s that no topic visible to the account shows",
		phrase.Count(f.unaccounted.ids), phrase.Moment(momentOf(1000*f.unaccounted.since), f.scan.Ended))
}
