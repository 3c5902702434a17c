package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// unreadMax is the share of unread records above which a history cannot rule out a leak.
const unreadMax = 0.25

// hasHistory reports whether a leak in a topic's past would have shown.
func (f *findings) hasHistory(topic string) bool {
	histories := f.histories[historyKey{evidence.ProducerEntries, topic}]
	return len(histories) > 0 && histories[0].Unread <= unreadMax && !slices.Contains(f.undecided, topic)
}

// undecidedTopics returns the topics whose samples show no leak, but are too sparse to rule out one that matters to a
// heap. The id counter or a count of the entries can still do that.
func (f *findings) undecidedTopics() (names []string) {
	ids, counted := f.recentIDs()
	if !counted {
		ids = math.Inf(1)
	}
	spare := ids - f.accountedIDs(f.scan.Ended.Add(-firstPauseMax))/explainedEnough
	for _, t := range f.topics {
		if t.trend.recorded() || t.leak != noLeak || t.minor || f.scan.Remains {
			continue
		}
		seen := min(t.curve.Sum(t.curve.To.Add(-max(t.stay, firstPauseMax)), t.curve.To), ids*float64(t.partitions))
		if f.couldMatter(max(seen, min(t.history.Unseen(), spare))) && !f.live(t).exact {
			names = append(names, t.name)
		}
	}
	return names
}

// couldMatter reports whether so many entries would take a noticeable part of a heap.
func (f *findings) couldMatter(entries float64) bool {
	return entries*f.entryBytes(1) > shareAbsent*f.judgedHeap(float64(f.heapMax))
}

// missesHistory reports whether a paused leak could endanger a heap, because too many records of the last days are
// deleted or could not be read. It is false if the scan did not try to read them.
func (f *findings) missesHistory() bool {
	s := f.scan.Source(evidence.SourceHistory)
	if s == nil || f.life.Bounded != "" {
		return false
	}
	unwanted := s.Why == evidence.NotInSweep || strings.HasPrefix(s.Why, evidence.SwitchedOff)
	if s.State == evidence.Skipped && unwanted {
		return false
	}
	deleted, unknown := f.unseenRecords()
	entries := unknown
	if s.State != evidence.Seen {
		entries += f.omitted
	}
	if ids, counted := f.recentIDs(); counted {
		entries += deleted
		if s.State == evidence.Failed {
			entries = ids // The entries of a leak can all expire during its pause.
		}
		for _, t := range f.topics { // The ids of a known curve cannot hide anywhere else.
			if t.trend.recorded() {
				ids -= excessFactor * t.curve.Sum(f.scan.Ended.Add(-firstPauseMax), t.curve.To) / t.fanOut
			}
		}
		entries = min(entries, ids)
	}
	if total, known := f.metered(); known {
		if f.life.Expiration() < firstPauseMax { // The brokers' count misses what has expired during a pause.
			total += unknown
		}
		entries = min(entries, total)
	}
	return f.couldMatter(entries) || len(f.undecided) > 0
}

// unreadLeaks returns the topics that leak, and whose old records the scan has tried to read but largely failed to.
// Their growth and their busiest hours are unknown, so the forecast may be too late.
func (f *findings) unreadLeaks() (names []string) {
	s := f.scan.Source(evidence.SourceHistory)
	if s == nil || (s.State != evidence.Partly && s.State != evidence.Failed) || f.life.Bounded != "" {
		return nil
	}
	for _, t := range f.leakTopics() {
		if !f.hasHistory(t.name) || t.history.Source == evidence.SourceSets {
			names = append(names, t.name)
		}
	}
	return names
}

// unseenRecords returns the records of the topics that seem healthy, but whose last long weekend is not known.
// Retention has deleted some from topics of which a shorter time is known. The unknown ones could not be read, or have
// left a topic empty, so that nothing shows who writes to it.
func (f *findings) unseenRecords() (deleted, unknown float64) {
	source := f.scan.Source(evidence.SourceHistory)
	for i := range f.scan.Topics {
		t := &f.scan.Topics[i]
		if facts := f.byName[t.Name]; t.Internal || (facts != nil && facts.leak != noLeak) {
			continue
		}
		silence, empty := f.emptyFor(t)
		for _, p := range f.partitions[t.Name] {
			if !f.lacksPast(p) {
				continue
			}
			// Offsets start at 0, so the start of a log is the number of its deleted records.
			start := max(p.Start, 0)
			if empty && silence < firstPauseMax {
				unknown += float64(start)
			} else {
				deleted += float64(start)
			}
			if source != nil && source.State != evidence.Seen {
				unknown += float64(max(p.End-start, 0))
			}
		}
	}
	return deleted, unknown
}

// emptyFor reports whether all records of a topic have been deleted. If so, it returns for how long the topic has had
// none written by its retention, or 0 if that is unknown.
func (f *findings) emptyFor(t *evidence.Topic) (silence time.Duration, empty bool) {
	for _, p := range f.partitions[t.Name] {
		empty = empty || p.End > 0
		if p.End < 0 || p.End != p.Start {
			return 0, false
		}
	}
	return evidence.Duration(max(numberOf(t.Configs["retention.ms"].Value), 0) / 1000), empty
}

// historySpan returns for how long back a topic's new producers are known, or curve.Forever if all of them are.
func (f *findings) historySpan(topic string) (span time.Duration) {
	for _, h := range f.histories[historyKey{evidence.ProducerEntries, topic}] {
		span = max(span, f.scan.Ended.Sub(time.UnixMilli(h.From)))
		if h.Complete {
			return curve.Forever
		}
	}
	return span
}

// covers returns Verdict.Covers.
func (f *findings) covers() string {
	if len(f.partitions) == 0 {
		return ""
	}
	topics := 0.0
	whole := false
	period := curve.Forever
	var unread []string
	internal := f.internalTopics()
	silent := map[string]time.Duration{}
	for i := range f.scan.Topics {
		if silence, empty := f.emptyFor(&f.scan.Topics[i]); empty && !f.scan.Topics[i].Internal {
			silent[f.scan.Topics[i].Name] = silence
		}
	}
	for name, parts := range f.partitions {
		if !internal[name] {
			topics++
		}
		switch {
		case f.hasHistory(name) && f.historySpan(name) == curve.Forever: // The topic may be minutes old.
			whole = true
		case f.hasHistory(name):
			period = min(period, f.historySpan(name), shownMax)
		case silent[name] > 0 && len(f.histories) > 0:
			period = min(period, silent[name], shownMax)
		case !internal[name] && slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return p.End != 0 }):
			unread = append(unread, name)
		}
	}
	which := "that the account may describe"
	if f.scan.Given.SomeTopics {
		which = "selected with --topic"
	}
	s := fmt.Sprintf("This covers %s %s", phrase.Plural(topics, "topic", "topics"), which)
	slices.Sort(unread)
	switch {
	case len(unread) > 0 && (whole || period <= shownMax):
		return s + ", but not the older records of " + namesWords(unread) + "."
	case len(unread) > 0:
		return s + ", but no older records."
	case period <= shownMax && whole:
		return fmt.Sprintf("%s, over at least %s or since their first records.", s, inWords(period))
	case period <= shownMax:
		return fmt.Sprintf("%s, over at least %s.", s, inWords(period))
	case whole:
		return s + ", since their first records."
	}
	return s + "."
}
